"""Lets the members that wait behind the gate start only when they will find a cluster to join.

A server resolves the names of the others once, at its start. If it finds no Primary component within 30 s it
aborts, and has then lost its position, so that it needs a full transfer.
"""

from __future__ import annotations

from hasteward import EngineContext, Known, Warned, capture, short
from hasteward_galera.analyse.components import primary_servers
from hasteward_galera.analyse.fence_release import is_down
from hasteward_galera.facts.objects import mapping
from hasteward_galera.facts.starting import resolve_argv
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.gate import Gate
from hasteward_galera.heal.members import read_now
from hasteward_galera.heal.polling import poll_until_done
from hasteward_galera.resources import pod_of

#: twice as long as a cluster's DNS keeps an outdated answer
_PATIENCE_SECONDS = 60.0


def admit_joiners(context: EngineContext, client: ClusterClient) -> None:
    """Lift the gate. If a member is Primary, first wait until the others can resolve its name."""
    gate = Gate(client)
    if gate.waiting(context) and (primaries := list(primary_servers(read_now(context, client.cluster)))):
        why = poll_until_done(
            context,
            lambda: _why_unresolved(context, client, primaries[0]),
            _PATIENCE_SECONDS,
            what=f"DNS to know {primaries[0]}",
        )
        if why:
            text = f"the other members are started, and may not find {primaries[0]}: {why}"
            context.reporter.emit(Warned("heal.not_joined", text))
    gate.lift(context)


def release_in_order(context: EngineContext, client: ClusterClient) -> None:
    """Lift the gate of a cluster that we do not bootstrap. The operator's chosen member goes first."""
    gate = Gate(client)
    if gate.waiting(context):
        evidence = read_now(context, client.cluster)
        chosen = evidence.member(evidence.cluster.chosen_pod)
        if chosen is not None and chosen.gated and is_down(evidence):
            gate.admit_first(context, chosen.name)
            poll_until_done(
                context,
                lambda: _why_bootstrapping(context, client, chosen.name),
                _PATIENCE_SECONDS,
                what=f"{chosen.name} to start the cluster",
            )
    admit_joiners(context, client)


def _why_bootstrapping(context: EngineContext, client: ClusterClient, name: str) -> str:
    """Return why the member may still become Primary by itself; "" once it is, or evidently will not."""
    evidence = read_now(context, client.cluster)
    member = evidence.member(name)
    if member is None or name in primary_servers(evidence):
        return ""
    if not isinstance(member.pod, Known):
        return "its pod has not been created yet"
    if member.pod.value.restarts or not member.pod.value.scheduled:
        return ""
    only_joins = isinstance(member.volume, Known) and not member.stale_bootstrap
    return "" if only_joins else "its server is starting"


def _why_unresolved(context: EngineContext, client: ClusterClient, name: str) -> str:
    """Return what DNS answers in place of the member's address, or "" if every answer is right."""
    status = mapping((client.pod(context, name) or {}).get("status"))
    addresses = {status.get("podIP"), *(row["ip"] for row in status.get("podIPs") or ())}
    # The pod has its full name in /etc/hosts. Without the cluster's domain, the question goes to DNS.
    host = f"{name}.{client.cluster.name}-internal.{client.cluster.namespace}.svc"
    answer = capture(short(context), pod_of(client.cluster, name), resolve_argv(host))
    if answer.exit_status != 0:
        return f"{host} is not resolved"
    outdated = sorted(set(answer.stdout.decode(errors="replace").split()) - addresses)
    return f"{host} is still resolved to {outdated[0]}" if outdated else ""
