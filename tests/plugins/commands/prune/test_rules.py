"""What a policy keeps, case by case. test_histories.py has the invariants for all histories."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.identity import to_tag
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotTags, manifest_path
from hasteward.domain.snapshots.verdict import DrillVerdict, VerdictResult, verdict_subject
from hasteward_commands.prune.leftovers import leftovers
from hasteward_commands.prune.rules import decide, snapshots_of

NOW = datetime(2026, 6, 30, 12, tzinfo=UTC)  # a Tuesday
DAY = timedelta(days=1)
NONE = {"last": 0, "daily": 0, "weekly": 0, "monthly": 0}


def one(
    name: str,
    ago: timedelta,
    *,
    proven: bool = True,
    drill: str = "",
    whose: dict[str, str] | None = None,
    made: timedelta | None = None,
    kind: str = "backup",
    job: str = "",
    path: str = "shop/pg/dump.sql",
    cluster: str = "pg",
) -> SnapshotEntry:
    """A snapshot called `name` of the given age; `made` is its true age, if its date is wrong."""
    tags = SnapshotTags("toy", cluster, "shop", kind, job=job, identity=to_tag(whose or {}))
    written = None if made is None else NOW - made
    snapshot = Snapshot(name * 8, NOW - ago, path, tags, "tree", made=written)
    verdict = DrillVerdict(VerdictResult(drill), NOW, 1.0) if drill else None
    return SnapshotEntry(snapshot, proven, verdict=verdict)


def kept(*found: SnapshotEntry, **policy: int | str) -> dict[str, tuple[str, ...]]:
    """The reasons why snapshots stay, by name."""
    rules = Policy(**(NONE | policy))  # type: ignore[arg-type]  # two kinds of values
    decisions = decide(found, rules, NOW)
    return {entry.snapshot.id[0]: each.reasons for each in decisions if each.kept for entry in each.entries}


def gone(*found: SnapshotEntry, **policy: int | str) -> dict[str, tuple[str, ...]]:
    """The reasons why snapshots go, by name."""
    rules = Policy(**(NONE | policy))  # type: ignore[arg-type]  # two kinds of values
    decisions = decide(found, rules, NOW)
    return {
        entry.snapshot.id[0]: each.reasons for each in decisions if not each.kept for entry in each.entries
    }


def test_the_defaults_are_those_of_the_command() -> None:
    assert Policy() == Policy(7, 30, 12, 24, 0, "", 1)


def test_each_rule_keeps_the_newest_of_its_periods_and_says_so() -> None:
    found = [one(name, age * DAY) for name, age in zip("abcdefg", (0, 0.1, 1, 2, 8, 40, 400), strict=True)]

    assert kept(*found, last=2, daily=3, weekly=2, monthly=2, yearly=1) == {
        "a": ("last", "daily", "weekly", "monthly", "yearly", "newest proven"),
        "b": ("last",),
        "c": ("daily",),
        "d": ("daily", "weekly"),
        "f": ("monthly",),
    }
    assert gone(*found, last=2, daily=3, weekly=2, monthly=2, yearly=1) == {
        "e": ("d" * 8 + " is kept for that week",),
        "g": ("older than the policy reaches",),
    }


def test_where_a_rule_asks_for_more_than_there_is_the_oldest_stays() -> None:
    found = [one(name, age * DAY) for name, age in zip("abc", (0, 0.1, 0.2), strict=True)]

    assert kept(*found, daily=2) == {"a": ("daily", "newest proven"), "c": ("oldest daily",)}
    assert gone(*found, daily=2) == {"b": ("a" * 8 + " is kept for that day",)}
    for rule, period in (("weekly", "week"), ("monthly", "month"), ("yearly", "year")):
        reason = ("a" * 8 + f" is kept for that {period}",)
        assert gone(*found, **{rule: 1}) == {"b": reason, "c": reason}


def test_keep_within_counts_from_the_newest_snapshot_and_not_from_now() -> None:
    found = [one(name, age * DAY) for name, age in zip("abc", (100, 101, 103), strict=True)]

    assert kept(*found, within="2d") == {"a": ("within 2d", "newest proven"), "b": ("within 2d",)}
    assert kept(*found, within="1d1h") == {"a": ("within 1d1h", "newest proven"), "b": ("within 1d1h",)}
    assert set(kept(*found, within="1d")) == {"a"}
    assert set(kept(*found, within="99999y")) == set("abc")
    assert set(kept(*found, within="9999999999999d")) == set("abc")


@pytest.mark.parametrize(
    ("span", "limit"),
    [
        ("1h", datetime(2026, 6, 30, 11, tzinfo=UTC)),
        ("1m", datetime(2026, 5, 30, 12, tzinfo=UTC)),
        ("4m", datetime(2026, 3, 2, 12, tzinfo=UTC)),  # there is no 30 February
        ("6m", datetime(2025, 12, 30, 12, tzinfo=UTC)),
        ("2m1y", datetime(2025, 4, 30, 12, tzinfo=UTC)),
    ],
)
def test_months_and_years_are_those_of_the_calendar(span: str, limit: datetime) -> None:
    second = timedelta(seconds=1)
    found = [one("a", 0 * DAY), one("b", NOW - limit - second), one("c", NOW - limit)]

    assert set(kept(*found, within=span)) == {"a", "b"}


@pytest.mark.parametrize("wrong", ["5x", "d", "30", "1d ", "-1d"])
def test_an_invalid_duration_is_refused(wrong: str) -> None:
    with pytest.raises(InvalidInput) as told:
        Policy(within=wrong)

    assert (told.value.code, told.value.message) == ("retention.within", f"{wrong!r} is not a duration")
    assert told.value.hint == "use years, months, days and hours, as in 1y5m7d2h"


@pytest.mark.parametrize("within", ["", "0d", "0y0m"])
def test_a_policy_that_keeps_nothing_is_refused(within: str) -> None:
    with pytest.raises(InvalidInput) as told:
        Policy(0, 0, 0, 0, within=within, min_backups=3)

    assert told.value.code == "retention.empty"
    assert told.value.message == "the retention policy keeps nothing: every value is 0"
    assert told.value.hint == "set at least one --keep option"
    for rule in ("last", "daily", "weekly", "monthly", "yearly"):
        assert Policy(**(NONE | {rule: 1}))


def test_the_snapshots_of_one_job_count_and_go_as_one() -> None:
    found = [
        one(name, age * DAY, kind="diverged", job=job, path=f"shop/pg/{name}-dump.sql")
        for name, age, job in (("a", 0, "3"), ("b", 0, "3"), ("c", 1, "2"), ("d", 1, "2"), ("e", 2, "1"))
    ]

    assert set(kept(*found, last=2)) == set("abcd")
    assert set(gone(*found, last=1)) == set("cde")


def test_two_clusters_of_one_name_that_began_in_the_same_second_are_two_jobs() -> None:
    here, there = {"uid": "1"}, {"uid": "2"}
    found = [
        one("a", DAY, whose=here, job="1"),
        one("b", DAY, whose=there, job="1"),
        one("c", 0 * DAY, whose=here),
    ]

    assert gone(*found, last=1) == {"a": ("older than the policy reaches",)}


def test_each_type_and_each_file_of_a_backup_counts_for_itself() -> None:
    found = [
        one("a", 0 * DAY),
        one("b", 1 * DAY, path="shop/pg/files.tar"),
        one("c", 2 * DAY, kind="diverged", path="shop/pg/1-dump.sql"),
        one("d", 3 * DAY, kind="diverged", path="shop/pg/2-dump.sql"),
        one("e", 4 * DAY, cluster="other"),
        one("f", 5 * DAY),
    ]

    assert set(gone(*found, last=1)) == {"d", "f"}


def test_a_cluster_of_the_same_name_displaces_nothing() -> None:
    here, there = {"uid": "1", "system-identifier": "1"}, {"uid": "2", "system-identifier": "2"}
    found = [one("a", 0 * DAY, whose=here), one("b", 1 * DAY, whose=there), one("c", 2 * DAY, whose=there)]

    assert kept(*found, last=1) == {"a": ("last", "newest proven"), "b": ("last", "newest proven")}


def test_a_changed_cluster_continues_its_count_and_a_clone_does_not() -> None:
    before, after = {"uid": "1", "system-identifier": "1"}, {"uid": "1", "system-identifier": "2"}
    upgraded = [one("a", 0 * DAY, whose=after), one("b", DAY, whose=before), one("c", 2 * DAY, whose=before)]
    copied = [*upgraded, one("d", 0.2 * DAY, whose=before), one("e", 0.5 * DAY, whose=after)]

    assert kept(*upgraded, last=1) == {"a": ("last", "newest proven"), "b": ("newest proven",)}
    assert set(kept(*upgraded, last=2)) == {"a", "b"}
    assert set(kept(*copied, last=2)) == {"a", "e", "d", "b"}
    # Two identities backed up in the same second are two clusters.
    assert set(kept(*upgraded, one("f", DAY, whose=after), last=2)) == {"a", "f", "b", "c"}


def test_snapshots_without_identity_age_with_the_next_cluster() -> None:
    here, there = {"uid": "1"}, {"uid": "2"}
    old = [one("x", 9 * DAY), one("y", 10 * DAY), one("z", 11 * DAY)]
    new = [one("b", 2 * DAY, whose=here), one("c", 3 * DAY, whose=here)]
    other = [one("a", 0 * DAY, whose=there), one("d", 1 * DAY, whose=there)]

    assert set(kept(*new, *old, last=2)) == {"b", "c", "x"}
    # Snapshots without an identity do not merge two unrelated clusters.
    assert set(kept(*other, *new, *old, last=2)) == {"a", "d", "b", "c", "x"}


def test_the_last_backup_that_does_not_identify_its_machine_ages_out() -> None:
    new = [one("a", 0 * DAY, whose={"machine": "1"}), one("b", DAY, whose={"machine": "1"})]

    assert set(kept(*new, one("x", 9 * DAY, drill="verified"), one("y", 8 * DAY), last=2)) == {"a", "b", "x"}
    assert set(kept(*new, one("x", 9 * DAY), last=2)) == {"a", "b"}


def test_the_newest_proven_and_verified_stay_whatever_the_policy_says() -> None:
    found = [
        one("a", 0 * DAY, proven=False),
        one("b", 1 * DAY),
        one("c", 2 * DAY),
        one("d", 3 * DAY, drill="verified"),
        one("e", 4 * DAY, drill="verified"),
        one("f", 5 * DAY, drill="sealed"),
    ]

    assert kept(*found, last=1) == {
        "a": ("last",),
        "b": ("last", "newest proven"),
        "d": ("newest verified",),
    }
    assert kept(*found, last=1, min_backups=3) == {
        "a": ("last",),
        "b": ("last", "newest proven"),
        "c": ("min-backups",),
        "d": ("min-backups", "newest verified"),
    }
    assert kept(*found, last=1, min_backups=0) == kept(*found, last=1)


def test_a_lower_ranked_snapshot_displaces_nothing_and_is_displaced() -> None:
    good = [one("a", 5 * DAY), one("b", 6 * DAY)]
    bad = [one("c", 1 * DAY, proven=False), one("d", 2 * DAY, proven=False), one("e", 9 * DAY, proven=False)]

    assert set(kept(*good, *bad, last=2)) == {"a", "b", "c", "d"}


def test_a_backup_that_failed_its_drill_ranks_below_an_unverified_one() -> None:
    found = [one("a", 0 * DAY, drill="differs"), one("b", DAY), one("c", 2 * DAY)]

    assert kept(*found, last=1) == {"a": ("last",), "b": ("last", "newest proven")}


def test_future_dates_displace_nothing() -> None:
    good = [one("a", 2 * DAY), one("b", 3 * DAY)]
    future = [one("c", -1 * DAY), one("d", -400 * DAY)]

    assert set(kept(*good, *future, last=2)) == {"a", "b", "c", "d"}
    assert kept(*good, *future, last=1)["a"] == ("last", "newest proven")
    assert set(kept(one("e", 40 * DAY), *future, within="30d")) == {"c", "d", "e"}


def test_a_backdated_snapshot_displaces_nothing() -> None:
    newest, good = one("a", 2 * DAY, made=2 * DAY), one("b", 5.3 * DAY, made=5.3 * DAY)
    backdated = one("c", 5.1 * DAY, made=1 * DAY)
    waited = one("d", 6 * DAY, made=5 * DAY)
    before_it = one("e", 5.1 * DAY, made=3 * DAY)

    assert set(kept(newest, good, backdated, daily=2)) == {"a", "b", "c"}
    # A run may wait for a confirmation, or for a member to stop, before it saves anything.
    assert set(kept(good, waited, one("f", 7 * DAY, made=7 * DAY), last=2)) == {"b", "d"}
    assert set(kept(newest, good, before_it, daily=2)) == {"a", "e"}


def test_a_job_has_the_rank_and_the_age_of_its_best_snapshot() -> None:
    """A snapshot that joins the job later cannot make it look older."""
    found = [
        one("a", 1 * DAY, job="2"),
        one("b", 2 * DAY, job="1"),
        one("c", 99 * DAY, job="1", proven=False),
        one("d", 3 * DAY, job="0"),
    ]

    assert set(kept(*found, last=2)) == {"a", "b", "c"}


def test_decisions_come_newest_first() -> None:
    found = [one("a", 3 * DAY), one("b", 1 * DAY, cluster="other"), one("c", 2 * DAY)]

    assert [each.entries[0].snapshot.id[0] for each in decide(found, Policy(), NOW)] == ["b", "c", "a"]


def beside(name: str, kind: str, **tags: str) -> Snapshot:
    path = manifest_path("shop/pg/dump.sql") if kind == "manifest" else "shop/pg/dump.sql.verdict.json"
    return Snapshot(name, NOW, path, SnapshotTags("toy", "pg", "shop", kind, **tags), f"tree of {name}")


def test_orphaned_manifests_and_verdicts_are_leftovers() -> None:
    data = Snapshot(
        "data", NOW, "shop/pg/dump.sql", SnapshotTags("toy", "pg", "shop", "backup", run="1"), "t"
    )
    found = [
        data,
        beside("m1", "manifest", run="1"),
        beside("m2", "manifest", run="2"),
        beside("v1", "verdict", subject=verdict_subject("t", "tree-of-m1")),
        beside("v2", "verdict", subject=verdict_subject("u", "tree of m2")),
    ]

    checks = [
        Snapshot(f"c{day}", NOW + day * DAY, "", SnapshotTags("", "", "", "check"), "") for day in (1, 3, 2)
    ]

    assert leftovers(found) == {"m2", "v2"}
    assert leftovers([*checks, *found]) == {"c1", "c2", "m2", "v2"}
    assert leftovers(found[1:]) == {"m1", "m2", "v1", "v2"}


def test_a_recovered_snapshot_stays_until_it_expires_and_is_not_counted() -> None:
    def recovered(name: str, expires: datetime) -> SnapshotEntry:
        snapshot = one(name, DAY, kind="recovered").snapshot
        return SnapshotEntry(
            replace(snapshot, tags=replace(snapshot.tags, expires=expires.isoformat())), proven=True
        )

    found = [recovered("a", NOW + DAY), recovered("b", NOW), one("c", 2 * DAY)]

    assert kept(*found, last=1) == {"a": ("expires 2026-07-01",), "c": ("last", "newest proven")}
    assert gone(*found, last=1) == {"b": ("expired 2026-06-30",)}


def test_every_snapshot_is_either_kept_or_removed() -> None:
    newest, older, oldest = one("a", DAY), one("b", 2 * DAY), one("c", 3 * DAY)

    decisions = decide([newest, older, oldest], Policy(last=1, daily=0, weekly=0, monthly=0), NOW)

    assert snapshots_of(decisions, kept=True) == [newest.snapshot]
    assert snapshots_of(decisions, kept=False) == [older.snapshot, oldest.snapshot]


def test_a_backup_that_may_share_damage_does_not_displace_an_intact_backup() -> None:
    suspect = replace(one("a", DAY), suspect=True)

    assert set(kept(suspect, one("b", 2 * DAY), last=1)) == {"a", "b"}


def test_a_damaged_backup_does_not_displace_an_unproven_backup() -> None:
    damaged = replace(one("a", DAY, proven=False), damaged=True)

    assert set(kept(damaged, one("b", 2 * DAY, proven=False), last=1)) == {"a", "b"}


def test_a_backup_of_another_cluster_casts_no_doubt_on_a_date() -> None:
    slow = one("a", 4 * DAY, made=DAY)
    older = one("b", 5 * DAY, made=5 * DAY)
    foreign = one("c", 2 * DAY, made=2 * DAY, cluster="other")

    assert set(gone(slow, older, foreign, last=1)) == {"b"}


def test_a_backup_with_the_same_date_casts_no_doubt_on_a_date() -> None:
    prompt = one("a", 4 * DAY, made=4 * DAY)
    slow = one("b", 4 * DAY, made=DAY)

    assert set(kept(prompt, slow, last=1)) == {"b"}
