"""The primary dies while a repair has paused reconciliation; in memory."""

from __future__ import annotations

from collections.abc import Callable

import pytest

from hasteward import Held, RepairRequest, RunFailed, Severity
from hasteward.ports.kubernetes import PodRef
from hasteward_cnpg.resources import FENCED_INSTANCES, RECONCILIATION
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.cnpg.heal.test_worst_moment import ENGINE, REWIND, UNTOUCHED, killed
from tests.engines.cnpg.support.busy_kit import Busy
from tests.engines.cnpg.support.heal_kit import DIVERGED, PAST_THE_FORK_WITH_COMMITS, STUCK

FENCED = {FENCED_INSTANCES: '["pg-3", "pg-9"]'}
BROKEN = Result(b"error: server closed the connection unexpectedly\n", exit_status=1)
#: what arrives from a tool that waits for a frozen primary; only the watch can end it
HEARTBEATS = Result(bytes(1024))


def once(busy: Busy, script: str, accident: Callable[[], object], answer: Result | None = None) -> None:
    """Let an accident happen when the script first runs. It then gives `answer`, or else does its work."""
    run = getattr(busy.truth, f"_{script}")

    def struck(api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        setattr(busy.truth, f"_{script}", run)
        accident()
        return answer or run(api, pod, words)

    setattr(busy.truth, f"_{script}", struck)


def crash(busy: Busy, *names: str) -> None:
    busy.truth.crashing.update(names)
    busy.truth.tick(busy.api)


def freeze(busy: Busy) -> None:
    busy.truth.hanging.add("pg-1")
    busy.truth.tick(busy.api)


DEATHS: dict[str, tuple[Callable[[Busy], object], Result]] = {
    "deleted": (lambda busy: busy.evict("pg-1"), BROKEN),
    "crashes": (lambda busy: crash(busy, "pg-1"), BROKEN),
    # its pod is still ready
    "just killed": (lambda busy: busy.truth.crashing.add("pg-1"), BROKEN),
    "frozen": (freeze, HEARTBEATS),
}


@pytest.mark.parametrize("death", DEATHS)
@pytest.mark.parametrize(("state", "script"), [("stuck, no room", "clone"), ("stray", "rewind")])
def test_past_the_point_of_no_return_the_repair_goes_on_with_the_new_primary(
    state: str, script: str, death: str
) -> None:
    busy = Busy(state)
    die, answer = DEATHS[death]
    once(busy, script, lambda: die(busy), answer)

    result = busy.world.repair(ENGINE, RepairRequest())

    assert [target.member for target in result.treated] == ["pg-3"]
    assert busy.truth.named() == "pg-2"
    assert "heal.primary_lost" in busy.world.reporter.warnings()
    assert busy.truth.annotations(busy.api) == UNTOUCHED


@pytest.mark.parametrize("death", DEATHS)
def test_before_the_point_of_no_return_the_repair_is_undone_after_the_failover(death: str) -> None:
    busy = Busy("stuck")
    die, answer = DEATHS[death]
    once(busy, "clone", lambda: die(busy), answer)

    with pytest.raises(RunFailed, match="the primary was lost during the repair") as caught:
        busy.world.repair(ENGINE, RepairRequest())

    assert caught.value.hint == "hasteward repair -e cnpg -c pg -n db"
    assert (busy.truth.named(), busy.truth.volumes["pg-3"]) == ("pg-2", {"pgdata": STUCK})
    assert (busy.truth.annotations(busy.api), busy.world.unfinished) == (UNTOUCHED, False)


@pytest.fixture
def without_primary() -> Busy:
    """The repair has deleted the data of pg-3, and then both other members have crashed."""
    busy = Busy("stuck, no room")
    once(busy, "clone", lambda: crash(busy, "pg-1", "pg-2"), BROKEN)
    with pytest.raises(RunFailed, match="no primary has returned in 600 s") as caught:
        busy.world.repair(ENGINE, RepairRequest())
    busy.world.next_run()
    assert caught.value.hint == "hasteward repair -e cnpg -c pg -n db"
    assert (busy.truth.annotations(busy.api), busy.world.unfinished) == (FENCED, True)
    return busy


def test_the_next_repair_finishes_after_a_late_failover(without_primary: Busy) -> None:
    busy = without_primary
    busy.truth.crashing.discard("pg-2")

    result = busy.world.repair(ENGINE, RepairRequest())

    assert [target.member for target in result.finished] == ["pg-3"]
    assert (busy.truth.named(), busy.truth.annotations(busy.api)) == ("pg-2", UNTOUCHED)


def test_a_second_run_without_a_primary_gives_the_repair_up_and_keeps_the_fence(
    without_primary: Busy,
) -> None:
    busy = without_primary

    with pytest.raises(Held, match="pg-3 stays fenced") as caught:
        busy.world.repair(ENGINE, RepairRequest())

    assert caught.value.hint.splitlines()[0] == "kubectl describe pod pg-1 -n db"
    assert busy.truth.annotations(busy.api) == FENCED
    busy.world.next_run()
    busy.truth.crashing.clear()
    busy.truth.tick(busy.api)
    assert busy.world.repair(ENGINE, RepairRequest()).well


def test_a_stale_member_stays_fenced_while_it_could_win_the_failover() -> None:
    busy = killed("stuck", RepairRequest(), before="delete pods")
    crash(busy, "pg-1", "pg-2")

    with pytest.raises(Held, match="pg-3 stays fenced: the primary pg-1 is down"):
        busy.world.undo(ENGINE)

    assert (busy.truth.named(), busy.truth.annotations(busy.api)) == ("pg-1", FENCED)


def test_the_only_pod_does_not_keep_the_primary_from_returning() -> None:
    busy = killed("stuck", RepairRequest(), before="delete pods")
    busy.evict("pg-1")
    busy.evict("pg-2")

    busy.world.undo(ENGINE)

    assert (busy.truth.named(), busy.truth.annotations(busy.api)) == ("pg-1", UNTOUCHED)


@pytest.mark.parametrize("error", [None, KeyboardInterrupt])
def test_any_other_failure_of_a_clone_leaves_failover_on(error: type[BaseException] | None) -> None:
    def accident() -> None:
        if error:
            raise error

    busy = Busy("stuck, no room")
    once(busy, "clone", accident, BROKEN)

    with pytest.raises(error or RunFailed):
        busy.world.repair(ENGINE, RepairRequest())

    assert busy.truth.annotations(busy.api) == FENCED
    busy.world.next_run()
    assert busy.world.repair(ENGINE, RepairRequest()).well


def test_heartbeats_do_not_hide_a_tool_that_hangs() -> None:
    busy = Busy("stuck")
    parse = HEARTBEATS.stdout * 1024  # so much that no real output arrives with the first piece
    once(busy, "clone", lambda: busy.world.clock.sleep(301), Result(parse))

    with pytest.raises(RunFailed, match="pg_basebackup has printed nothing for 301 s"):
        busy.world.repair(ENGINE, RepairRequest())


def test_the_capture_of_a_former_primary_is_completed_before_the_failover() -> None:
    busy = Busy("diverged")
    once(busy, "state", lambda: busy.evict("pg-1"))

    with pytest.raises(RunFailed, match="the primary was lost during the repair"):
        busy.world.repair(ENGINE, REWIND)

    warnings = [code for code in busy.world.reporter.warnings() if code.startswith("heal.")]
    assert warnings == ["heal.failover_off", "heal.primary_lost"]
    assert (busy.truth.named(), busy.truth.saved()) == ("pg-2", DIVERGED.commits)
    assert RECONCILIATION not in busy.truth.annotations(busy.api)


def test_the_capture_of_a_standby_gives_way_to_the_failover() -> None:
    busy = Busy("stuck")
    busy.truth.volumes["pg-3"]["pgdata"] = PAST_THE_FORK_WITH_COMMITS
    once(busy, "state", lambda: busy.evict("pg-1"))

    with pytest.raises(RunFailed, match="the primary pg-1 is down"):
        busy.world.repair(ENGINE, REWIND)

    assert (busy.truth.named(), busy.truth.saved()) == ("pg-2", frozenset())
    assert busy.truth.volumes["pg-3"] == {"pgdata": PAST_THE_FORK_WITH_COMMITS}


def test_where_the_pause_protects_commits_undo_and_triage_say_that_failover_is_off() -> None:
    busy = killed("diverged", REWIND, before="create pods")
    busy.evict("pg-1")

    with pytest.raises(Held, match=r"no failover although the primary pg-1 is down .*would rewind pg-3"):
        busy.world.undo(ENGINE)

    busy.world.next_run()
    (finding,) = [
        found for found in busy.world.triage(ENGINE).diagnoses if found.id == "cnpg-reconciliation-off"
    ]
    assert (finding.severity, finding.summary) == (
        Severity.CRITICAL,
        "the primary pg-1 is down, and there is no failover while reconciliation is paused",
    )


def test_a_promoted_member_whose_pod_is_deleted_as_it_starts_gets_a_new_one() -> None:
    busy = Busy("ahead")
    answer = busy.truth._server

    def deleted_once(api: FakeKubernetes, name: str) -> Result:
        if name != busy.truth.named() or name != "pg-3":
            return answer(api, name)
        busy.truth._server = answer
        busy.evict("pg-3")
        return BROKEN

    busy.truth._server = deleted_once

    assert busy.world.repair(ENGINE, RepairRequest(promote=3)).well


def test_a_promoted_member_that_dies_while_the_others_are_rewound_returns() -> None:
    busy = Busy("ahead")
    once(busy, "rewind", lambda: busy.evict("pg-3"), BROKEN)

    assert busy.world.repair(ENGINE, RepairRequest(promote=3)).well

    assert (busy.truth.named(), busy.truth.annotations(busy.api)) == ("pg-3", UNTOUCHED)


def test_a_failed_promotion_says_that_failover_is_off() -> None:
    busy = Busy("ahead")
    once(busy, "rewind", lambda: None, BROKEN)

    with pytest.raises(RunFailed):
        busy.world.repair(ENGINE, RepairRequest(promote=3))

    assert "heal.failover_off" in busy.world.reporter.warnings()
