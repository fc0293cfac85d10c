"""Reads a MariaDB without Galera, and connects to its servers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from hasteward import (
    Answer,
    ClusterRef,
    EngineContext,
    Gap,
    InvalidInput,
    Known,
    Reading,
    Unread,
    attempt,
    noted,
)
from hasteward_galera.analyse.replicas import Fault, needs_binlog_start, notes, state_of
from hasteward_galera.analyse.replication import confirm_primary, named_primary, no_primary
from hasteward_galera.collect import ask, read_cluster, read_pods
from hasteward_galera.collect.login import password, require_password
from hasteward_galera.diagnose.login import require_login
from hasteward_galera.evidence import (
    BinlogStart,
    ClusterFacts,
    PodFacts,
    ReplicationEvidence,
    ReplicationMember,
)
from hasteward_galera.facts.galera import parse_volume
from hasteward_galera.facts.replication import QUERY, parse_binlog_start, parse_replication
from hasteward_galera.facts.shell import binlog_start_argv, query_argv
from hasteward_galera.resources import CONFIG, DATA, pod_of
from hasteward_sql import mysql

#: a replica that was just started connects within this time, and no longer shows the age of an old event
_GRACE_SECONDS = 3.0


def collect_replication(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts
) -> ReplicationEvidence:
    """The evidence for triage. What may have been a matter of a moment is read again."""
    secret = password(context, cluster, facts)
    evidence = _read(context, cluster, facts, secret)
    if any(state_of(evidence, one).fault in {Fault.CONNECTING, Fault.LAGGING} for one in evidence.members):
        context.clock.sleep(_GRACE_SECONDS)
        evidence = _read(context, cluster, facts, secret)
    now = read_cluster(context, cluster)  # a switchover may have begun, or ended
    return (
        replace(evidence, cluster=now)
        if now.primary == facts.primary
        else _read(context, cluster, now, secret)
    )


def _read(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, secret: Reading[str]
) -> ReplicationEvidence:
    pods, argv = read_pods(context, cluster, _members(cluster, facts)), query_argv(DATA, CONFIG, QUERY)
    alive = [name for name, pod in pods.items() if _may_run(pod)]
    answers = ask(context, cluster, [name for name in alive if name != facts.primary], secret, argv)
    # the primary is read last, so that no other server is ahead only because it was read later
    answers |= ask(context, cluster, [name for name in alive if name == facts.primary], secret, argv)
    stopped = Unread("its server does not run")
    members = (_member(name, pod, answers.get(name, stopped)) for name, pod in pods.items())
    evidence = ReplicationEvidence(facts, tuple(members))
    if not needs_binlog_start(evidence):
        return evidence
    return replace(evidence, binlog_start=_read_binlog_start(context, cluster, facts.primary, secret))


def _read_binlog_start(
    context: EngineContext, cluster: ClusterRef, member: str, secret: Reading[str]
) -> Reading[BinlogStart]:
    answers = ask(context, cluster, [member], secret, binlog_start_argv())[member]
    if not isinstance(answers, Known):
        return answers
    return attempt(f"the binary logs of {member}", lambda: parse_binlog_start(answers.value))


def _may_run(pod: Reading[PodFacts]) -> bool:
    return pod.value.running if isinstance(pod, Known) else isinstance(pod, Unread)


def _member(name: str, pod: Reading[PodFacts], answers: Reading[Mapping[str, Answer]]) -> ReplicationMember:
    ordinal = int(name.rpartition("-")[2])
    if not isinstance(answers, Known):
        return ReplicationMember(name, ordinal, pod, answers, answers)
    parts = answers.value
    server = attempt(f"the server of {name}", lambda: parse_replication(parts["status"]))
    volume = attempt(f"df in {name}", lambda: parse_volume(parts["disk"], faults=parts.get("faults")))
    return ReplicationMember(name, ordinal, pod, server, volume)


def on_primary(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, *, writes: bool
) -> tuple[EngineContext, mysql.Server]:
    """The primary's server, and a context whose `check_lease` also refuses once it is no longer the primary:
    root can write to a read-only replica, which would then differ from the others.
    """
    name, secret = named_primary(cluster, facts), require_password(context, cluster, facts)

    def check() -> None:
        context.check_lease()
        if (now := named_primary(cluster, read_cluster(context, cluster))) != name:
            raise no_primary(cluster, f"{now} has replaced {name} as the primary")

    evidence, guarded = _read(context, cluster, facts, Known(secret, "the Secret")), context
    require_login(cluster, facts, [one for one in evidence.members if one.name == name])
    if facts.replication:
        confirm_primary(cluster, evidence)
        guarded = replace(noted(context, notes(evidence, writes=writes)), check_lease=check)
    return guarded, mysql.connect(context, pod_of(cluster, name), user="root", password=secret)


def on_member(context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, ordinal: int) -> mysql.Server:
    """The server of the member that the user has named, whatever its role is."""
    name, members = f"{cluster.name}-{ordinal}", _members(cluster, facts)
    if name not in members:
        raise InvalidInput(f"there is no member {ordinal}, only {', '.join(members)}", code="member.unknown")
    secret = require_password(context, cluster, facts)
    if facts.replication:
        evidence = _read(context, cluster, facts, Known(secret, "the Secret"))
        require_login(cluster, facts, [evidence.members[ordinal]])
        if (state := state_of(evidence, evidence.members[ordinal])).fault:
            text = f"{name} may lack recent data: it {state.text}"
            context.reporter.emit(Gap("dump.behind", text, hint="back up the primary: omit -i"))
    return mysql.connect(context, pod_of(cluster, name), user="root", password=secret)


def other_members(cluster: ClusterRef, facts: ClusterFacts, server: mysql.Server) -> list[mysql.Server]:
    """The servers that follow `server`, with its login. They have not been asked yet."""
    pods = (pod_of(cluster, name) for name in _members(cluster, facts))
    return [replace(server, place=pod) for pod in pods if pod != server.place]


def _members(cluster: ClusterRef, facts: ClusterFacts) -> list[str]:
    return [f"{cluster.name}-{number}" for number in range(facts.replicas)]
