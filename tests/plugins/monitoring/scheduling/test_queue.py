"""Which tasks start first, which may run at the same time, and which are retried."""

from __future__ import annotations

from collections import Counter
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode
from hasteward_monitoring.scheduling.queue import MAX_WAIT, Queue
from hasteward_monitoring.scheduling.tasks import Outcome, Series, Task, TaskKind

NOW = datetime(2026, 3, 1, 2, tzinfo=UTC)
MINUTE = timedelta(minutes=1)
PG, DB, KV = (ClusterRef("cnpg", "shop", name) for name in ("pg", "db", "kv"))


def task(
    kind: TaskKind, cluster: ClusterRef | None = PG, repository: str = "local", due: int = 0, target: str = ""
) -> Task:
    return Task(kind, NOW + due * MINUTE, cluster, repository, target)


def check(repository: str = "local", due: int = 0) -> Task:
    return task(TaskKind.CHECK, None, repository, due)


def ended(now: datetime = NOW, status: ExitCode | None = ExitCode.OK) -> Outcome:
    return Outcome(status, now, now)


def queue(*tasks: Task, limit: int = 10) -> Queue:
    made = Queue(limit)
    for one in tasks:
        made.put(one)
    return made


def test_the_most_urgent_kind_starts_first() -> None:
    kinds = [kind for kind in TaskKind if kind is not TaskKind.LOGS]
    tasks = [Task(kind, NOW, ClusterRef("cnpg", "shop", f"pg-{kind}"), "local") for kind in kinds]
    waiting = queue(*reversed(tasks[:-1]), limit=1)

    started = []
    while found := waiting.start(NOW):
        started += found
        waiting.ended(found[0], ended())
        if found[0].kind is TaskKind.PRUNE:  # earlier, it would have run beside a restore test
            waiting.put(tasks[-1])

    assert [task.kind for task in started] == kinds
    assert (list(waiting.waiting), list(waiting.running)) == ([], [])


def test_a_restore_test_holds_up_no_backup_by_its_place_or_through_a_waiting_prune() -> None:
    test, other_test, prune = task(TaskKind.VERIFY), task(TaskKind.VERIFY, DB), task(TaskKind.PRUNE, None)
    waiting = queue(test, other_test, prune, limit=1)
    assert waiting.start(NOW) == [test]
    later = NOW + 2 * MAX_WAIT
    first, second = task(TaskKind.BACKUP, due=120), task(TaskKind.BACKUP, DB, due=120)
    waiting.put(first)
    waiting.put(second)

    assert (waiting.start(later), waiting.start(later)) == ([first], [])
    waiting.ended(first, ended())
    assert waiting.start(later) == [second]


def test_a_restore_test_waits_for_the_end_of_the_last_one_of_its_schedule() -> None:
    last, following = task(TaskKind.VERIFY), task(TaskKind.VERIFY, due=1)
    waiting = queue(last)
    waiting.start(NOW)
    waiting.put(following)

    assert waiting.start(NOW) == []
    waiting.ended(last, ended())
    assert waiting.start(NOW) == [following]


def test_of_a_kind_the_one_that_has_been_due_for_longest_starts_first() -> None:
    late, early, middle = (task(TaskKind.BACKUP, who, due=due) for who, due in ((PG, 3), (DB, 1), (KV, 2)))

    assert queue(late, early, middle, limit=2).start(NOW) == [early, middle]


def test_the_number_of_running_tasks_is_limited() -> None:
    waiting = queue(*(task(TaskKind.BACKUP, who) for who in (PG, DB, KV)), limit=2)

    first = waiting.start(NOW)
    assert (len(first), waiting.start(NOW), len(waiting.running), len(waiting.waiting)) == (2, [], 2, 1)
    waiting.ended(first[0], ended())
    assert len(waiting.start(NOW)) == 1
    waiting.limit = 0
    assert waiting.start(NOW) == []


def test_a_cluster_has_one_task_at_a_time() -> None:
    backup, native, other = (
        task(TaskKind.BACKUP),
        task(TaskKind.NATIVE, repository=""),
        task(TaskKind.NATIVE, DB),
    )
    waiting = queue(native, backup, other)

    assert waiting.start(NOW) == [backup, other]
    waiting.ended(backup, ended())
    assert waiting.start(NOW) == [native]


