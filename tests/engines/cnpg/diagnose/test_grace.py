"""A member in transition is neither repaired nor called broken, yet a split brain is reported at once."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from hasteward.domain.reading import Absent, Known, Reading, Unread
from hasteward.domain.report import Assessment, Authority, Health, Remediation, Severity, TriageReport
from hasteward_cnpg.analyse.grace import has_advanced, members_in_transition, recovery_reason
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import (
    ClaimState,
    ClusterFacts,
    Comparison,
    ContainerState,
    ControlFacts,
    Evidence,
    FileFacts,
    Fork,
    Incomplete,
    MemberEvidence,
    PodFacts,
    Position,
    Receiver,
    ServerFacts,
    Tally,
    Trouble,
)
from hasteward_cnpg.evidence.directory import Inaccessible
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.facts.objects import describe_seeding, parse_volumes, unschedulable_seeding_pod

from tests.engines.cnpg.support.cnpg_kit import CLUSTER
from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at

FACTS = replace(cluster_of("pg-1", "pg-2"), primary_age=3600.0)
PRIMARY = replace(primary_at(Lsn(0x100), Fork(1, Lsn(0x50))), uptime=3600.0)
BOUND = Known(ClaimState.BOUND, "claims")
#: a long-running replica with no WAL of its own that is not streaming right now
LOOSE = replace(PRIMARY, in_recovery=True, current=None, received=Lsn(0x80), replayed=Lsn(0x80))
STREAMS = replace(LOOSE, received=Lsn(0x100), replayed=Lsn(0x100), receiver=Receiver("streaming", 2, "pg-rw"))
SAME = Comparison(
    "pg-1", Lsn(0x80), Known(Tally(0, ""), "log"), Known(Tally(4, ""), "log"), Known(value=True, source="log")
)
#: a member that a Job has just filled, and its pod is a second old
NEW = replace(
    UP, phase="Pending", container=ContainerState.WAITING, reason="PodInitializing", ready=False, unready=1.0
)
TROUBLES = (frozenset[Trouble](), frozenset({Trouble.NOT_A_CHILD}), frozenset({Trouble.WAL_REMOVED}))


def second(
    server: ServerFacts | None = LOOSE, pod: Reading[PodFacts] | None = None, **more: Any
) -> MemberEvidence:
    told: Reading[ServerFacts] = Unread("refused") if server is None else Known(server, "psql")
    base = MemberEvidence("pg-2", named=True, pod=pod or Known(UP, "pods"), server=told, claim=BOUND)
    return replace(base, **({"comparisons": (SAME,)} | more))


def seen(member: MemberEvidence, facts: ClusterFacts = FACTS, primary: ServerFacts = PRIMARY) -> Evidence:
    first = MemberEvidence(
        "pg-1", named=True, pod=Known(UP, "pods"), server=Known(primary, "psql"), claim=BOUND
    )
    return Evidence(Known(facts, "api"), Known(2, "api"), (first, member))


def told(evidence: Evidence) -> tuple[TriageReport, Assessment]:
    found = report(CLUSTER, evidence)
    return found, found.assessments[1]


@pytest.mark.parametrize("troubles", TROUBLES, ids=["no trouble", "not a child", "log removed"])
@pytest.mark.parametrize(
    ("facts", "primary", "member"),
    [
        (replace(FACTS, primary_age=6.0), PRIMARY, second()),
        (replace(FACTS, target_primary="pg-2", target_age=5.0), PRIMARY, second()),
        (FACTS, replace(PRIMARY, uptime=8.0), second()),
        (FACTS, PRIMARY, second(replace(LOOSE, uptime=12.0))),
        (FACTS, PRIMARY, second(None, Known(replace(UP, terminating=True), "pods"))),
        (FACTS, PRIMARY, second(None, Known(replace(UP, ready=False, restarts=1, age=9.0), "pods"))),
        (FACTS, PRIMARY, second(None, Known(NEW, "pods"))),
        (FACTS, PRIMARY, second(advancing=True)),
        (FACTS, replace(PRIMARY, uptime=70.0), second(None, Absent("no pod pg-2"))),
    ],
    ids=[
        "after a switchover",
        "during one",
        "the primary was restarted in place",
        "its server was started",
        "its pod is replaced",
        "its container was started",
        "its pod was made",
        "it replays from the archive",
        "the cluster wakes",
    ],
)
def test_a_member_in_transition_is_neither_repaired_nor_called_broken(
    facts: ClusterFacts, primary: ServerFacts, member: MemberEvidence, troubles: frozenset[Trouble]
) -> None:
    found, assessed = told(seen(replace(member, troubles=troubles), facts, primary))

    assert assessed.remediation in {Remediation.WAIT, Remediation.NONE}
    about = [one for one in found.diagnoses if one.member == "pg-2"]
    assert [(one.id, one.severity) for one in about] == [("cnpg-member-returning", Severity.WARNING)]


@pytest.mark.parametrize(
    "facts", [FACTS, replace(FACTS, primary_age=6.0)], ids=["calm", "after a switchover"]
)
@pytest.mark.parametrize(
    "damage",
    [
        {"files": Absent("the volume is mounted and has no data")},
        {"files": Incomplete("the data directory is incomplete")},
        {"files": Inaccessible("Permission denied", ("global/pg_control: Permission denied",))},
        {"troubles": frozenset({Trouble.NO_CONTROL})},
        {"last_error": "open /var/lib/postgresql/data/pgdata/PG_VERSION: no such file or directory"},
    ],
    ids=["empty", "incomplete", "inaccessible", "no control file", "no PG_VERSION"],
)
def test_a_young_container_has_no_grace_on_files_that_no_server_starts_on(
    facts: ClusterFacts, damage: dict[str, Any]
) -> None:
    young = Known(replace(UP, ready=False, age=9.0, unready=9.0), "pods")

    found, assessed = told(seen(second(None, young, comparisons=(), **damage), facts))

    assert assessed.remediation is not Remediation.WAIT
    severities = {finding.id: finding.severity for finding in found.diagnoses if finding.member == "pg-2"}
    assert "cnpg-member-returning" not in severities
    assert Severity.CRITICAL in severities.values()


def test_a_replica_waits_for_a_primary_whose_pod_is_being_replaced() -> None:
    evidence = seen(second())
    gone = replace(
        evidence.members[0],
        pod=Known(replace(UP, terminating=True), "pods"),
        server=Unread("its pod is being deleted"),
    )

    found, _ = told(replace(evidence, members=(gone, evidence.members[1])))

    assert {one.severity for one in found.diagnoses if one.member == "pg-2"} <= {
        Severity.INFO,
        Severity.WARNING,
    }
    assert "pg-2 is recovering; no repair is needed" in {one.summary for one in found.diagnoses}


def test_a_member_that_stays_down_is_repaired_by_the_next_command() -> None:
    found, assessed = told(seen(second()))

    assert assessed.remediation is Remediation.RESTART
    (finding,) = found.diagnoses
    assert (finding.severity, finding.remedy) == (
        Severity.CRITICAL,
        "hasteward repair -e cnpg -c pg -n db",
    )


def test_a_pod_that_was_just_made_is_waited_for_though_nobody_has_read_it() -> None:
    _, assessed = told(seen(second(None, Known(NEW, "pods"), comparisons=())))

    assert (assessed.remediation, assessed.reason) == (Remediation.WAIT, "its pod was created 1 s ago")


@pytest.mark.parametrize(
    "pod", [replace(NEW, unready=90.0), replace(NEW, reason="ImagePullBackOff")], ids=["long", "no image"]
)
def test_a_pod_that_makes_no_progress_is_reported(pod: PodFacts) -> None:
    found, _ = told(seen(second(None, Known(pod, "pods"))))

    assert [(one.id, one.severity) for one in found.diagnoses] == [("cnpg-member-down", Severity.CRITICAL)]


def test_grace_hides_no_split_brain() -> None:
    """Two writable servers, or commits that a rewind would lose, are reported without a grace period."""
    fresh = replace(FACTS, primary_age=2.0)
    own = replace(SAME, fork=Lsn(0x50), mine=Known(Tally(3, ""), "log"))
    stray = replace(PRIMARY, timeline=3, ancestors=(Fork(1, Lsn(0x50)),), current=Lsn(0x90), uptime=2.0)
    found, assessed = told(seen(second(stray, comparisons=(own,)), fresh))

    assert found.authority is not Authority.PROVABLE
    assert assessed.remediation is not Remediation.WAIT
    assert found.diagnoses[0].severity is Severity.CRITICAL


def test_a_server_that_streams_is_well_though_its_pod_is_not_called_ready_yet() -> None:
    """Readiness lags by ten seconds; a just-repaired member must not be reported as down."""
    found, assessed = told(seen(second(STREAMS, Known(replace(UP, ready=False, unready=8.0), "pods"))))

    assert (found.healthy, assessed.health, found.diagnoses) == (True, Health.HEALTHY, ())


def test_a_pod_that_stays_unready_is_reported_because_clients_cannot_reach_it() -> None:
    found, _ = told(seen(second(STREAMS, Known(replace(UP, ready=False, unready=300.0), "pods"))))

    assert [(one.id, one.severity) for one in found.diagnoses] == [("cnpg-not-ready", Severity.WARNING)]


def test_the_time_in_which_its_server_was_down_does_not_count_against_a_pod() -> None:
    """After a long outage the pod's unready time is high, although its server has only just started."""
    started = replace(STREAMS, uptime=20.0)

    found, _ = told(seen(second(started, Known(replace(UP, ready=False, unready=202.0), "pods"))))

    assert found.diagnoses == ()


