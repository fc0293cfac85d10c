"""Deletes the PVCs of a replica that the operator has fenced as diverged; nothing else ends that fence."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass

from hasteward import PERSISTENT_VOLUME_CLAIMS, Act, ApiNotFound, EngineContext, Memo, Record, StepHandler
from hasteward_cnpg.collect.clusters import data_claims
from hasteward_cnpg.facts.objects import parse_volumes
from hasteward_cnpg.heal.base import claims_of, entry_of
from hasteward_cnpg.heal.data import VolumeMaintenance
from hasteward_cnpg.heal.recheck import Rechecked
from hasteward_cnpg.plan.acts import Kind


@dataclass(frozen=True, slots=True)
class ReplaceVolumes(StepHandler):
    """Deletes the claims that the helper pod mounts. The operator then creates a new member.

    The data claim goes first. No pod can start on it from then on, so a resumed run only deletes the rest.
    """

    volumes: VolumeMaintenance

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Until data has been overwritten, the primary must be the one of the plan."""
        del act
        if not record.point_of_no_return:
            self.volumes.client.planned_donor(context, record)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Raises Overtaken if the data claim is another one by now, or was detached to be kept."""
        client = self.volumes.client
        claims = parse_volumes(data_claims(context, client.cluster))
        planned = record.preconditions["claim"]
        if act.member in claims.detached or claims.identities.get(act.member, planned) != planned:
            raise client.overtaken(f"the volume of {act.member} was detached or replaced")
        if act.member in claims.owners:
            Rechecked(_DeleteDataClaim(self.volumes), self.volumes).do(context, act, record, memo)
        for claim in claims_of(entry_of(record, Kind.HELPER).act):
            if claim != act.member:
                _delete_claim(context, client.cluster.namespace, claim)


@dataclass(frozen=True, slots=True)
class _DeleteDataClaim(StepHandler):
    volumes: VolumeMaintenance

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Refused unless there is a primary to clone from."""
        del memo
        client = self.volumes.client
        self.volumes.isolate(context, record)
        client.donor(context, record)
        _delete_claim(context, client.cluster.namespace, act.member)


def _delete_claim(context: EngineContext, namespace: str, claim: str) -> None:
    context.check_lease()
    with contextlib.suppress(ApiNotFound):
        context.kubernetes.delete(PERSISTENT_VOLUME_CLAIMS, namespace, claim)
