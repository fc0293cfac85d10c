"""What triage says of single members: in an outage, and if one is ruined while the others serve."""

from __future__ import annotations

import pytest

from hasteward import Json, Remediation, TriageReport

from tests.engines.galera.support.galera_kit import Stage, U, found, grastate

REPAIR = "hasteward repair -e galera -c db -n db"
DEEP = "hasteward triage -e galera -c db -n db --deep"
OVERWRITE = (
    f"overwrite db-2, which gives up whatever only db-2 may have (captured first): {REPAIR} -i 2 --force"
)
NO_PRIMARY = "[ERROR] WSREP: failed to open gcomm backend connection: 110: failed to reach primary view"
CORRUPT = "[ERROR] InnoDB: Plugin initialization aborted with error Data structure corruption"
NO_ACCOUNTS = "[ERROR] Fatal error: Can't open and lock privilege tables: Table 'mysql.db' doesn't exist"
GARBAGE = "[ERROR] InnoDB: MySQL-8.0 tablespace in ./ibdata1"
SAME_UUID = "[ERROR] WSREP: A node with the same UUID already exists in the cluster"


def member_findings(report: TriageReport) -> list[tuple[str, str]]:
    return [(finding.member, finding.id) for finding in report.diagnoses if finding.member]


def test_an_outage_is_not_repeated_for_each_member(stage: Stage) -> None:
    stage.world.stop("db-0", log=NO_PRIMARY, restarts=1)
    stage.world.servers["db-1"].terminating = True
    stage.world.stop("db-2", runs=True, answers=False, ready=False)

    report = stage.triage()

    assert member_findings(report) == []
    assert [member.evidence[0] for member in report.assessments] == [
        "pod Running, server not running (CrashLoopBackOff), 1 restart",
        "pod Terminating, server shutting down, 0 restarts",
        "pod Running, server starting, 0 restarts",
    ]
    assert [member.role for member in report.assessments] == ["stopped", "stopping", "starting"]
    assert report.assessments[0].missing == ("its position",)
    assert "gcomm" not in repr(report.assessments)


def test_in_an_outage_a_member_with_a_fault_of_its_own_is_named_without_a_command(stage: Stage) -> None:
    stage.world.kill(1, 2, 3)
    stage.world.stop("db-1", log=CORRUPT)

    report = stage.triage(deep=True)

    assert member_findings(report) == [("db-1", "galera-member-down")]
    assert found(report, "galera-member-down").remedy == ""
    assert report.assessments[1].evidence[1].startswith("at 67a44ea9:2")


@pytest.mark.parametrize("deep", [False, True])
@pytest.mark.parametrize("log", [CORRUPT, GARBAGE, NO_ACCOUNTS])
def test_a_ruined_member_is_repaired_after_its_first_restart(stage: Stage, log: str, deep: bool) -> None:
    stage.world.stop("db-2", log=log, restarts=1, recovered=(U, 90))
    stage.world.among("db-0", "db-1")

    assert found(stage.triage(deep=deep), "galera-member-down").remedy == (REPAIR if deep else OVERWRITE)
    assert stage.triage(deep=True).assessments[2].remediation is Remediation.RESEED


@pytest.mark.parametrize(("restarts", "command"), [(1, "kubectl wait pod db-2 "), (3, OVERWRITE)])
def test_a_member_that_fails_on_its_files_after_it_has_joined_gets_time_for_its_own_transfer(
    stage: Stage, restarts: int, command: str
) -> None:
    stage.world.stop("db-2", log=f"[Note] WSREP: State transfer required:\n{CORRUPT}", restarts=restarts)
    stage.world.among("db-0", "db-1")

    (finding,) = stage.triage().diagnoses
    assert command in finding.remedy


def test_no_overwrite_is_advised_while_another_member_is_unread(stage: Stage) -> None:
    stage.world.stop("db-2", log=CORRUPT, restarts=1)
    stage.world.stop("db-1")
    stage.world.among("db-0")

    assert {finding.remedy for finding in stage.triage().diagnoses} == {DEEP}


def test_any_other_error_leads_to_a_repair_after_three_restarts(stage: Stage) -> None:
    stage.world.stop("db-2", log=SAME_UUID, restarts=3)
    stage.world.among("db-0", "db-1")

    assert found(stage.triage(), "galera-member-down").remedy == DEEP
    assert found(stage.triage(deep=True), "galera-member-down").remedy == REPAIR


def test_files_that_no_server_can_open_need_no_log(stage: Stage) -> None:
    stage.world.stop("db-2", restarts=1, recovered=None, grastate=grastate(seqno=90))
    stage.world.among("db-0", "db-1")

    report = stage.triage(deep=True)

    assert (report.illegible, found(report, "galera-member-down").remedy) == ((), REPAIR)


@pytest.mark.parametrize("deep", [False, True])
@pytest.mark.parametrize(
    "state",
    [
        {"log": SAME_UUID, "restarts": 2},
        {"log": CORRUPT, "restarts": 0},
        {"log": f"{CORRUPT}\nSynchronized with group", "restarts": 1},
    ],
)
def test_a_member_that_may_return_by_itself_is_left_to_the_kubelet(
    stage: Stage, state: Json, deep: bool
) -> None:
    stage.world.stop("db-2", recovered=(U, 90), **state)
    stage.world.among("db-0", "db-1")

    report = stage.triage(deep=deep)

    assert report.assessments[2].remediation is Remediation.WAIT
    assert found(report, "galera-member-down").remedy != REPAIR