# --- new members ---


def claim(name: str, status: str, uid: str = "1") -> dict[str, Any]:
    labels = {"cnpg.io/instanceName": name, "cnpg.io/pvcRole": "PG_DATA"}
    metadata = {"name": name, "uid": uid, "labels": labels, "annotations": {"cnpg.io/pvcStatus": status}}
    return {"metadata": metadata, "status": {"phase": "Bound"}}


def test_a_volume_that_a_job_fills_is_no_member_that_holds_data() -> None:
    """Read in the middle of a clone, it would seem to hold commits that the primary lacks."""
    volumes = parse_volumes([claim("pg-1", "ready"), claim("pg-2", "initializing")])
    assert volumes.seeding == {"pg-2"}
    job = {
        "metadata": {
            "name": "pg-2-join-x7",
            "labels": {"cnpg.io/instanceName": "pg-2", "cnpg.io/jobRole": "join"},
        },
        "status": {"phase": "Running"},
    }
    seeding = second(
        None,
        Absent("no pod"),
        files=Unread("being made"),
        comparisons=(),
        seeding=describe_seeding("pg-2", [job]),
    )
    found, assessed = told(seen(seeding))

    assert (found.authority, assessed.remediation) == (Authority.PROVABLE, Remediation.WAIT)
    assert assessed.reason == "its operator is seeding it (pod pg-2-join-x7 is Running)"
    assert [(one.id, one.severity) for one in found.diagnoses] == [("cnpg-member-returning", Severity.INFO)]
    assert "no pod of the Job runs" in describe_seeding("pg-3", [job])


