"""Recognises what scaling and rollouts look like, so that they raise no alert. Pure."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    Absent,
    ClusterRef,
    Diagnosis,
    FindingIds,
    Health,
    Holdup,
    HoldupKind,
    Known,
    Severity,
    TriageReport,
    kubectl,
    with_findings,
)
from hasteward_galera.analyse.authority import decide_authority
from hasteward_galera.analyse.components import components, has_no_socket, server_of
from hasteward_galera.analyse.replication_primary import planned_work
from hasteward_galera.analyse.standing import Standing
from hasteward_galera.diagnose.availability import DESYNCED
from hasteward_galera.diagnose.commands import patch_command
from hasteward_galera.diagnose.report import report
from hasteward_galera.evidence import Evidence, MemberEvidence, ReplicationEvidence
from hasteward_galera.resources import claim_of

GALERA_IDS = FindingIds(
    missing="galera-member-missing",
    starting="galera-member-starting",
    down="galera-member-down",
    by_kind={HoldupKind.SCHEDULING: "galera-unscheduled"},
)
REPLICATION_IDS = FindingIds(
    missing="replication-member-missing",
    starting="replication-member-starting",
    down="replication-member-down",
)


def report_without_retired(cluster: ClusterRef, evidence: Evidence) -> TriageReport:
    """Build the report of a Galera cluster, in which a PVC that a scale-down has left is no member."""
    retired = _retired_members(evidence)
    members = tuple(member for member in evidence.members if member.name not in retired)
    result = report(cluster, replace(evidence, members=members))
    notes = [
        Diagnosis(
            "galera-pvc-retained",
            Severity.INFO,
            f"PVC {claim_of(name)} is left from a scale-down; its data is not used",
            (f"spec.replicas is {evidence.cluster.replicas}",),
            kubectl(f"describe pvc {claim_of(name)} -n {cluster.namespace}"),
        )
        for name in retired
    ]
    return replace(result, diagnoses=(*result.diagnoses, *notes))


def _retired_members(evidence: Evidence) -> list[str]:
    """Return the members beyond spec.replicas that have no pod, while the cluster has a Primary component.

    In an outage such a volume may have the latest data, and so may one that is known to have diverged.
    """
    surplus = evidence.members[evidence.cluster.replicas :]
    names = [member.name for member in surplus if isinstance(member.pod, Absent)]
    if not names or not components(evidence):
        return []
    standings = decide_authority(evidence).standings
    return [name for name in names if standings[name] is not Standing.OWN]


def with_suspended_scale_up(result: TriageReport, evidence: Evidence) -> TriageReport:
    """Name the suspension as what holds up the new members that the StatefulSet does not know of yet.

    Resuming is advised only while all other members are healthy, and no repair has suspended the MariaDB.
    """
    facts = evidence.cluster
    if not facts.suspended or facts.held or not isinstance(evidence.stateful_set, Known):
        return result
    unknown_to_set = evidence.members[evidence.stateful_set.value.replicas :]
    without_pod = [member for member in unknown_to_set if isinstance(member.pod, Absent)]
    new = [member.name for member in without_pod if isinstance(member.claim, Absent)]
    others = [member for member in result.assessments if member.member not in new]
    if not others or any(member.health is not Health.HEALTHY for member in others):
        return result
    text = "mariadb-operator does not create it while the MariaDB is suspended"
    holdup = Holdup(HoldupKind.OTHER, text, patch_command(result.cluster, '{"spec":{"suspend":false}}'))
    findings = [holdup.finding(GALERA_IDS.missing, name) for name in new]
    return with_findings(result, findings, instead_of=[(GALERA_IDS.down, name) for name in new])


def state_transfers(evidence: Evidence) -> dict[str, str]:
    """Describe the members that receive the first state transfer of their pods, and their donors."""
    joiners = [member.name for member in evidence.members if _is_joining(member)]
    donors = [member.name for member in evidence.members if _is_donor(member)]
    if not joiners or not donors:
        return {}
    receiving = {name: f"{name} receives a state transfer" for name in joiners}
    return receiving | {name: f"{name} sends a state transfer" for name in donors}


def _is_joining(member: MemberEvidence) -> bool:
    if not member.alive or not isinstance(member.pod, Known) or member.pod.value.restarts:
        return False
    server = server_of(member)
    return has_no_socket(member) if server is None else server.state.startswith("Join")


def _is_donor(member: MemberEvidence) -> bool:
    server = server_of(member)
    return server is not None and server.state == DESYNCED and not server.desynced


def replica_changes(evidence: ReplicationEvidence) -> dict[str, str]:
    """Describe the operator's scaling or rollout for each replica that has no fault of its own."""
    work = planned_work(evidence.cluster)
    changes = {}
    for member in evidence.members:
        has_crashed = isinstance(member.pod, Known) and member.pod.value.restarts > 0
        has_errors = member.channel is not None and bool(member.channel.errors)
        if work and member.name != evidence.cluster.primary and not has_crashed and not has_errors:
            changes[member.name] = f"mariadb-operator {work}"
    return changes
