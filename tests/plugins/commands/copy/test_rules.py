"""Which snapshots a copy transfers, and in which order."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import count

import pytest

from hasteward.domain.snapshots.listing import PROOF, Snapshot, SnapshotFilter, SnapshotTags, manifest_path
from hasteward.domain.snapshots.verdict import verdict_subject
from hasteward_commands.copy.rules import missing_backups, not_arrived

WHEN = datetime(2026, 3, 1, tzinfo=UTC)
ALL = SnapshotFilter()
numbers = count()


def backup(cluster: str, day: int, kind: str = "backup", *, verified: bool = False) -> list[Snapshot]:
    """The manifest, the data, and the verdict of a drill."""
    path, run, time = f"db/{cluster}/dump.sql", f"{cluster}{day}{kind}", WHEN + timedelta(days=day)
    tags = SnapshotTags("cnpg", cluster, "db", kind, run=run, proof=PROOF)
    manifest = Snapshot("", time, manifest_path(path), replace(tags, type="manifest"), f"m{run}")
    data = Snapshot("", time, path, tags, f"d{run}")
    about = replace(
        tags, type="verdict", subject=verdict_subject(data.tree, manifest.tree), verdict="verified"
    )
    verdict = Snapshot("", time + timedelta(hours=1), f"{path}.verdict.json", about, f"v{run}")
    return [replace(one, id=str(next(numbers))) for one in (manifest, data, *([verdict] if verified else []))]


def copies(snapshots: list[Snapshot]) -> list[Snapshot]:
    return [replace(one, id=f"copy of {one.id}") for one in snapshots]


def kinds(source: list[Snapshot], target: list[Snapshot]) -> list[list[str]]:
    return [[part.tags.type for part in lack.parts] for lack in missing_backups(source, target, ALL)[0]]


def test_the_newest_comes_first_and_of_each_the_data_last() -> None:
    source = [*backup("pg", 1), *backup("pg", 2, verified=True)]

    assert kinds(source, []) == [["manifest", "verdict", "backup"], ["manifest", "backup"]]


def test_what_is_there_is_not_copied_again() -> None:
    source = [*backup("pg", 1, verified=True), *backup("pg", 2)]

    assert missing_backups(source, copies(source), ALL) == ([], 2)


@pytest.mark.parametrize("gone", ["manifest", "verdict", "backup"])
def test_work_left_by_a_killed_run_or_a_later_drill_is_copied(gone: str) -> None:
    source = backup("pg", 1, verified=True)

    assert kinds(source, [one for one in copies(source) if one.tags.type != gone]) == [[gone]]


def test_only_what_is_wanted_is_copied() -> None:
    source = [*backup("pg", 1), *backup("pg", 9), *backup("wiki", 9), *backup("pg", 9, "diverged")]

    found, there = missing_backups(
        source, [], SnapshotFilter(cluster="pg", type="backup"), WHEN + timedelta(days=5)
    )

    assert [part.path for lack in found for part in lack.parts] == [
        "db/pg/dump.sql.manifest.json",
        "db/pg/dump.sql",
    ]
    assert there == 0


def test_a_backup_without_a_manifest_is_copied_as_it_is() -> None:
    _, data = backup("pg", 1)

    assert kinds([data], []) == [["backup"]]


def test_a_backup_of_the_very_moment_that_is_named_is_copied() -> None:
    _, data = source = backup("pg", 1)

    assert [lack.backup for lack in missing_backups(source, [], ALL, since=data.time)[0]] == [data]


def test_a_backup_has_arrived_only_with_its_data_and_its_manifest() -> None:
    manifest, data = source = backup("pg", 1)
    lacks, _ = missing_backups(source, copies([manifest]), ALL)

    assert [not_arrived(lacks, copies(there)) for there in (source, [manifest], [data])] == [
        [],
        [data],
        [data],
    ]


def test_a_recovered_snapshot_is_copied_only_if_its_type_is_asked_for() -> None:
    source = backup("pg", 1, "recovered")

    assert missing_backups(source, [], ALL) == ([], 0)
    assert [
        list(lack.parts) for lack in missing_backups(source, [], SnapshotFilter(type="recovered"))[0]
    ] == [source]


def test_a_backup_without_a_manifest_has_arrived_with_its_data() -> None:
    _, data = backup("pg", 1)
    unproven = replace(data, tags=replace(data.tags, proof=""))
    missing, _ = missing_backups([unproven], [], ALL)

    assert not_arrived(missing, []) == [unproven]
    assert not_arrived(missing, copies([unproven])) == []
