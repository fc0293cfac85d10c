"""Notices that the cluster has lost its primary or a needed standby, which a paused operator leaves so."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import EngineContext, HastewardError, Record, RunFailed, Suggestion, short
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.collect.server import read_server
from hasteward_cnpg.collect.triage import read_cluster
from hasteward_cnpg.facts.objects import parse_pod
from hasteward_cnpg.heal.client import ClusterClient
from hasteward_cnpg.heal.paused_status import update_paused_status
from hasteward_cnpg.resources import pod_of

#: seconds between two checks during a long step
_CHECK_SECONDS = 2.0


class PrimaryLost(RunFailed):
    """Ends a step, so that the operator can be given the cluster back."""

    code = "heal.primary_lost"


class CommitsWait(RunFailed):
    """Ends a step, so that the operator can recreate the pod of a synchronous standby."""

    code = "heal.commits_wait"


def why_no_primary(context: EngineContext, client: ClusterClient, *, must_answer: bool = False) -> str:
    """Return why the cluster has no primary that serves, or "" if it has one.

    A ready pod counts, as it does for the operator. But a pod stays ready for up to half a minute after its
    server has died, so `must_answer` asks the server in any case.
    """
    facts = read_cluster(context, client.cluster)
    primary = facts.current_primary
    if facts.switching:
        return f"the primary {primary} is being replaced"
    body = client.pod(context, primary)
    if body is None or "deletionTimestamp" in body["metadata"]:
        return f"the primary {primary} is down (its pod was deleted)"
    is_ready = not must_answer and parse_pod(body).serving
    return "" if is_ready or client.in_service(context, primary) else f"the primary {primary} is down"


def require_primary(context: EngineContext, client: ClusterClient) -> None:
    """Raise PrimaryLost unless the cluster has a primary that serves."""
    if why := why_no_primary(context, client):
        raise PrimaryLost(why, hint=Suggestion("repair", client.cluster.flags))


@dataclass(slots=True)
class PrimaryWatch:
    """Does the paused operator's checks during a step of the repair `record` that may take hours."""

    context: EngineContext
    client: ClusterClient
    record: Record
    next_check: float = float("-inf")

    def check(self) -> None:
        """Keep the status current, and raise PrimaryLost or CommitsWait if clients need the operator.

        It may be called often; few calls reach the cluster.
        """
        clock = self.context.clock
        if clock.monotonic() < self.next_check:
            return
        try:
            require_primary(self.context, self.client)
            update_paused_status(self.context, self.client)
            self._require_standbys()
        except PrimaryLost, CommitsWait:
            raise
        except HastewardError, ValueError:  # one failed request must not end the work of hours
            pass
        self.next_check = clock.monotonic() + _CHECK_SECONDS

    def _require_standbys(self) -> None:
        """Raise CommitsWait if commits lack a standby whose pod went during the pause, and can return."""
        cluster = self.client.cluster
        gone = self.client.seen_running.difference(member_pods(self.context, cluster))
        lost = sorted(filter(self._returns_if_step_ends, gone))
        if not lost:
            return
        facts = read_cluster(self.context, cluster)
        synchronous = read_server(short(self.context), pod_of(cluster, facts.current_primary)).synchronous
        if synchronous is not None and synchronous.lacking and not facts.is_fenced(lost[0]):
            raise CommitsWait(
                f"commits wait for {lost[0]}, whose pod was deleted and cannot return during this repair",
                hint=Suggestion("repair", cluster.flags),
            )

    def _returns_if_step_ends(self, name: str) -> bool:
        """Return whether the operator recreates the pod `name` if this step fails now.

        Past the point of no return, the member under repair stays fenced. The operator creates pods in the
        order of their names, and none after a fenced one. Before that point, the rollback lifts the fence,
        but may keep the pause for a member with data to capture.
        """
        target = self.record.target
        return name < target.member if self.record.point_of_no_return else not target.capture
