"""Deletes the PVCs of a replica that the operator has fenced as diverged; nothing else ends that fence."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass

from hasteward import PERSISTENT_VOLUME_CLAIMS, Act, ApiNotFound, EngineContext, Memo, Record, StepHandler
from hasteward_cnpg.collect.clusters import data_claims
from hasteward_cnpg.facts.objects import parse_volumes
from hasteward_cnpg.heal.base import entry_of, helper_claims
from hasteward_cnpg.heal.recheck import Rechecked
from hasteward_cnpg.heal.volumes import VolumeMaintenance
from hasteward_cnpg.plan.acts import StepKind


@dataclass(frozen=True, slots=True)
class ReplaceVolumes(StepHandler):
    """Deletes the PVCs that the helper pod mounts. The operator then creates a new member.

    The data PVC goes first. No pod can start on it from then on, so a resumed run only deletes the rest.
    """

    volumes: VolumeMaintenance

    def prepare(self, context: EngineContext, act: Act, record: Record) -> Memo:
        """Raise Refused if the primary has changed since the plan, unless data has already been
        overwritten.
        """
        del act
        if not record.point_of_no_return:
            self.volumes.client.planned_donor(context, record)
        return {}

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's data PVC, then its other PVCs, so that the operator clones a new member.

        Raise Overtaken if the data PVC is not the one that the plan saw, or was detached in order to be kept.
        """
        client = self.volumes.client
        claims = parse_volumes(data_claims(context, client.cluster))
        planned_uid = record.preconditions["claim"]
        if act.member in claims.detached or claims.identities.get(act.member, planned_uid) != planned_uid:
            raise client.overtaken(f"the volume of {act.member} was detached or replaced")
        # A resumed run may find the data PVC deleted already. That PVC has the member's name.
        if act.member in claims.owners:
            Rechecked(_DeleteDataClaim(self.volumes), self.volumes).do(context, act, record, memo)
        for claim in helper_claims(entry_of(record, StepKind.HELPER).act):
            if claim != act.member:
                _delete_claim(context, client.cluster.namespace, claim)


@dataclass(frozen=True, slots=True)
class _DeleteDataClaim(StepHandler):
    """The deletion of the data PVC as a step of its own, so that `Rechecked` can guard it."""

    volumes: VolumeMaintenance

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Delete the member's data PVC, after checking that there is a primary to clone a new member from."""
        del memo
        client = self.volumes.client
        self.volumes.isolate(context, record)
        client.donor(context, record)
        _delete_claim(context, client.cluster.namespace, act.member)


def _delete_claim(context: EngineContext, namespace: str, claim: str) -> None:
    context.check_lease()
    with contextlib.suppress(ApiNotFound):
        context.kubernetes.delete(PERSISTENT_VOLUME_CLAIMS, namespace, claim)