def test_nobody_waits_for_a_pod_that_a_paused_operator_does_not_create() -> None:
    gone, young = second(None, Absent("no pod")), replace(PRIMARY, uptime=60.0)

    assert "creates the pods one after the other" in recovery_reason(gone, FACTS, young)
    assert recovery_reason(gone, replace(FACTS, reconciliation_off=True), young) == ""


def test_a_job_that_finds_no_node_is_not_said_to_seed() -> None:
    """Otherwise triage would report forever that no repair is needed."""
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "no memory"}
    labels = {"cnpg.io/instanceName": "pg-2", "cnpg.io/jobRole": "join"}
    jobs = [{"metadata": {"name": "pg-2-join-x7", "labels": labels}, "status": {"conditions": [condition]}}]
    waiting = second(
        None,
        Absent("no pod"),
        files=Unread("being made"),
        comparisons=(),
        seeding=describe_seeding("pg-2", jobs),
        unplaced_job=unschedulable_seeding_pod("pg-2", jobs),
    )

    found, assessed = told(seen(waiting))

    assert assessed.reason == "pod pg-2-join-x7 is to seed it, and cannot be scheduled: no memory"
    assert [(one.id, one.severity, one.remedy) for one in found.diagnoses] == [
        ("cnpg-join-unschedulable", Severity.WARNING, "kubectl describe pod pg-2-join-x7 -n db")
    ]


def test_a_hibernated_cluster_is_reported_as_such_and_no_member_as_down() -> None:
    """Hibernation removes the pods on purpose."""
    operator_inactive = replace(FACTS, hibernated=True)
    gone = [
        MemberEvidence(name, named=True, pod=Absent("no pod"), server=Absent("no pod"), claim=BOUND)
        for name in ("pg-1", "pg-2")
    ]
    found = report(CLUSTER, Evidence(Known(operator_inactive, "api"), Known(0, "api"), tuple(gone)))

    assert [(one.id, one.severity) for one in found.diagnoses] == [("cnpg-hibernated", Severity.INFO)]
    assert {one.remediation for one in found.assessments} == {Remediation.NONE}


# --- rechecking ---


