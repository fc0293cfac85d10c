"""Files without a position, and splits: the choices offered to the user, and what each captures first."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.plan import Reversal
from hasteward_galera.facts.logs import decisive_line
from hasteward_galera.plan.kinds import StepKind

from tests.engines.galera.support.galera_kit import OTHER, ZERO, Server, Stage, U, found, grastate, ids

REPAIR = "hasteward repair -e galera -c db -n db"


def choices(stage: Stage, **request: Any) -> list[str]:
    """The flags of the commands that a refusal names."""
    with pytest.raises(Refused) as caught:
        stage.plan(**request)
    return [line.partition(f": {REPAIR} ")[2] for line in caught.value.hint.splitlines() if REPAIR in line]


def captured(stage: Stage) -> list[str]:
    return sorted(stage.planned.members(StepKind.CAPTURE))


def job_fails(stage: Stage, restarts: int) -> None:
    """All members are down without pods, and the operator's Job for db-2 has failed `restarts` times."""
    stage.world.kill(100, 101, 102)
    stage.world.latch, stage.world.servers["db-2"].recovered = "False", None
    for server in stage.world.servers.values():
        server.pod = False
    stage.world.recovery = {"recovered": {"db-0": {"uuid": U, "seqno": 100}}}
    meta = {"name": "db-2-recovery-x", "namespace": "db", "labels": {"job-name": "db-2-recovery"}}
    volumes = [{"name": "storage", "persistentVolumeClaim": {"claimName": "storage-db-2"}}]
    state = {
        "name": "mariadb",
        "restartCount": restarts,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
    }
    status = {"phase": "Running", "containerStatuses": [state]}
    stage.world.extra = [{"metadata": meta, "spec": {"nodeName": "n", "volumes": volumes}, "status": status}]


def test_a_recovery_whose_job_fails_again_is_stuck_at_once(stage: Stage) -> None:
    job_fails(stage, 0)
    assert "galera-operator-recovery" in ids(stage.triage())

    job_fails(stage, 2)

    assert found(stage.triage(), "galera-operator-stuck").remedy == REPAIR
    assert choices(stage) == ["--promote 1 --force"]


def test_damaged_files_are_captured_before_they_are_deleted_and_before_any_server_starts(
    stage: Stage,
) -> None:
    job_fails(stage, 2)

    stage.plan(promote=1, force=True)

    kinds = stage.planned.kinds()
    lasting = next(act for act in stage.planned.acts if act.reversal is Reversal.FORWARD_ONLY)
    assert captured(stage) == ["db-2"]
    assert kinds.index(StepKind.CAPTURE) < kinds.index(StepKind.CLEAR)
    assert (lasting.kind, lasting.member) == (StepKind.CLEAR, "db-2")
    assert "InnoDB: corrupted" in lasting.text


@pytest.mark.parametrize(
    ("request_", "why"),
    [
        ({"promote": 2}, "no server can start on the files of db-2"),
        ({"promote": 0}, "db-0 does not have the latest data"),
        ({"promote": 1, "escrow": False}, "nothing is overwritten without a capture"),
    ],
)
def test_what_force_does_not_allow(stage: Stage, request_: dict[str, Any], why: str) -> None:
    job_fails(stage, 2)

    with pytest.raises(Refused, match=why):
        stage.plan(force=True, **request_)


def test_a_damaged_member_that_stopped_last_is_not_waited_for_and_what_it_has_more_is_told(
    stage: Stage,
) -> None:
    """It has safe_to_bootstrap, so the operator runs no Job, and starts the cluster from it."""
    stage.world.kill(15, 16, 17)
    log = "[ERROR] InnoDB: Inconsistent tablespace ID"
    stage.world.stop("db-2", recovered=None, grastate=grastate(U, 17, 1), gvwstate="", restarts=2, log=log)
    stage.world.latch = "False"
    stage.world.recovery = {"bootstrap": {"pod": "db-2", "time": "2026-01-02T03:04:05Z"}}

    assert found(stage.triage(), "galera-operator-stuck").remedy == REPAIR
    assert choices(stage) == ["--promote 1 --force"]
    reason = stage.triage(deep=True).authority_reason
    assert reason.startswith("grastate.dat of db-2 says 67a44ea9:17, but no server starts on its files")
    assert reason.endswith("of the others, db-1 is the most advanced, at 67a44ea9:16")

    stage.world.servers[
        "db-2"
    ].log = "[ERROR] WSREP: failed to open gcomm backend: failed to reach primary view"
    assert "galera-operator-stuck" not in ids(stage.triage())
    stage.world.recovery = {"bootstrap": {"pod": "db-2", "time": "2026-01-02T03:01:05Z"}}
    assert (
        "db-2 has not started the cluster in 3 minutes"
        in found(stage.triage(), "galera-operator-stuck").summary
    )


@pytest.mark.parametrize("status", [127, 137])
def test_a_recovery_that_could_not_run_or_was_killed_stays_a_hard_stop(stage: Stage, status: int) -> None:
    job_fails(stage, 2)
    stage.world.servers["db-2"].recover_status = status

    with pytest.raises(Refused, match="--force does not override this"):
        stage.plan(promote=1, force=True)