def test_a_repair_does_not_wait_for_a_long_verify_or_copy() -> None:
    verify, copy, repair = task(TaskKind.VERIFY), task(TaskKind.COPY, target="nas"), task(TaskKind.REPAIR)
    waiting = queue(verify, copy)
    assert waiting.start(NOW) == [copy, verify]
    waiting.put(repair)

    assert waiting.start(NOW) == [repair]


@pytest.mark.parametrize("alone", [TaskKind.PRUNE, TaskKind.CHECK])
def test_a_prune_or_check_uses_its_repository_exclusively(alone: TaskKind) -> None:
    upkeep = task(alone, None)
    copy, elsewhere = task(TaskKind.COPY, PG, "nas", target="local"), task(TaskKind.BACKUP, DB, "nas")
    native = task(TaskKind.NATIVE, KV, "")
    waiting = queue(upkeep, copy, elsewhere, native)

    assert waiting.start(NOW) == [elsewhere, native, copy]
    waiting.ended(copy, ended())
    assert waiting.start(NOW) == [upkeep]
    backup = task(TaskKind.BACKUP)
    waiting.put(backup)
    assert waiting.start(NOW) == []
    waiting.ended(upkeep, ended())
    assert waiting.start(NOW) == [backup]


def test_no_later_task_uses_what_an_earlier_one_waits_for() -> None:
    """Otherwise the prune might starve."""
    running, prune, behind = task(TaskKind.VERIFY), task(TaskKind.PRUNE, None), check()
    waiting = queue(running)
    waiting.start(NOW)
    waiting.put(prune)
    waiting.put(behind)

    assert waiting.start(NOW) == []
    waiting.ended(running, ended())
    assert waiting.start(NOW) == [prune]


