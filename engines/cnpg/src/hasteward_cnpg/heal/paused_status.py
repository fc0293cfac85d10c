"""Keeps the Cluster's status true while the operator is paused, so that the primary goes on serving."""

from __future__ import annotations

import contextlib

from hasteward import EngineContext, HastewardError, Json, PodRef, Refused, Wait, capture, short
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.collect.logs import container_log
from hasteward_cnpg.collect.triage import cluster_body
from hasteward_cnpg.diagnose import commands
from hasteward_cnpg.facts.objects import mapping, parse_cluster
from hasteward_cnpg.facts.reported_state import (
    CALL_PROBES,
    checks_isolation,
    missed_fetches,
    probe_seconds,
    status_changes,
)
from hasteward_cnpg.facts.shell import script
from hasteward_cnpg.heal.client import ClusterClient
from hasteward_cnpg.heal.cluster_updates import update_cluster
from hasteward_cnpg.resources import CLUSTER_STATUS, pod_of

#: for a probe's request to the API server, and its line in the log
_FETCH_SECONDS = 2.0
#: failover may be off while the repair waits for the primary
_PATIENCE_SECONDS = 60.0


def update_paused_status(context: EngineContext, client: ClusterClient, *, leaving: str = "") -> bool:
    """Update the status in place of the paused operator, and return whether it was outdated.

    `leaving` is a member whose pod is about to be deleted. A running operator does this itself.
    """
    changes: list[Json] = []

    def make_patch(body: Json) -> Json | None:
        facts = parse_cluster(body)
        if not facts.reconciliation_off:
            return None
        pods = member_pods(context, client.cluster)
        client.seen_running.update(name for name in pods if not facts.is_fenced(name))
        status = status_changes(body, pods, leaving)
        changes.append(status)
        return {"status": status} if status else None

    update_cluster(context, client, make_patch, resource=CLUSTER_STATUS)
    return any(changes)


def withdraw_address(context: EngineContext, client: ClusterClient, member: str) -> None:
    """Take the member out of the primary's isolation check, before its pod is deleted during a pause.

    Otherwise a slow API server would get the primary killed. Raise Refused if the primary does not learn
    of it; the pod then stays, and answers the check although it is fenced.
    """
    update_paused_status(context, client, leaving=member)
    _await_fetch(context, client, member)
    # A pass of the operator that began before the pause may have written the address again.
    if update_paused_status(context, client, leaving=member):
        _await_fetch(context, client, member)


def check_deletable(context: EngineContext, client: ClusterClient, member: str) -> None:
    """Raise Refused if the replica's pod would not return, or the primary could not spare it."""
    client.check_no_stuck_job(context, member)
    _await_fetch(context, client, member)


def _await_fetch(context: EngineContext, client: ClusterClient, member: str) -> None:
    """Wait until the primary's probes have fetched the Cluster anew. Raise Refused after a timeout.

    Without the API server, they use the copy that they have last fetched.
    """
    wait = Wait(context, "heal", "the primary to reach the API server", _PATIENCE_SECONDS)
    while primary := _primary_that_pings(context, client, member):
        missed_before = missed_fetches(container_log(context, primary, previous=False))
        _run_probes(context, client, primary, wait)
        if missed_fetches(container_log(context, primary, previous=False)) <= missed_before:
            return
        if wait.is_over:
            raise Refused(
                f"the primary {primary.name} does not reach the API server in time, so its isolation check"
                f" would stop it if pod {member} were deleted",
                hint=commands.logs(client.cluster, primary.name),
                code="heal.primary_isolated",
            )
        wait.sleep(_FETCH_SECONDS)


def _primary_that_pings(context: EngineContext, client: ClusterClient, member: str) -> PodRef | None:
    """Return the primary, if it serves and its isolation check may depend on an answer from `member`.

    A member without a running container gives no answer as it is, so its deletion makes nothing worse.
    """
    body = cluster_body(context, client.cluster)
    facts = parse_cluster(body)
    primary = facts.current_primary
    if not checks_isolation(body) or primary == member or facts.is_fenced(primary):
        return None
    both_run = client.has_container(context, member) and client.has_container(context, primary)
    return pod_of(client.cluster, primary) if both_run else None


def _run_probes(context: EngineContext, client: ClusterClient, primary: PodRef, wait: Wait) -> None:
    """Call the primary's probes, or else wait until the kubelet has."""
    with contextlib.suppress(HastewardError):
        if capture(short(context), primary, script(CALL_PROBES)).exit_status == 0:
            return
    period = probe_seconds(mapping(client.pod(context, primary.name)))
    wait.sleep(period + _FETCH_SECONDS, "its next probe")
