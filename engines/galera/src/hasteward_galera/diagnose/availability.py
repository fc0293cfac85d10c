"""Findings that triage lists first, because they cause other findings. Pure.

These are full volumes, Services without endpoints, and commits that hang or are slowed down.
"""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Known, Severity, counted, kubectl
from hasteward_galera.analyse.analysis import Analysis
from hasteward_galera.analyse.components import answering_servers
from hasteward_galera.analyse.members import LAG_SETS
from hasteward_galera.analyse.operator_activity import work_of
from hasteward_galera.diagnose.commands import repair_command_for, sql_command
from hasteward_galera.diagnose.login import about_login
from hasteward_galera.diagnose.space import about_volume
from hasteward_galera.evidence import Evidence, ServerFacts
from hasteward_galera.facts.formatting import listed

#: flow control that pauses replication for a larger share of time slows down all writes
_MAX_PAUSED_SHARE = 0.5
DESYNCED = "Donor/Desynced"


def about_availability(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return the findings that explain why writes fail, or soon will."""
    volumes = []
    for member in evidence.members:
        volumes += about_volume(cluster, evidence, analysis, member)
    unready = _about_unready_pods(cluster, evidence, analysis)
    login = about_login(cluster, evidence.cluster, evidence.members)
    return [
        *volumes,
        *login,
        *unready,
        *_about_hanging_commits(cluster, evidence, analysis),
        *_about_flow_control(cluster, evidence),
    ]


def is_slow(server: ServerFacts) -> bool:
    """Tell whether this server applies write-sets so slowly that it holds back the others.

    The time paused by flow control does not show that by itself, because it rises on all members.
    """
    if server.state == DESYNCED:  # it takes no part in flow control
        return False
    return server.queue > LAG_SETS or (server.throttling and server.paused > _MAX_PAUSED_SHARE)


def _about_unready_pods(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return a finding if all servers are healthy but no pod is ready, so that clients cannot connect.

    We log in through the socket and the probes log in over the network, so their login can fail alone.
    """
    any_is_ready = any(
        isinstance(member.pod, Known) and member.pod.value.ready for member in evidence.members
    )
    if any_is_ready or not analysis.well or work_of(evidence) is not None or evidence.cluster.latched:
        return []
    summary = "all servers are Synced, but no pod is ready: the Services have no endpoints"
    secret_name, _ = evidence.cluster.secret
    if secret_name:
        probe_login = f"the probes log in as root@'%' with the password in Secret {secret_name}"
    else:
        probe_login = "the probes log in as root@'%' without a password"
    details = (
        probe_login,
        "unless the servers have just started, check that; the operator stops all members if it lasts",
    )
    remedy = kubectl(f"describe pod {evidence.members[0].name} -n {cluster.namespace}")
    return [Diagnosis("galera-none-ready", Severity.CRITICAL, summary, details, remedy)]


def _about_flow_control(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    """Return a finding if flow control pauses writes most of the time, but no member is the visible cause."""
    servers = answering_servers(evidence)
    paused = {name: server.paused for name, server in servers.items() if server.paused > _MAX_PAUSED_SHARE}
    if not paused or any(server.stalled or is_slow(server) for server in servers.values()):
        return []
    summary = "flow control slows down all writes; the slow member has the highest wsrep_flow_control_sent"
    details = tuple(f"{name} was paused {share:.0%} of the time" for name, share in paused.items())
    remedy = sql_command(cluster, next(iter(paused)), "SHOW GLOBAL STATUS LIKE 'wsrep_flow%'")
    return [Diagnosis("galera-flow-control", Severity.WARNING, summary, details, remedy)]


def _about_hanging_commits(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Return a finding if a server has stopped applying write-sets, which blocks commits on all members."""
    stalled = {name: server for name, server in answering_servers(evidence).items() if server.stalled}
    if not stalled:
        return []
    summary = f"commits hang on all members: flow control waits for {listed(stalled)}"
    details = tuple(
        f"{name} stays at seqno {server.seqno}, with {counted(server.queue, 'write-set')} to apply"
        for name, server in stalled.items()
    )
    first = next(iter(stalled))
    remedy = repair_command_for(cluster, analysis, first) or sql_command(
        cluster, first, "SHOW FULL PROCESSLIST"
    )
    return [Diagnosis("galera-commits-hang", Severity.CRITICAL, summary, details, remedy)]
