"""A repair beside the operator's own recovery never makes the outage longer without a reason. In memory."""

from __future__ import annotations

import contextlib
from typing import Any

import pytest

from hasteward import PODS, Authority, Depth, Refused, RepairRequest, Warned, testing
from hasteward_commands.repair.wording import repair_sentences
from hasteward_galera.facts import shell
from hasteward_testing.conformance.heal import HealConformance

from tests.engines.galera.heal.test_fence import at
from tests.engines.galera.support import galera_heal, galera_start
from tests.engines.galera.support.galera_heal import SHOP, WithADump
from tests.engines.galera.support.galera_kit import OTHER, Stage, U, grastate, ids, node
from tests.engines.galera.support.galera_recovery import (
    JOB,
    JOB_POD,
    MARIADB,
    Recovering,
    all_pods_deleted,
    job_keeps_failing,
    world_of,
)


class _Addressed(HealConformance):
    engine = WithADump()


ENGINE = _Addressed().addressed()
REPAIR = "hasteward repair -e galera -c db -n db"
RESTART = "kubectl delete pod -A -l app.kubernetes.io/name=mariadb-operator"
PROMOTE = RepairRequest(promote=1, force=True)
ALL_ROWS = dict.fromkeys(("db-0", "db-1", "db-2"), SHOP | {"pot"})


def volume_reads(truth: galera_start.Dead) -> int:
    return sum(shell.RECOVER in argv for argv in truth.argvs)


def advised_commands(world: testing.World) -> list[str]:
    warnings = [event for event in world.reporter.events if isinstance(event, Warned)]
    return [event.text.partition("run: ")[2] for event in warnings if event.code == "heal.operator_busy"]


def has_announced(world: testing.World, words: str) -> bool:
    return any(words in getattr(event, "text", "") for event in world.reporter.events[-3:])


def without_logs() -> Recovering:
    truth = all_pods_deleted()
    truth.starts_in = -1
    for server in truth.servers.values():
        server.running_log = ""
    return truth


def before_the_recovery() -> Recovering:
    """The operator has noticed that no pod is ready, and waits 30 s before it begins."""
    truth = all_pods_deleted()
    truth.latch, truth.recovery, truth.conditions = "True", {}, {"Ready": ("False", "StatefulSetNotReady")}
    truth.pass_left = 0
    return truth


def test_a_recovery_that_has_not_begun_is_not_waited_for() -> None:
    truth = before_the_recovery()
    assert not Stage(truth).triage().recovering
    world = world_of(truth)

    result = world.repair(ENGINE, RepairRequest())

    assert world.approval.plans[0].steps[0].text == "suspend the MariaDB"
    assert (result.well, truth.rows, truth.sources) == (True, ALL_ROWS, {"db-0": "IST", "db-2": "IST"})


def test_a_replacement_pod_that_comes_late_costs_no_second_read(monkeypatch: pytest.MonkeyPatch) -> None:
    truth = before_the_recovery()
    world = world_of(truth)
    create_pod, attempts = truth._create_pod, []

    def create_late(name: str) -> None:
        if name == "db-2" and (PODS.title, "db", name) not in truth.api.objects:
            attempts.append(name)
            if len(attempts) < 3:
                return
        create_pod(name)

    monkeypatch.setattr(truth, "_create_pod", create_late)

    assert world.repair(ENGINE, RepairRequest()).well
    assert volume_reads(truth) == 3


def test_a_correct_recovery_is_only_watched() -> None:
    truth = all_pods_deleted()
    world = world_of(truth)

    result = world.repair(ENGINE, RepairRequest())

    assert (result.well, result.treated, truth.api.writes) == (True, (), [])
    assert repair_sentences(result) == ("Recovered by the database's operator; this run only watched",)
    assert truth.rows == ALL_ROWS


def test_the_watch_goes_on_when_the_operator_has_replaced_the_pods_with_their_logs() -> None:
    truth = all_pods_deleted()
    world = world_of(truth)
    world.on_call = lambda _call: truth.api.logs.clear() if has_announced(world, "watching") else None

    assert world.repair(ENGINE, RepairRequest()).well
    assert (truth.api.logs, truth.api.writes) == ({}, [])


def test_a_watched_recovery_that_gets_stuck_is_taken_over() -> None:
    truth = all_pods_deleted()
    truth.starts_in = -1
    world = world_of(truth)

    result = world.repair(ENGINE, RepairRequest())

    assert world.approval.plans[0].steps[0].text == "watch the operator's recovery"
    assert [target.member for target in result.treated] == ["db-1"]
    assert (result.well, truth.rows, truth.timed_out) == (True, ALL_ROWS, False)


