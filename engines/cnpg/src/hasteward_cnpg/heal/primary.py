"""The primary whose volume is full: its state, and whether its server is stopped."""

from __future__ import annotations

import contextlib
from collections.abc import Collection
from dataclasses import dataclass

from hasteward import (
    Algorithm,
    EngineContext,
    HastewardError,
    PodRef,
    Record,
    RunFailed,
    Suggestion,
    Wait,
    capture,
    short,
)
from hasteward_cnpg.collect.triage import read_cluster
from hasteward_cnpg.facts.shell import END_MANAGER, SERVES, script
from hasteward_cnpg.heal.client import POLL_SECONDS, ClusterClient
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    pod_of,
)

#: A container that was just started may not have seen the fence yet. No server may run for this many checks.
_STOPPED_CHECKS = 4
_STOP_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class PrimaryClient(ClusterClient):
    """A client for the cluster whose primary, `member`, has a full volume."""

    member: str

    def pods_using(self, context: EngineContext, claims: Collection[str], helper: str) -> list[str]:
        """Return the pods that mount any of these PVCs, except `helper` and the pod of the fenced primary.

        That pod stays on its volumes during the repair, because deleting it would start a failover.
        """
        return [
            name for name in ClusterClient.pods_using(self, context, claims, helper) if name != self.member
        ]

    def check_primary(self, context: EngineContext, record: Record) -> None:
        """Raise Refused if the primary or its pod has changed since the plan, or if it accepts writes
        again.
        """
        self.check_role(context)
        self.check_same_pod(context, self.member, record)
        if self.accepts_writes(context):
            raise self.refused("member_well", f"{self.member} accepts writes again: it needs no repair")

    def check_role(self, context: EngineContext) -> None:
        """Raise Refused unless the member is still both the current and the target primary."""
        facts = read_cluster(context, self.cluster)
        if {facts.current_primary, facts.target_primary} != {self.member}:
            raise self.refused("primary_changed", f"{self.member} is no longer the primary")

    def accepts_writes(self, context: EngineContext) -> bool:
        """Return whether the member's server answers and is not in recovery."""
        return self.in_recovery(context, self.member) is False

    def runs_again(self, context: EngineContext) -> bool:
        """Return whether somebody has lifted the repair's fence and the primary's server answers again.

        Then its WAL is in place and must be left alone. Raise RunFailed if the fence is gone and a server may
        be running that does not answer.
        """
        if self.in_service(context, self.member):
            return True
        if read_cluster(context, self.cluster).is_fenced(self.member) or self._is_stopped(context):
            return False
        raise RunFailed(
            f"{self.member} is no longer fenced, and may be serving although it does not answer",
            hint=Suggestion("repair", self.cluster.flags),
            code="heal.not_stopped",
        )

    def await_stopped(self, context: EngineContext, helper: PodRef, data: str) -> Algorithm:
        """Wait until no server uses the data directory `data`. Raise RunFailed if that takes too long.

        Both the member's own container and the helper pod, where a killed run may have left a server, must be
        without a server at several checks in a row. The checks also reveal which digest algorithm the helper
        pod supports; it is returned for the caller's next transfer.
        """
        wait = Wait(context, "heal", f"the server of {self.member} to stop", _STOP_SECONDS)
        checks_in_a_row = 0
        while True:
            answer = capture(context, helper, script(SERVES, data))
            is_stopped = answer.stdout.strip() == b"gone" and self._is_stopped(context)
            checks_in_a_row = checks_in_a_row + 1 if is_stopped else 0
            if checks_in_a_row == _STOPPED_CHECKS:
                return answer.algorithm
            if wait.is_over:
                raise RunFailed(
                    f"the server of {self.member} does not stop, although it is fenced",
                    hint=Suggestion("repair", self.cluster.flags),
                    code="heal.not_stopped",
                )
            wait.sleep(POLL_SECONDS)

    def restart_if_stuck(self, context: EngineContext) -> None:
        """Restart the primary's container if it runs without a server after its fence was lifted.

        The instance manager, the container's main process, neither exits nor tries again if it is unfenced
        while the volume is full. Ending it makes Kubernetes restart the container.
        """
        if self.has_container(context, self.member) and self._is_stopped(context):
            context.check_lease()
            with contextlib.suppress(HastewardError):  # the exec may end with its container
                capture(short(context), pod_of(self.cluster, self.member), script(END_MANAGER))

    def _is_stopped(self, context: EngineContext) -> bool:
        """Return whether provably no server runs in the member's own container. A failed check gives
        False.
        """
        if not self.has_container(context, self.member):
            return True
        pod = pod_of(self.cluster, self.member)
        try:
            answer = capture(short(context), pod, script(SERVES, DATA_DIRECTORY))
        except HastewardError:
            return False
        # The script prints "gone" if no server runs on the data directory.
        return answer.stdout.strip() == b"gone"
