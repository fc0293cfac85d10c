"""The facts that the snapshots of a cluster give to the verdict."""

from __future__ import annotations

from dataclasses import replace
from datetime import timedelta

from made_snapshots import at, backup, data, gap, with_manifest

from hasteward.domain.backups.naming import Naming
from hasteward.domain.snapshots.listing import Snapshot, entries
from hasteward.domain.snapshots.verdict import DrillVerdict, VerdictResult
from hasteward_commands.fleet.rules import (
    BackupState,
    SeriesAssessment,
    assess_backups,
    integrity_facts,
    newest_series,
    series_name,
)
from hasteward_monitoring.scheduling.evidence import Damaged, Gaps, Obstacle, Scheduled

NAMING = Naming("near", repository_flags="-r near", cluster_flags="-c box")
FLAGS = "-c box -r near"
LIST = f"hasteward get backups {FLAGS}"
DAILY = "0 0 * * *"
NO_GAPS = Gaps("near", (), FLAGS)
EXPECTED = Scheduled(
    "backup",
    "near",
    last=at(1),
    due=at(2),
    next=LIST,
    hint=f"only if its backups have ended on purpose: hasteward retire {FLAGS} --late",
)


def judged(listed: list[Snapshot], today: float, max_age: str = "") -> list[SeriesAssessment]:
    return assess_backups(entries(listed), {}, at(today), max_age, naming=NAMING)


def gap_ids(judgement: SeriesAssessment) -> list[str]:
    (fact,) = (fact for fact in judgement.facts if isinstance(fact, Gaps))
    return [open_gap.id for open_gap in fact.gaps]


def test_a_scheduled_backup_promises_the_next_backup() -> None:
    listed = backup(1, schedule=DAILY)

    assert judged(listed, 1) == [
        SeriesAssessment(BackupState.ON_TIME, "", entries(listed), DAILY, at(2), (EXPECTED, NO_GAPS))
    ]


def test_without_a_schedule_only_a_maximum_age_promises_a_backup() -> None:
    series = entries(backup(1))
    expected = replace(EXPECTED, patience=timedelta.resolution, why="the last backup is older than 1d")

    assert judged(backup(1), 1) == [
        SeriesAssessment(BackupState.UNKNOWN, "no schedule is recorded", series, facts=(NO_GAPS,))
    ]
    assert judged(backup(1), 1, "1d") == [
        SeriesAssessment(BackupState.ON_TIME, "", series, facts=(expected, NO_GAPS))
    ]


def test_the_next_copy_is_expected_a_week_after_the_next_backup() -> None:
    listed = with_manifest(replace(data(1, schedule=DAILY), copied=True))
    why = "the newest copy is from 2026-01-01; if copies are that rare, give --max-age"
    expected = replace(EXPECTED, command="copy", due=at(9), patience=timedelta(days=1), why=why)

    (judgement,) = judged(listed, 1)

    assert (judgement.series, judgement.facts) == (entries(listed), (expected, NO_GAPS))


def test_a_copy_does_not_replace_the_schedule_of_the_backups_beside_it() -> None:
    copy = replace(data(2, schedule="0 0 1 * *"), copied=True)

    (judgement,) = judged(backup(1, schedule=DAILY) + with_manifest(copy), 2)

    assert judgement.schedule == DAILY


def test_dates_in_the_future_are_an_obstacle_only_if_backups_are_scheduled() -> None:
    text = "its backups are dated in the future"
    clock = Obstacle("backup", "backup.clock", "a clock is wrong", text, LIST, "near", unread=True)

    assert judged(backup(9, schedule=DAILY), 1)[0].facts == (clock,)
    assert judged(backup(9), 1)[0].facts == ()


def test_a_series_with_a_gap_is_on_time_but_comes_first() -> None:
    listed = backup(1, gap("shop"), schedule=DAILY, schedule_name="all")
    listed += backup(1.5, schedule=DAILY, schedule_name="files", selection="/srv")

    assert [(judgement.state, judgement.reason) for judgement in judged(listed, 1.5)] == [
        (BackupState.ON_TIME, "shop is missing"),
        (BackupState.ON_TIME, ""),
    ]


def test_the_gap_of_a_job_without_a_schedule_is_reported_once() -> None:
    listed = backup(1.1, gap("by hand"), selection="/home")
    listed += backup(1.2, gap("cron"), schedule_name="cron", selection="/etc")
    listed += backup(1.3, gap("wiki"), schedule=DAILY, schedule_name="files", selection="/srv")
    listed += backup(1.4, schedule=DAILY, schedule_name="all")

    assert [gap_ids(judgement) for judgement in judged(listed, 1.5)] == [["cron"], ["wiki"]]


def test_damage_names_the_repository_and_a_difference_names_the_backup() -> None:
    (entry,) = entries(backup(1))
    damaged = replace(entry, damaged=True)
    differing = replace(entry, verdict=DrillVerdict(VerdictResult.DIFFERS, at(2), 1))

    assert list(integrity_facts([damaged], NAMING, ())) == [
        NO_GAPS,
        Damaged("near", "a check has found snapshot day1 to be damaged", "-r near"),
    ]
    assert list(integrity_facts([differing], NAMING, ())) == [
        NO_GAPS,
        Damaged(
            "near", "snapshot day1 differs from what was dumped", f"{FLAGS} --snapshot day1", differs=True
        ),
    ]


def test_the_newest_series_has_neither_unproven_nor_future_backups() -> None:
    listing = entries([*backup(1), *backup(2, selection="/srv"), data(3), *backup(9)])

    assert [entry.snapshot.id for entry in newest_series(listing, "", at(4))] == ["day1"]
    assert newest_series(listing, "/etc", at(4)) == ()


def test_a_series_is_named_by_its_selection() -> None:
    assert (series_name(["/etc", "/srv"]), series_name([])) == ("/etc, /srv", "the whole cluster")


def test_the_first_of_several_gaps_is_the_reason() -> None:
    (judgement,) = judged(backup(1, gap("wiki"), gap("shop"), schedule=DAILY), 1)

    assert judgement.reason == "wiki is missing"


def test_the_gap_of_a_job_without_a_schedule_hides_no_other_gap() -> None:
    listed = backup(1.2, gap("cron"), schedule_name="cron", selection="/etc")
    listed += backup(1.4, gap("shop"), schedule=DAILY, schedule_name="all")

    assert [gap_ids(assessment) for assessment in judged(listed, 1.5)] == [["shop", "cron"]]