def test_only_transient_states_are_checked_again() -> None:
    assert members_in_transition(seen(second(replace(LOOSE, uptime=3600.0))))
    assert members_in_transition(seen(second(None, Absent("no pod"))))
    assert not members_in_transition(seen(second(STREAMS)))
    assert not members_in_transition(
        seen(second(replace(LOOSE, uptime=3600.0), troubles=frozenset({Trouble.WAL_REMOVED})))
    )
    assert not members_in_transition(seen(second(None, Absent("no pod")), replace(FACTS, hibernated=True)))
    assert not members_in_transition(
        seen(second(None, Known(replace(UP, container=ContainerState.WAITING), "pods")))
    )


def test_a_replica_that_replays_without_a_receiver_uses_an_archive() -> None:
    later = second(replace(LOOSE, replayed=Lsn(0x90)))

    assert has_advanced(second(), later)
    assert not has_advanced(second(), second())
    assert not has_advanced(None, later)


def test_lag_comes_from_the_primary_which_sees_both_positions_at_once() -> None:
    """WAL that the primary writes between our two queries must not count as lag."""
    from hasteward_cnpg.evidence.cluster import Standby

    row = Standby("pg-2", "streaming", "async", None, None, None, Lsn(0x7FFF_FFF0), 0)
    busy = replace(PRIMARY, current=Lsn(0x8000_0000), standbys=(row,))
    _, assessed = told(seen(second(STREAMS), primary=busy))

    assert (assessed.health, assessed.details["lagBytes"]) == (Health.HEALTHY, 16)


def test_an_operator_that_does_not_react_is_reported_as_down() -> None:
    away = second(None, Known(replace(UP, ready=False, unready=80.0, restarts=9), "pods"))
    facts = replace(FACTS, reported_ready=frozenset({"pg-1", "pg-2"}))
    found, _ = told(seen(away, facts))

    assert found.diagnoses[0].id == "cnpg-operator-silent"
    assert found.diagnoses[0].remedy.startswith("kubectl get pods --all-namespaces")
    quick = second(None, Known(replace(UP, ready=False, unready=8.0, restarts=9), "pods"))
    assert "cnpg-operator-silent" not in {one.id for one in told(seen(quick, facts))[0].diagnoses}


def test_a_timestamp_of_the_cluster_has_an_age() -> None:
    from hasteward_cnpg.facts.objects import parse_cluster

    now = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)
    status = {"targetPrimaryTimestamp": (now - timedelta(seconds=7)).isoformat()}

    assert parse_cluster({"status": status}, now).target_age == 7.0


# --- replica clusters -------------------------------------------------------------------------------------


def test_a_healthy_replica_cluster_is_healthy_and_has_somebody_to_dump() -> None:
    """No member accepts writes: the designated primary follows another cluster, and the others follow it."""
    away = Receiver("streaming", 2, "other-cluster-rw:5432")
    designated = replace(STREAMS, receiver=away, uptime=3600.0, last_replay="2026-01-02T03:04:05Z")
    evidence = seen(second(STREAMS), replace(FACTS, source="other-cluster"), designated)
    found = report(CLUSTER, evidence)

    assert (found.healthy, found.authority, found.donors) == (True, Authority.PROVABLE, ("pg-1", "pg-2"))
    assert found.assessments[0].evidence[1].startswith("designated primary of a replica cluster")
    assert not report(CLUSTER, replace(evidence, cluster=Known(FACTS, "api"))).healthy


# --- a stopped primary that is ahead ----------------------------------------------------------------------


def test_what_only_a_stopped_member_holds_comes_back_by_a_repair_that_promotes_it() -> None:
    """Starting it would make the operator rewind it and lose the rows, so that is never advised."""
    own = replace(SAME, fork=Lsn(0x50), mine=Known(Tally(3, ""), "log"), theirs=Known(Tally(0, ""), "log"))
    control = ControlFacts("7", "in production", 1, Lsn(0x20), Lsn(0x20), 0x1000)
    files = Known(FileFacts(control, Position(1, Lsn(0x90), ())), "files")
    pod = Known(replace(UP, container=ContainerState.WAITING, ready=False, restarts=5), "pods")
    found, _ = told(
        seen(second(None, pod, files=files, comparisons=(own,)), replace(FACTS, fenced=frozenset({"pg-9"})))
    )

    assert (found.authority, found.newest) == (Authority.LEADER_NOT_PRIMARY, ("pg-2",))
    assert found.diagnoses[0].remedy == "hasteward repair -e cnpg -c pg -n db --promote 2"
