"""Opens the volumes of stopped members in helper pods, for the steps that start a whole cluster."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from hasteward import (
    PERSISTENT_VOLUME_CLAIMS,
    Absent,
    EngineContext,
    HastewardError,
    Helper,
    Mount,
    PodRef,
    helper_pod,
    helper_pods,
)
from hasteward_galera.collect.fenced_readings import forget_readings
from hasteward_galera.evidence import Evidence
from hasteward_galera.facts.helpers import config_folder, data_folder, helper_on, writable_mounts
from hasteward_galera.facts.objects import name_of
from hasteward_galera.heal.isolation import ClusterStep
from hasteward_galera.heal.members import read_now
from hasteward_galera.resources import claim_of

#: a helper pod that copies all data ends by itself once nobody uses it
_HELPER_SECONDS = 24 * 3600
_IDLE_SECONDS = 600


class OpenVolumes(NamedTuple):
    """A helper pod with a member's volumes. A directory is "" if its PVC does not exist."""

    pod: PodRef
    data_directory: str
    config_directory: str


@dataclass(frozen=True, slots=True)
class OfflineStep(ClusterStep):
    """Base of the steps on the volumes of stopped members.

    `cleanup` deletes the helper pods that were started for steps which never came.
    """

    cleanup: contextlib.ExitStack

    def start_helpers(self, context: EngineContext, members: Sequence[str], *, write: bool) -> None:
        """Start the helper pods of these members side by side, for `open` to use. Raise if one cannot start.

        A member whose volumes are missing or in use is left to `open`.
        """
        evidence = read_now(context, self.client.cluster)
        claims = self._existing_claims(context)
        helpers = []
        for name in members:
            member = evidence.member(name)
            helper = self._helper(context, evidence, claims, name, write=write)
            if member is None or helper is None or not isinstance(member.pod, Absent):
                continue
            if not self.client.pods_using(context, _claims_of(helper), besides={helper.name}):
                helpers.append(helper)
        outcomes = self.cleanup.enter_context(helper_pods(context, self.client.cluster.namespace, helpers))
        for outcome in outcomes:
            if isinstance(outcome, HastewardError):
                raise outcome

    @contextlib.contextmanager
    def open(
        self, context: EngineContext, member: str, *, write: bool, beside: str = ""
    ) -> Iterator[OpenVolumes]:
        """Mount a stopped member's volumes in a helper pod, for the duration of the block.

        Raise Refused if the member has no volume, or if any pod except `beside` uses its volumes.
        """
        cluster = self.client.cluster
        if write:
            forget_readings(context, cluster)
        evidence = read_now(context, cluster)
        facts = evidence.cluster
        helper = self._helper(context, evidence, self._existing_claims(context), member, write=write)
        if helper is None:
            raise self.client.refused("no_volume", f"{member} has no volume any more")
        mounted = _claims_of(helper)
        self.client.free_volumes(context, mounted, besides={beside, helper.name})
        has_config = facts.shared_volume or bool(mounted - {claim_of(member)})
        with helper_pod(context, cluster.namespace, helper) as pod:
            yield OpenVolumes(
                pod=pod,
                data_directory=data_folder(facts) if claim_of(member) in mounted else "",
                config_directory=config_folder(facts) if has_config else "",
            )

    def _existing_claims(self, context: EngineContext) -> set[str]:
        claims = context.kubernetes.list(PERSISTENT_VOLUME_CLAIMS, self.client.cluster.namespace)
        return {name_of(body) for body in claims}

    def _helper(
        self, context: EngineContext, evidence: Evidence, claims: set[str], name: str, *, write: bool
    ) -> Helper | None:
        """Describe the helper pod on those PVCs of a member that are among `claims`; None if none is."""
        member = evidence.member(name)
        mounts = [mount for mount in writable_mounts(evidence.cluster, name) if mount.claim in claims]
        if member is None or not mounts:
            return None
        if not write:
            mounts = [Mount(mount.claim, mount.path) for mount in mounts]  # read-only by default
        return helper_on(
            self.client.cluster,
            evidence.cluster,
            member,
            tuple(mounts),
            name=f"hasteward-{'start' if write else 'save'}-{name}-{context.run.id}",
            seconds=_HELPER_SECONDS,
            idle=_IDLE_SECONDS,
            purpose=f"opening the volumes of {name} by a helper pod",
        )


def _claims_of(helper: Helper) -> set[str]:
    return {mount.claim for mount in helper.mounts}
