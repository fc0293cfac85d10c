"""Notices that the cluster has lost its primary, which the operator cannot replace while it is paused."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import EngineContext, HastewardError, RunFailed, Suggestion
from hasteward_cnpg.collect.triage import read_cluster
from hasteward_cnpg.facts.objects import parse_pod
from hasteward_cnpg.heal.client import ClusterClient

#: seconds between two checks during a long step
_CHECK_SECONDS = 2.0


class PrimaryLost(RunFailed):
    """Ends a step, so that the operator can be given the cluster back."""

    code = "heal.primary_lost"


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
    """Checks the primary during a step that may take hours."""

    context: EngineContext
    client: ClusterClient
    next_check: float = float("-inf")

    def check(self) -> None:
        """Raise PrimaryLost if the primary is down. It may be called often; few calls reach the cluster."""
        clock = self.context.clock
        if clock.monotonic() < self.next_check:
            return
        try:
            require_primary(self.context, self.client)
        except PrimaryLost:
            raise
        except HastewardError:  # one failed request must not end the work of hours
            pass
        self.next_check = clock.monotonic() + _CHECK_SECONDS