def test_a_check_starts_at_last_although_backups_have_priority() -> None:
    """Every minute a backup starts that takes two minutes, so there is always one."""
    waiting, started = queue(check()), dict[Task, datetime]()
    names, now = (PG, DB, KV), NOW
    while check() not in started:
        waiting.put(task(TaskKind.BACKUP, names[(now - NOW) // MINUTE % 3], due=(now - NOW) // MINUTE))
        for one in [one for one in waiting.running if started[one] + 2 * MINUTE <= now]:
            waiting.ended(one, ended(now))
        started |= dict.fromkeys(waiting.start(now), now)
        now += MINUTE

    assert MAX_WAIT < started[check()] - NOW <= MAX_WAIT + 3 * MINUTE


def test_repairs_start_before_tasks_that_have_waited_long() -> None:
    old, repair = check(due=-600), task(TaskKind.REPAIR)

    assert queue(old, repair, limit=1).start(NOW) == [repair]


def test_a_later_task_of_a_series_replaces_the_waiting_one_and_takes_its_position() -> None:
    old, other, new = task(TaskKind.BACKUP), task(TaskKind.BACKUP, DB, due=1), task(TaskKind.BACKUP, due=60)
    waiting = queue(old, other, new, limit=1)

    assert waiting.start(NOW + 60 * MINUTE) == [new]
    waiting.put(new)
    assert list(waiting.waiting) == [other]


def test_tasks_that_another_process_has_started_count_as_running() -> None:
    backup, later = task(TaskKind.BACKUP), task(TaskKind.BACKUP, due=60)
    waiting = queue(backup)

    waiting.add_running(backup)
    assert (waiting.start(NOW), list(waiting.running)) == ([], [backup])
    waiting.put(later)
    waiting.add_running(backup)
    waiting.ended(backup, ended())
    assert waiting.start(NOW) == [later]


def test_a_failed_backup_is_retried_after_growing_delays() -> None:
    waiting, now, started = queue(task(TaskKind.BACKUP)), NOW, []
    for _ in range(5):
        while not (found := waiting.start(now)):
            now += MINUTE
        started.append((now - NOW) // MINUTE)
        assert found[0].due == now
        waiting.ended(found[0], ended(now, ExitCode.FAILED if len(started) < 5 else ExitCode.OK))

    assert started == [0, 10, 30, 70, 150]
    assert list(waiting.waiting) == []
    waiting.put(task(TaskKind.BACKUP, due=9999))
    assert len(waiting.start(now)) == 1


@pytest.mark.parametrize(
    ("kind", "status", "again"),
    [
        (TaskKind.COPY, ExitCode.PARTIAL, 1),
        (TaskKind.NATIVE, ExitCode.REFUSED, 1),
        (TaskKind.VERIFY, ExitCode.UNPROVEN, 0),
        (TaskKind.CHECK, ExitCode.FAILED, 0),
        (TaskKind.VERIFY, None, 1),
        (TaskKind.PRUNE, ExitCode.REPOSITORY_LOCKED, 1),
        (TaskKind.CHECK, ExitCode.DEPENDENCY, 1),
        (TaskKind.REPAIR, ExitCode.DEPENDENCY, 0),
    ],
)
def test_other_tasks_are_only_retried_if_the_error_may_be_temporary(
    kind: TaskKind, status: ExitCode | None, again: int
) -> None:
    failed = task(kind)
    waiting = queue(failed)
    waiting.start(NOW)

    waiting.ended(failed, ended(NOW, status))

    assert len(waiting.waiting) == again
    assert [one.due for one in waiting.start(NOW + 10 * MINUTE)] == [NOW + 10 * MINUTE] * again


def test_after_a_restart_only_the_last_outcome_of_a_series_counts() -> None:
    """`ended` is called again for all known tasks, the oldest first."""
    failed, again, later = (task(TaskKind.BACKUP, due=due) for due in (0, 10, 9999))
    waiting = queue()

    waiting.ended(failed, ended(NOW, ExitCode.FAILED))
    waiting.ended(again, ended(NOW + 12 * MINUTE))
    assert (waiting.start(NOW + 99 * MINUTE), list(waiting.waiting)) == ([], [])
    waiting.put(later)
    assert waiting.start(NOW + 9999 * MINUTE) == [later]


def test_a_success_ends_the_delay_of_a_waiting_task() -> None:
    """Another process may have made the backup."""
    failed, later = task(TaskKind.BACKUP), task(TaskKind.BACKUP, due=30)
    waiting = queue()
    waiting.ended(failed, ended(NOW, ExitCode.FAILED))
    waiting.put(later)

    waiting.ended(task(TaskKind.BACKUP, due=1), ended(NOW + MINUTE))

    assert waiting.start(NOW + 2 * MINUTE) == [later]


def test_backups_start_soon_after_their_repository_was_created() -> None:
    backup, other, stats = task(TaskKind.BACKUP), task(TaskKind.BACKUP, DB), task(TaskKind.STATS, None)
    waiting, now = queue(backup, other, stats), NOW
    waiting.start(now)
    missing = Outcome(ExitCode.NO_REPOSITORY, now, now, "repository.missing")
    waiting.ended(backup, missing)
    waiting.ended(other, Outcome(ExitCode.FAILED, now, now, "database.broken"))
    waiting.ended(stats, missing)
    now += MINUTE

    (again,) = waiting.start(now)
    waiting.ended(again, ended(now))

    (retried,) = waiting.start(now)
    assert (again.series, retried.series) == (stats.series, backup.series)
    assert retried.name != backup.name
    assert [one.series for one in waiting.start(NOW + 10 * MINUTE)] == [other.series]


def test_a_missing_repository_is_looked_for_every_ten_minutes() -> None:
    waiting, now, started = queue(task(TaskKind.STATS, None)), NOW, []
    while now < NOW + 40 * MINUTE:
        for one in waiting.start(now):
            started.append((now - NOW) // MINUTE)
            waiting.ended(one, ended(now, ExitCode.NO_REPOSITORY))
        now += MINUTE

    assert started == [0, 1, 3, 7, 15, 25, 35]


def test_a_task_that_becomes_due_during_the_delay_waits_for_its_end() -> None:
    failed, next_one = task(TaskKind.VERIFY), task(TaskKind.VERIFY, due=5)
    for early in (True, False):
        waiting = queue(failed)
        waiting.start(NOW)
        if early:
            waiting.put(next_one)
        waiting.ended(failed, ended(NOW, ExitCode.FAILED))
        waiting.put(next_one)

        assert waiting.start(NOW + 9 * MINUTE) == []
        assert waiting.start(NOW + 10 * MINUTE) == [next_one]


def test_repairs_are_not_delayed_because_auto_repair_does_that() -> None:
    failed, again = task(TaskKind.REPAIR), task(TaskKind.REPAIR, due=1)
    waiting = queue(failed)
    waiting.start(NOW)
    waiting.ended(failed, ended(NOW, ExitCode.FAILED))
    waiting.put(again)

    assert waiting.start(NOW) == [again]


def test_dropped_tasks_are_neither_started_nor_retried() -> None:
    backup, verify, failing = task(TaskKind.BACKUP), task(TaskKind.VERIFY, DB), task(TaskKind.BACKUP, KV)
    waiting = queue(backup, verify, failing, limit=1)
    waiting.start(NOW)
    for one in (backup, verify):
        waiting.drop(one.series)
    waiting.ended(backup, ended(NOW, ExitCode.FAILED))

    assert waiting.start(NOW) == [failing]
    waiting.ended(failing, ended(NOW, ExitCode.FAILED))
    waiting.drop(failing.series)
    assert (waiting.start(NOW + 99 * MINUTE), list(waiting.waiting)) == ([], [])
    waiting.put(backup)
    assert waiting.start(NOW) == [backup]


def test_ten_thousand_tasks_start_by_priority() -> None:
    clusters = [ClusterRef("cnpg", "shop", f"pg-{number}") for number in range(10_000)]
    kinds = (TaskKind.VERIFY, TaskKind.BACKUP)
    waiting = queue(
        *(Task(kind, NOW, one, f"store-{n % 7}") for kind in kinds for n, one in enumerate(clusters)),
        limit=50,
    )

    order: list[Task] = []
    while found := waiting.start(NOW):
        order += found
        for one in found:
            waiting.ended(one, ended())

    assert [one.kind for one in order] == [TaskKind.BACKUP] * 10_000 + [TaskKind.VERIFY] * 10_000
    assert len(set(order)) == 20_000


# --- random histories -------------------------------------------------------------------------------------

stores = st.sampled_from(["local", "nas"])
some = st.one_of(
    st.builds(
        task,
        st.sampled_from([TaskKind.REPAIR, TaskKind.BACKUP, TaskKind.VERIFY]),
        st.sampled_from([PG, DB, KV]),
        stores,
    ),
    st.builds(
        task, st.just(TaskKind.COPY), st.sampled_from([PG, DB, KV]), st.just("local"), target=st.just("nas")
    ),
    st.builds(task, st.sampled_from([TaskKind.PRUNE, TaskKind.CHECK]), st.none(), stores),
)
results = st.sampled_from([ExitCode.OK, ExitCode.OK, ExitCode.FAILED, None])
steps = st.tuples(st.sampled_from(["put", "put", "end"]), some, results, st.integers(0, 90))


@settings(max_examples=150, deadline=None, derandomize=True)
@given(st.lists(steps, max_size=60), st.integers(1, 4))
def test_every_task_runs_once_and_none_is_lost(
    history: list[tuple[str, Task, ExitCode | None, int]], limit: int
) -> None:
    waiting, now = Queue(limit), NOW
    latest: dict[Series, datetime] = {}
    started: Counter[Task] = Counter()

    def start() -> None:
        started.update(waiting.start(now))
        assert_compatible(list(waiting.running), limit)

    for act, about, status, minutes in history:
        now += minutes * MINUTE
        if act == "put":
            due = Task(about.kind, now, about.cluster, about.repository, about.target)
            waiting.put(due)
            latest[due.series] = now
        elif waiting.running:
            waiting.ended(next(iter(waiting.running)), ended(now, status))
        start()
    while waiting.running or waiting.waiting:
        now += timedelta(days=1)  # the longest delay
        for one in list(waiting.running):
            waiting.ended(one, ended(now))
        start()

    assert max(started.values(), default=1) == 1
    # the last task of each series has run, or a retry after it
    ran = {series: max(one.due for one in started if one.series == series) for series in latest}
    assert all(ran[series] >= due for series, due in latest.items())


def assert_compatible(running: list[Task], limit: int) -> None:
    """No task uses the cluster or the repository of another one, unless both may."""
    tests = [one for one in running if one.kind is TaskKind.VERIFY]
    assert max(len(tests), len(running) - len(tests)) <= limit
    clusters = [
        one.cluster for one in running if one.cluster and one.kind not in {TaskKind.COPY, TaskKind.VERIFY}
    ]
    assert len(set(clusters)) == len(clusters)
    for alone in running:
        if alone.kind in {TaskKind.PRUNE, TaskKind.CHECK}:
            others = [one for one in running if one != alone]
            assert all(alone.repository not in {one.repository, one.target} for one in others)
