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
    Wait,
    attempt,
    noted,
)
from hasteward_galera.analyse.replicas import ReplicaFault, needs_binlog_start, replica_notes, state_of
from hasteward_galera.analyse.replication_primary import confirm_primary, named_primary, no_primary
from hasteward_galera.collect.login import password, require_password
from hasteward_galera.collect.triage import ask, read_cluster, read_pods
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
    """Collect the evidence for the triage of a MariaDB without Galera.

    So that a passing state is not reported as a fault, the members are read again if a replica is connecting
    or lagging (after a short wait), and if the primary has changed in the meantime.
    """
    secret = password(context, cluster, facts)
    evidence = _read_evidence(context, cluster, facts, secret)
    transient_faults = {ReplicaFault.CONNECTING, ReplicaFault.LAGGING}
    if any(state_of(evidence, member).fault in transient_faults for member in evidence.members):
        Wait(context, "triage", "the replicas to connect and catch up").sleep(_GRACE_SECONDS)
        evidence = _read_evidence(context, cluster, facts, secret)
    latest_facts = read_cluster(context, cluster)  # a switchover may have begun, or ended
    if latest_facts.primary != facts.primary:
        return _read_evidence(context, cluster, latest_facts, secret)
    return replace(evidence, cluster=latest_facts)


def _read_evidence(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, secret: Reading[str]
) -> ReplicationEvidence:
    """Read every member's pod, replication state and volume once.

    The start of the primary's binary logs is read too, if a member has GTIDs that the primary may have
    forgotten at its promotion.
    """
    pods = read_pods(context, cluster, _member_names(cluster, facts))
    argv = query_argv(DATA, CONFIG, QUERY)
    alive = [name for name, pod in pods.items() if _may_run(pod)]
    answers = ask(context, cluster, [name for name in alive if name != facts.primary], secret, argv)
    # the primary is read last, so that no other server is ahead only because it was read later
    answers |= ask(context, cluster, [name for name in alive if name == facts.primary], secret, argv)
    stopped = Unread("its server does not run")
    members = (_parse_member(name, pod, answers.get(name, stopped)) for name, pod in pods.items())
    evidence = ReplicationEvidence(facts, tuple(members))
    if not needs_binlog_start(evidence):
        return evidence
    return replace(evidence, binlog_start=_read_binlog_start(context, cluster, facts.primary, secret))


def _read_binlog_start(
    context: EngineContext, cluster: ClusterRef, member: str, secret: Reading[str]
) -> Reading[BinlogStart]:
    """Ask a member at which GTIDs its binary logs begin."""
    answers = ask(context, cluster, [member], secret, binlog_start_argv())[member]
    if not isinstance(answers, Known):
        return answers
    return attempt(f"the binary logs of {member}", lambda: parse_binlog_start(answers.value))


def _may_run(pod: Reading[PodFacts]) -> bool:
    """Return whether the pod's server may be running: its container runs, or the pod could not be read."""
    if isinstance(pod, Known):
        return pod.value.running
    return isinstance(pod, Unread)


def _parse_member(
    name: str, pod: Reading[PodFacts], answers: Reading[Mapping[str, Answer]]
) -> ReplicationMember:
    """Build a member's evidence from the answers of the status script.

    Without answers, the reason why they are missing stands for both the server and the volume.
    """
    ordinal = int(name.rpartition("-")[2])
    if not isinstance(answers, Known):
        return ReplicationMember(name, ordinal, pod, server=answers, volume=answers)
    parts = answers.value
    server = attempt(f"the server of {name}", lambda: parse_replication(parts["status"]))
    volume = attempt(f"df in {name}", lambda: parse_volume(parts["disk"], faults=parts.get("faults")))
    return ReplicationMember(name, ordinal, pod, server, volume)


def on_primary(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, *, writes: bool
) -> tuple[EngineContext, mysql.Server]:
    """Connect to the primary as root, and return the context to work with and the server.

    With replication, the context's `check_lease` also raises once the member is no longer the primary: root
    can write to a read-only replica, which would then differ from the other members. `writes` says whether
    the caller will write, and selects the notes about the replicas that the user gets.
    """
    name = named_primary(cluster, facts)
    secret = require_password(context, cluster, facts)

    def check_lease_and_primary() -> None:
        """Raise if the Lease is lost or the primary has changed, so that no work goes on at a replica."""
        context.check_lease()
        current_primary = named_primary(cluster, read_cluster(context, cluster))
        if current_primary != name:
            raise no_primary(cluster, f"{current_primary} has replaced {name} as the primary")

    evidence = _read_evidence(context, cluster, facts, Known(secret, "the Secret"))
    require_login(cluster, facts, [member for member in evidence.members if member.name == name])
    guarded_context = context
    if facts.replication:
        confirm_primary(cluster, evidence)
        with_notes = noted(context, replica_notes(evidence, writes=writes))
        guarded_context = replace(with_notes, check_lease=check_lease_and_primary)
    return guarded_context, mysql.connect(context, pod_of(cluster, name), user="root", password=secret)


def on_member(context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, ordinal: int) -> mysql.Server:
    """Connect as root to the member that the user has chosen, whatever its role is.

    If its replication has a fault, report as a gap that a dump of this member may lack recent data.
    """
    name = f"{cluster.name}-{ordinal}"
    members = _member_names(cluster, facts)
    if name not in members:
        raise InvalidInput(f"there is no member {ordinal}, only {', '.join(members)}", code="member.unknown")
    secret = require_password(context, cluster, facts)
    if facts.replication:
        evidence = _read_evidence(context, cluster, facts, Known(secret, "the Secret"))
        member = evidence.members[ordinal]
        require_login(cluster, facts, [member])
        state = state_of(evidence, member)
        if state.fault:
            text = f"{name} may lack recent data: it {state.text}"
            context.reporter.emit(Gap("dump.behind", text, hint="back up the primary: omit -i"))
    return mysql.connect(context, pod_of(cluster, name), user="root", password=secret)


def other_members(cluster: ClusterRef, facts: ClusterFacts, server: mysql.Server) -> list[mysql.Server]:
    """Return a server for each other member, with the same login as `server`, without contacting them."""
    pods = (pod_of(cluster, name) for name in _member_names(cluster, facts))
    return [replace(server, place=pod) for pod in pods if pod != server.place]


def _member_names(cluster: ClusterRef, facts: ClusterFacts) -> list[str]:
    return [f"{cluster.name}-{number}" for number in range(facts.replicas)]
