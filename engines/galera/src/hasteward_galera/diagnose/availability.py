"""Findings that triage names first, because they are the cause of others: full volumes, Services without
endpoints, and commits that hang or are slowed down. Pure.
"""

from __future__ import annotations

from hasteward import ClusterRef, Diagnosis, Known, Severity
from hasteward_galera.analyse import LAG_SETS, Analysis, server_of, work_of
from hasteward_galera.diagnose.commands import repair_for, sql_on
from hasteward_galera.diagnose.login import about_login
from hasteward_galera.diagnose.space import about_volume
from hasteward_galera.evidence import Evidence, ServerFacts
from hasteward_galera.facts.formatting import counted, listed

#: flow control that pauses replication for a larger share of time slows down all writes
_PAUSED = 0.5
DESYNCED = "Donor/Desynced"


def about_availability(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """Why writes fail, or soon will."""
    volumes = [
        one for member in evidence.members for one in about_volume(cluster, evidence, analysis, member)
    ]
    unready = _none_ready(cluster, evidence, analysis)
    login = about_login(cluster, evidence.cluster, evidence.members)
    return [*volumes, *login, *unready, *_stall(cluster, evidence, analysis), *_paused(cluster, evidence)]


def is_slow(server: ServerFacts) -> bool:
    """Whether it holds back the others. The paused time alone does not tell: it rises on all members."""
    if server.state == DESYNCED:  # it takes no part in flow control
        return False
    return server.queue > LAG_SETS or (server.throttling and server.paused > _PAUSED)


def _none_ready(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    """We log in through the socket and the probes over the network, so only theirs may fail."""
    ready = any(isinstance(one.pod, Known) and one.pod.value.ready for one in evidence.members)
    if ready or not analysis.well or work_of(evidence) is not None or evidence.cluster.latched:
        return []
    summary = "all servers are Synced, but no pod is ready: the Services lead clients nowhere"
    words = (
        f"the probes log in as root@'%' with the password in Secret {evidence.cluster.secret[0]}"
        if evidence.cluster.secret[0]
        else "the probes log in as root@'%' without a password",
        "unless the servers have just started, check that; the operator stops all members if it lasts",
    )
    remedy = f"kubectl describe pod {evidence.members[0].name} -n {cluster.namespace}"
    return [Diagnosis("galera-none-ready", Severity.CRITICAL, summary, words, remedy)]


def _paused(cluster: ClusterRef, evidence: Evidence) -> list[Diagnosis]:
    """Much flow control, while no member is seen to cause it."""
    servers = {one.name: server for one in evidence.members if (server := server_of(one))}
    paused = {name: server.paused for name, server in servers.items() if server.paused > _PAUSED}
    if not paused or any(server.stalled or is_slow(server) for server in servers.values()):
        return []
    summary = "flow control slows down all writes; the slow member has the highest wsrep_flow_control_sent"
    words = tuple(f"{name} was paused {share:.0%} of the time" for name, share in paused.items())
    remedy = sql_on(cluster, next(iter(paused)), "SHOW GLOBAL STATUS LIKE 'wsrep_flow%'")
    return [Diagnosis("galera-flow-control", Severity.WARNING, summary, words, remedy)]


def _stall(cluster: ClusterRef, evidence: Evidence, analysis: Analysis) -> list[Diagnosis]:
    stalled = {one.name: server for one in evidence.members if (server := server_of(one)) and server.stalled}
    if not stalled:
        return []
    summary = f"commits hang on all members: flow control waits for {listed(stalled)}"
    words = tuple(
        f"{name} stays at seqno {server.seqno}, with {counted(server.queue, 'write-set')} to apply"
        for name, server in stalled.items()
    )
    first = next(iter(stalled))
    remedy = repair_for(cluster, analysis, first) or sql_on(cluster, first, "SHOW FULL PROCESSLIST")
    return [Diagnosis("galera-commits-hang", Severity.CRITICAL, summary, words, remedy)]