def test_if_no_files_can_be_opened_any_member_can_be_chosen_and_none_is_emptied(stage: Stage) -> None:
    """As with encryption, whose keys a helper pod lacks."""
    for name in stage.world.servers:
        stage.world.stop(name, recovered=None)

    assert choices(stage) == [f"--promote {number} --force" for number in range(3)]
    stage.plan(promote=1, force=True)
    assert captured(stage) == ["db-0", "db-1", "db-2"]
    assert StepKind.CLEAR not in stage.planned.kinds()


@pytest.mark.parametrize("saved", [grastate(U, 90), grastate(ZERO), "", "rubbish"])
@pytest.mark.parametrize("view", ["", "rubbish"])
def test_a_damaged_member_without_its_last_view_is_overwritten_by_a_person(
    stage: Stage, saved: str, view: str
) -> None:
    stage.world.among("db-0", "db-1")
    log = "[ERROR] InnoDB: Header page consists of zero bytes\n[ERROR] Aborting"
    stage.world.stop("db-2", recovered=None, grastate=saved, gvwstate=view, restarts=5, log=log)

    assert choices(stage) == ["-i 2 --force"]
    stage.plan(instance=2, force=True)
    assert captured(stage) == ["db-2"]
    assert "its log says: InnoDB: Header page consists of zero bytes" in stage.approval.plans[-1].notes[0]


def test_an_illegible_member_does_not_keep_another_from_being_repaired(stage: Stage) -> None:
    stage.world.stop("db-1", restarts=5)
    stage.world.stop("db-2", recovered=None, grastate=grastate(U, 90), gvwstate="", restarts=5)
    stage.world.among("db-0")

    stage.plan(instance=1, force=True)

    assert {act.member for act in stage.planned.acts} == {"db-1"}


def test_under_the_zero_uuid_writes_end_before_the_stop_and_all_are_captured(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.uuid, server.seqno = ZERO, 7

    assert found(stage.triage(), "galera-zero-history").remedy == REPAIR
    assert choices(stage) == [f"--promote {number} --force" for number in range(3)]
    stage.plan(promote=0, force=True)
    assert stage.planned.kinds()[3] == StepKind.REJECT
    assert stage.approval.plans[-1].steps[4].reversal is Reversal.FORWARD_ONLY
    assert captured(stage) == ["db-0", "db-1", "db-2"]


def joins_the_zero_uuid(stage: Stage) -> Server:
    """db-0 and db-1 serve under the zero UUID. The server of db-2 runs, and has no socket yet."""
    stage.world.among("db-0", "db-1")
    *serving, joiner = stage.world.servers.values()
    for server in serving:
        server.uuid, server.seqno = ZERO, 7
    joiner.answers = joiner.ready = False
    return joiner


def test_a_member_that_cannot_join_the_zero_uuid_is_captured_with_the_others(stage: Stage) -> None:
    joins_the_zero_uuid(stage)

    assert choices(stage) == ["--promote 0 --force", "--promote 1 --force"]
    stage.plan(promote=1, force=True)
    assert captured(stage) == ["db-0", "db-1", "db-2"]


def test_there_is_no_choice_under_the_zero_uuid_while_a_silent_member_may_serve(stage: Stage) -> None:
    joins_the_zero_uuid(stage).ready = True

    with pytest.raises(Refused, match="--force does not override this"):
        stage.plan(promote=1, force=True)


@pytest.mark.parametrize("uuid", [U, OTHER])
def test_in_a_split_either_side_can_be_kept_and_triage_prefers_none(stage: Stage, uuid: str) -> None:
    stage.world.among("db-0", "db-1")
    stage.world.among("db-2")
    stage.world.servers["db-2"].uuid = uuid

    assert {one.remedy for one in stage.triage().diagnoses} == {REPAIR}
    assert choices(stage) == ["-i 2 --force", "--promote 2 --force"]
    stage.plan(promote=2, force=True)
    assert captured(stage) == ["db-0", "db-1", "db-2"]


@pytest.mark.parametrize(
    ("log", "line"),
    [
        (
            (
                "0 [ERROR] old\nSynchronized with group\n0 [ERROR] Plugin 'InnoDB' registration failed\n"
                "0 [ERROR] InnoDB: Unable to read './shop/item.ibd'\n0 [ERROR] Aborting"
            ),
            "InnoDB: Unable to read './shop/item.ibd'",
        ),
        (
            "2 [ERROR] Slave SQL: Could not execute Write_rows_v1 event; Duplicate entry 'ann@example.org'",
            "Slave SQL: Could not execute Write_rows_v1 event; Duplicate ...",
        ),
        (
            "0 [ERROR] mariadbd: unknown variable 'wsrep_sst_auht=root:sesame'",
            "mariadbd: unknown variable ...",
        ),
        ("WSREP_SST: [ERROR] failed: mariadb-backup --password=sesame", "failed: mariadb-backup ..."),
        ("0 [ERROR] WSREP: apply failed. Query: INSERT INTO t VALUES (4111)", "WSREP: apply failed. ..."),
        ("0 [ERROR] InnoDB: bad page len 8; hex 73656372; asc secr;", "InnoDB: bad page len 8; ..."),
        ("0 [Note] ready for connections", ""),
    ],
)
def test_the_decisive_line_of_a_log_has_no_row_and_no_secret(log: str, line: str) -> None:
    assert decisive_line(log) == line
