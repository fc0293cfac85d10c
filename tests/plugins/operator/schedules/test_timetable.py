"""When tasks are due: once for each time, once for several missed times, and after a policy has changed."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from hypothesis import given, settings
from hypothesis import strategies as st

from hasteward.domain.cluster import ClusterRef
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_monitoring.scheduling.tasks import Series, Task, TaskKind
from hasteward_operator.policies.rules import ClusterPolicy, Maintenance, Method, Mode
from hasteward_operator.schedules.timetable import Timetable, copy_tasks, repair_task

PG, DB = ClusterRef("cnpg", "shop", "pg"), ClusterRef("galera", "shop", "db")
NIGHTLY = ClusterPolicy("default", backup=Schedule("0 2 * * *"), repositories=("local",))
BACKUP = (TaskKind.BACKUP, PG, "local", "")
LONG_AGO = datetime(2025, 1, 1, tzinfo=UTC)


def at(day: int, hour: int, minute: int = 0) -> datetime:
    return datetime(2026, 3, day, hour, minute, tzinfo=UTC)


def managed(
    *policies: ClusterPolicy, now: datetime, known: Iterable[tuple[Series, datetime]] = ()
) -> Timetable:
    """The timetable of an operator that has just started, with a cluster for each policy."""
    timetable = Timetable()
    for series, due in known:
        timetable.restore(series, due)
    for cluster, policy in zip((PG, DB), policies, strict=False):
        timetable.set_policy(cluster, policy, since=LONG_AGO, now=now)
    return timetable


def test_a_task_is_due_once_at_its_time() -> None:
    timetable = managed(NIGHTLY, now=at(1, 12), known=[(BACKUP, at(1, 2))])

    assert timetable.due(at(2, 1, 59)) == []
    assert timetable.due(at(2, 2)) == [Task(TaskKind.BACKUP, at(2, 2), PG, "local")]
    assert timetable.due(at(2, 2)) == []
    assert timetable.due(at(3, 2)) == [Task(TaskKind.BACKUP, at(3, 2), PG, "local")]


def test_several_missed_times_make_a_task_due_once() -> None:
    timetable = managed(
        NIGHTLY, now=at(9, 12), known=[(BACKUP, at(1, 2)), (BACKUP, at(2, 2)), (BACKUP, at(1, 2))]
    )

    assert timetable.due(at(9, 12)) == [Task(TaskKind.BACKUP, at(9, 2), PG, "local")]
    assert timetable.due(at(15, 1)) == [Task(TaskKind.BACKUP, at(14, 2), PG, "local")]


def test_a_new_cluster_waits_for_the_next_time() -> None:
    timetable = Timetable()
    timetable.set_policy(PG, NIGHTLY, since=at(1, 12), now=at(1, 12))

    assert timetable.due(at(1, 13)) == []
    assert timetable.due(at(2, 2)) == [Task(TaskKind.BACKUP, at(2, 2), PG, "local")]


def test_a_changed_schedule_applies_at_once_but_not_to_past_times() -> None:
    timetable = managed(NIGHTLY, now=at(1, 12), known=[(BACKUP, at(1, 2))])

    gone = timetable.set_policy(
        PG, replace(NIGHTLY, backup=Schedule("0 3,13 * * *")), since=LONG_AGO, now=at(1, 12)
    )

    assert gone == frozenset()
    assert timetable.due(at(1, 12, 59)) == []
    assert timetable.due(at(1, 13)) == [Task(TaskKind.BACKUP, at(1, 13), PG, "local")]


def test_a_task_that_was_due_just_before_a_change_is_not_lost() -> None:
    timetable = managed(NIGHTLY, now=at(1, 12), known=[(BACKUP, at(1, 2))])

    timetable.set_policy(PG, replace(NIGHTLY, backup=Schedule("0 1 * * *")), since=LONG_AGO, now=at(2, 2))

    assert timetable.due(at(2, 2)) == [Task(TaskKind.BACKUP, at(2, 2), PG, "local")]


def test_a_new_repository_gets_its_first_backup_immediately() -> None:
    timetable = managed(NIGHTLY, now=at(1, 12), known=[(BACKUP, at(1, 2))])

    timetable.set_policy(PG, replace(NIGHTLY, repositories=("local", "nas")), since=LONG_AGO, now=at(1, 12))

    assert timetable.due(at(1, 12)) == [Task(TaskKind.BACKUP, at(1, 2), PG, "nas")]


def test_nothing_is_due_for_suspended_disabled_and_deleted_clusters() -> None:
    for policy in (replace(NIGHTLY, suspended=True), replace(NIGHTLY, mode=Mode.DISABLED), None):
        timetable = managed(NIGHTLY, now=at(1, 12), known=[(BACKUP, at(1, 2))])

        gone = timetable.set_policy(PG, policy, since=LONG_AGO, now=at(2, 2))

        assert gone == {BACKUP}
        assert timetable.due(at(5, 0)) == []


def test_after_a_suspension_a_missed_task_is_due_once() -> None:
    """A CronJob of Kubernetes behaves the same."""
    timetable = managed(replace(NIGHTLY, suspended=True), now=at(1, 12), known=[(BACKUP, at(1, 2))])

    timetable.set_policy(PG, NIGHTLY, since=LONG_AGO, now=at(7, 12))

    assert timetable.due(at(7, 12)) == [Task(TaskKind.BACKUP, at(7, 2), PG, "local")]


def test_the_tasks_of_a_complete_policy() -> None:
    full = ClusterPolicy(
        "default",
        mode=Mode.REPAIR,
        method=Method.BOTH,
        backup=Schedule("0 2 * * *"),
        triage=Schedule("* * * * *"),
        verify=Schedule("0 3 * * *"),
        repositories=("local", "nas"),
        copy_to=("offsite",),
        upkeep=(
            Maintenance("local", check=Schedule("0 4 * * *"), prune=Schedule("0 5 * * *")),
            Maintenance("offsite", check=Schedule("0 4 * * *")),
            Maintenance("nas"),
        ),
    )
    timetable = managed(full, replace(full, method=Method.NATIVE, mode=Mode.TRIAGE), now=at(1, 12))

    due = timetable.due(at(1, 12))

    assert set(due) == {
        Task(TaskKind.BACKUP, at(1, 2), PG, "local"),
        Task(TaskKind.BACKUP, at(1, 2), PG, "nas"),
        Task(TaskKind.NATIVE, at(1, 2), PG),
        Task(TaskKind.NATIVE, at(1, 2), DB),
        Task(TaskKind.VERIFY, at(1, 3), PG, "local"),
        Task(TaskKind.CHECK, at(1, 4), repository="local"),
        Task(TaskKind.CHECK, at(1, 4), repository="offsite"),
        Task(TaskKind.PRUNE, at(1, 5), repository="local"),
    }
    assert len(due) == 8
    # the series without a schedule are also removed with the cluster
    assert timetable.set_policy(PG, None, since=LONG_AGO, now=at(1, 12)) == {
        *(task.series for task in due if task.cluster == PG),
        (TaskKind.COPY, PG, "local", "offsite"),
        (TaskKind.REPAIR, PG, "local", ""),
    }


def test_a_repository_is_pruned_by_the_schedules_of_all_its_clusters() -> None:
    early, late = (
        replace(NIGHTLY, upkeep=(Maintenance("local", prune=Schedule(f"0 {hour} * * *")),)) for hour in (4, 6)
    )
    timetable = managed(early, late, now=at(1, 12), known=[((TaskKind.PRUNE, None, "local", ""), at(1, 6))])

    def prunes(now: datetime) -> list[datetime]:
        return [task.due for task in timetable.due(now) if task.kind is TaskKind.PRUNE]

    assert (prunes(at(2, 5)), prunes(at(2, 7)), prunes(at(4, 5)), prunes(at(4, 7))) == (
        [at(2, 4)],
        [at(2, 6)],
        [at(4, 4)],
        [at(4, 6)],
    )
    timetable.set_policy(PG, late, since=LONG_AGO, now=at(4, 7))
    timetable.set_policy(DB, None, since=LONG_AGO, now=at(4, 7))
    assert (prunes(at(5, 5)), prunes(at(5, 7))) == ([], [at(5, 6)])
    timetable.set_policy(PG, None, since=LONG_AGO, now=at(5, 7))
    assert prunes(at(9, 7)) == []


def test_no_backup_is_missed_after_the_clock_was_a_year_ahead() -> None:
    timetable = managed(NIGHTLY, now=at(1, 12), known=[(BACKUP, at(1, 2))])
    ahead = timedelta(days=365)
    assert len(timetable.due(at(1, 13) + ahead)) == 1

    assert timetable.due(at(1, 13)) == []
    assert timetable.due(at(2, 3)) == [Task(TaskKind.BACKUP, at(2, 2), PG, "local")]


def test_no_backup_is_missed_if_the_last_one_has_a_time_in_the_future() -> None:
    timetable = managed(NIGHTLY, now=at(1, 12), known=[(BACKUP, datetime.max.replace(tzinfo=UTC))])

    assert timetable.due(at(2, 3)) == [Task(TaskKind.BACKUP, at(2, 2), PG, "local")]


def test_the_times_of_deleted_clusters_do_not_accumulate() -> None:
    timetable = Timetable()
    for number in range(12_000):
        cluster = ClusterRef("cnpg", "shop", f"pg-{number}")
        timetable.set_policy(cluster, NIGHTLY, since=at(1, 12), now=at(1, 12))
        timetable.set_policy(cluster, None, since=at(1, 12), now=at(1, 12))

    assert len(timetable._last) <= 10_001


def test_whether_a_policy_contains_a_task() -> None:
    timetable = managed(replace(NIGHTLY, copy_to=("offsite",)), now=at(1, 12))
    backup = Task(TaskKind.BACKUP, at(9, 9), PG, "local")

    wanted = [
        timetable.contains(task)
        for task in (
            backup,
            replace(backup, kind=TaskKind.COPY, target="offsite"),
            replace(backup, repository="nas"),
            replace(backup, cluster=DB),
            replace(backup, cluster=None),
        )
    ]

    assert wanted == [True, True, False, False, False]


def test_backups_are_only_copied_from_the_first_repository() -> None:
    policy = replace(NIGHTLY, repositories=("local", "nas"), copy_to=("offsite", "tape"))
    backup = Task(TaskKind.BACKUP, at(1, 2), PG, "local")

    assert copy_tasks(backup, policy) == [
        Task(TaskKind.COPY, at(1, 2), PG, "local", "offsite"),
        Task(TaskKind.COPY, at(1, 2), PG, "local", "tape"),
    ]
    assert copy_tasks(replace(backup, repository="nas"), policy) == []
    assert copy_tasks(replace(backup, kind=TaskKind.VERIFY), policy) == []


def test_a_repair_uses_the_first_repository() -> None:
    assert repair_task(PG, NIGHTLY, at(1, 2)) == Task(TaskKind.REPAIR, at(1, 2), PG, "local")
    assert repair_task(PG, ClusterPolicy("default"), at(1, 2)) == Task(TaskKind.REPAIR, at(1, 2), PG)


# --- random histories -------------------------------------------------------------------------------------

schedules = st.sampled_from(
    [Schedule(text) for text in ("0 2 * * *", "*/20 * * * *", "30 */6 * * *", "0 0 1 * *")]
)
plans = st.none() | st.builds(
    ClusterPolicy,
    st.just("default"),
    suspended=st.booleans(),
    backup=st.none() | schedules,
    verify=st.none() | schedules,
    repositories=st.sampled_from([("local",), ("local", "nas")]),
)
steps = st.tuples(
    st.sampled_from(["wait", "wait", "edit", "restart"]),
    st.integers(0, 5000),
    st.sampled_from([PG, DB]),
    plans,
)


@settings(max_examples=100, deadline=None, derandomize=True)
@given(st.lists(steps, max_size=30))
def test_nothing_is_due_twice_and_nothing_is_missed(
    history: list[tuple[str, int, ClusterRef, ClusterPolicy | None]],
) -> None:
    """After each step, the last task of every series is not older than the last time of its schedule, unless
    that was before the schedule was set.
    """
    now = at(1, 0)
    timetable = Timetable()
    last: dict[Series, datetime] = {}
    policies: dict[ClusterRef, ClusterPolicy | None] = {}
    since: dict[ClusterRef, datetime] = {}
    counted: dict[Series, datetime] = {}
    for act, minutes, cluster, policy in history:
        if act == "wait":
            now += timedelta(minutes=minutes)
        elif act == "edit":
            if policy != policies.get(cluster):
                counted |= dict.fromkeys(_named(cluster, policy), now)
                since[cluster] = now
            policies[cluster] = policy
            timetable.set_policy(cluster, policy, since=now, now=now)
        else:
            now += timedelta(minutes=minutes)
            timetable = Timetable()
            for series, due in last.items():
                timetable.restore(series, due)
            for each, its in policies.items():
                timetable.set_policy(each, its, since=since.get(each, now), now=now)

        for task in timetable.due(now):
            assert task.due <= now
            assert task.due > last.get(task.series, LONG_AGO)
            last[task.series] = task.due

        wanted = {
            series: schedule
            for each, its in policies.items()
            for series, schedule in _named(each, its).items()
        }
        for series, schedule in wanted.items():
            named = schedule.latest(now)
            assert named <= max(last.get(series, LONG_AGO), counted[series])


def _named(cluster: ClusterRef, policy: ClusterPolicy | None) -> dict[Series, Schedule]:
    if policy is None or policy.suspended:
        return {}
    found: dict[Series, Schedule] = {}
    if policy.backup:
        found = {(TaskKind.BACKUP, cluster, one, ""): policy.backup for one in policy.repositories}
    if policy.verify:
        found[TaskKind.VERIFY, cluster, "local", ""] = policy.verify
    return found