def test_a_bootstrapped_member_that_cannot_rejoin_the_others_is_not_left_to_the_next_pass() -> None:
    truth, world = galera_heal.make("refuses to bootstrap")
    status = truth.api.objects[MARIADB]["status"]
    status["galeraRecovery"] = all_pods_deleted(flagged="db-2").recovery
    next(row for row in status["conditions"] if row["type"] == "GaleraReady")["status"] = "False"

    first = world.triage(ENGINE).diagnoses[0]
    result = world.repair(ENGINE, RepairRequest())

    assert (first.id, first.remedy) == ("galera-operator-stuck", REPAIR)
    assert [(target.member, target.remediation) for target in result.treated] == [("db-2", "restart")]
    assert result.well


def test_without_evidence_the_fence_comes_first_and_an_agreed_choice_starts_at_once() -> None:
    truth = without_logs()
    world = world_of(truth)

    result = world.repair(ENGINE, RepairRequest())

    assert world.approval.plans[0].steps[0].text == "suspend the MariaDB"
    assert (result.well, truth.rows, truth.timed_out) == (True, ALL_ROWS, False)
    assert (volume_reads(truth), advised_commands(world)) == (3, [])


def test_a_joiner_that_the_agreeing_recovery_has_deleted_is_waited_for(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    truth = without_logs()
    world = world_of(truth)
    join = truth._join

    def delete_joiner() -> None:
        monkeypatch.setattr(truth, "_join", lambda _name: None)
        world.clock.after(120, lambda: monkeypatch.setattr(truth, "_join", join))
        truth.api.remove(PODS, "db", "db-2")
        truth.tick()

    at(world, "remove the copies of the files", delete_joiner)

    result = world.repair(ENGINE, RepairRequest())

    assert (result.well, truth.main, world.reporter.warnings()) == (True, set(ALL_ROWS), [])
    assert truth.residue() == dict.fromkeys(ALL_ROWS, ([], []))


def test_a_pass_that_has_chosen_wrongly_is_waited_for_with_the_command_that_ends_it() -> None:
    truth = all_pods_deleted(flagged="db-0")
    truth.pass_left, truth.starts_in = 90, -1
    world = world_of(truth)

    assert world.repair(ENGINE, RepairRequest()).well
    assert (truth.rows, truth.timed_out, advised_commands(world)) == (ALL_ROWS, True, [RESTART])


def test_a_pass_that_changes_its_choice_is_waited_for_after_all() -> None:
    truth = without_logs()
    truth.pass_left = 90
    world = world_of(truth)

    def choose_db_0(_call: str) -> None:
        if has_announced(world, "remove bootstrap flags"):
            truth.api.objects[MARIADB]["status"]["galeraRecovery"]["bootstrap"]["pod"] = "db-0"

    world.on_call = choose_db_0

    assert world.repair(ENGINE, RepairRequest()).well
    assert (truth.rows, truth.timed_out) == (ALL_ROWS, True)


def test_a_split_is_not_left_to_the_operator_although_the_flag_is_on_the_highest_seqno() -> None:
    truth = all_pods_deleted()
    truth.starts_in = -1
    truth.among("db-0", "db-2")
    world = world_of(truth)

    with pytest.raises(Refused, match=r"diverged.* stays suspended") as caught:
        world.repair(ENGINE, RepairRequest())

    assert not any(map(truth.has_pod, truth.servers))
    assert volume_reads(truth) == 3
    # db-0 is at 350 on the branch on which db-2 has reached 351.
    assert [f"--promote {number}" in caught.value.hint for number in range(3)] == [False, True, True]


def test_diverged_members_are_fenced_while_a_person_chooses() -> None:
    truth, world = galera_start.make("two histories")

    with pytest.raises(Refused, match=r"diverged.* stays suspended"):
        world.repair(ENGINE, RepairRequest())

    assert not any(map(truth.has_pod, truth.servers))


def test_a_flag_that_was_set_after_the_servers_started_is_seen() -> None:
    truth = before_the_recovery()
    truth.servers["db-2"].obstacle = "too large"
    assert Stage(truth).triage().recovering

    truth.servers["db-0"].grastate = grastate(safe=1)
    report = Stage(truth).triage()

    assert report.recovering == ""
    assert (report.diagnoses[0].id, report.diagnoses[0].remedy) == ("galera-operator-unsafe", REPAIR)


def test_a_member_under_its_new_uuid_is_no_split_brain_and_not_nearly_empty() -> None:
    stage = Stage()
    stage.world.latch, stage.world.recovery = "False", all_pods_deleted().recovery
    for name in ("db-0", "db-2"):
        stage.world.stop(name, gvwstate="", recovered=(U, 559))
    first = stage.world.servers["db-1"]
    first.uuid, first.seqno, first.start, first.view, first.view_names = OTHER, 1, 2, (node(1, 2),), ("db-1",)

    report = stage.triage(deep=True)

    assert (report.authority, report.newest) == (Authority.PROVABLE, ("db-1",))
    assert not {"galera-other-history", "galera-operator-unsafe"} & set(ids(report))
    assert "has all its data of 67a44ea9, continued as 99999999:1" in report.assessments[1].evidence
    assert not any("--force" in finding.remedy for finding in report.diagnoses)


def test_a_choice_says_that_the_member_under_a_new_uuid_has_its_old_data() -> None:
    stage = Stage()
    stage.world.latch, stage.world.recovery = "False", all_pods_deleted().recovery
    stage.world.kill(57, 57, 57)
    stage.world.stop("db-1", uuid=OTHER, recovered=(OTHER, 1))

    with pytest.raises(Refused) as caught:
        stage.plan()

    assert "db-1, all its data of 67a44ea9, continued as 99999999:1" in caught.value.hint


def test_a_failing_job_does_not_hold_up_the_start() -> None:
    truth, world = job_keeps_failing()

    assert world.repair(ENGINE, PROMOTE).well
    assert (JOB in truth.api.objects, truth.timed_out) == (False, False)
    assert advised_commands(world) == [RESTART]
    assert any(b"jug" in content for content in world.repository.files.values())


@pytest.mark.parametrize(("primary", "advised"), [("db-0", False), ("db-1", False), ("db-2", True)])
def test_without_the_right_to_move_clients_the_run_prints_the_command(primary: str, advised: bool) -> None:
    truth, world = job_keeps_failing()
    truth.api.objects[MARIADB]["status"]["currentPrimary"] = primary
    truth.api.denied, truth.servers[primary].unprobed = {("patch", "services")}, True
    world.clock.after(90, lambda: setattr(truth.servers[primary], "unprobed", False))

    world.repair(ENGINE, PROMOTE)

    assert ("heal.primary_joins" in world.reporter.warnings()) is advised


def test_without_the_right_to_delete_the_job_the_run_waits_and_prints_the_command() -> None:
    truth, world = job_keeps_failing()
    truth.pass_left, truth.api.denied = 90, {("delete", "jobs")}

    assert world.repair(ENGINE, PROMOTE).well
    assert truth.timed_out
    assert advised_commands(world) == [f"{RESTART} && kubectl delete job {JOB[2]} -n db --ignore-not-found"]


def test_the_volumes_are_read_only_after_jobs_that_do_not_fail() -> None:
    truth, world = job_keeps_failing()
    truth.pass_left, truth.servers["db-2"].recovered = 12, (U, 100)
    for container in truth.api.objects[JOB_POD]["status"]["containerStatuses"]:
        container["restartCount"] = 0

    assert world.repair(ENGINE, RepairRequest()).well
    assert volume_reads(truth) == 3


def test_all_helper_pods_run_before_the_first_volume_is_read() -> None:
    truth, world = galera_start.make("killed")

    world.triage(ENGINE, Depth.DEEP)

    assert [write.split()[0] for write in truth.api.writes] == ["create"] * 3 + ["delete"] * 3


def test_a_volume_is_read_again_if_its_member_has_got_another_pod() -> None:
    truth = without_logs()
    world = world_of(truth)

    def replace_pod(_call: str) -> None:
        if has_announced(world, "wait until the operator is idle"):
            world.on_call = lambda _call: None
            truth.servers["db-0"].recovered = (U, 999)
            truth.api.remove(PODS, "db", "db-0")
            truth.tick()

    world.on_call = replace_pod
    with pytest.raises(Refused, match="is not started from db-1"):
        world.repair(ENGINE, RepairRequest())

    assert volume_reads(truth) == 4


def test_only_servers_that_are_known_to_wait_lose_their_grace_period(monkeypatch: pytest.MonkeyPatch) -> None:
    truth = all_pods_deleted()
    truth.starts_in, truth.servers["db-2"].running_log = -1, ""
    world, graces = world_of(truth), {}
    delete = truth.api.delete

    def record(resource: Any, namespace: str, name: str, *, grace: int | None = None) -> None:
        graces.setdefault(name, grace)
        delete(resource, namespace, name, grace=grace)

    monkeypatch.setattr(truth.api, "delete", record)
    world.repair(ENGINE, RepairRequest())

    assert [graces[name] for name in truth.servers] == [1, 1, None]


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("job_fails", [False, True])
def test_a_start_beside_a_pass_is_killed_before_each_write_and_finished(job_fails: bool) -> None:
    def killed_at(writes: int) -> bool:
        truth = without_logs()
        truth, world = job_keeps_failing() if job_fails else (truth, world_of(truth))
        truth.pass_left, request = 120, PROMOTE if job_fails else RepairRequest()

        def die(_call: str) -> None:
            if len(truth.api.writes) >= writes:
                raise testing.Killed

        world.on_call = die
        with contextlib.suppress(testing.Killed):
            world.repair(ENGINE, request)
            return False
        world.next_run()
        assert world.repair(ENGINE, request).well, writes
        assert (truth.rows, world.unfinished) == (ALL_ROWS, False), writes
        assert not job_fails or any(b"jug" in content for content in world.repository.files.values()), writes
        return True

    writes = 1
    while killed_at(writes):
        writes += 1

    assert writes > 40
