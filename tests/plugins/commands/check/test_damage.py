from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags, manifest_path
from hasteward_commands.check.damage import DamagedBackup, DamagedPart, by_cluster, find_damaged_backups

FIRST = datetime(2026, 1, 2, tzinfo=UTC)


def _snapshot(kind: str, day: int, proof: str = "commit-1") -> Snapshot:
    tags = SnapshotTags("toy", "box", "db", kind, run=f"r{day}", proof=proof)
    path = "db/box/toy.txt"
    name = f"{kind}{day}"
    where = manifest_path(path) if kind == "manifest" else path
    return Snapshot(name, FIRST + timedelta(days=day), where, tags, f"tree of {name}")


def _backup(day: int) -> list[Snapshot]:
    return [_snapshot("manifest", day), _snapshot("backup", day)]


def _lacks(found: list[DamagedBackup]) -> list[tuple[str, DamagedPart]]:
    return [(one.snapshot.id, one.lack) for one in found]


def test_intact_backups_are_not_listed() -> None:
    assert find_damaged_backups([*_backup(1), *_backup(2)], ()) == []


def test_each_backup_is_told_with_what_it_lacks_newest_first() -> None:
    there = [*_backup(1), *_backup(2), _snapshot("backup", 3), _snapshot("manifest", 4)]
    other = _snapshot("backup", 5, proof="")

    assert _lacks(find_damaged_backups([*there, other], ("backup1", "manifest2"), seen=["manifest4"])) == [
        ("manifest4", DamagedPart.SNAPSHOT),
        ("backup3", DamagedPart.MANIFEST),
        ("backup2", DamagedPart.MANIFEST),
        ("backup1", DamagedPart.DATA),
    ]


def test_without_an_index_nothing_restores() -> None:
    assert _lacks(find_damaged_backups(_backup(1), (), no_index=True)) == [("backup1", DamagedPart.INDEX)]


def test_a_copy_in_the_same_repository_shares_the_damage() -> None:
    copy = _snapshot("backup", 1)
    again = Snapshot("again", copy.time, copy.path, copy.tags, copy.tree)

    assert {one.snapshot.id for one in find_damaged_backups([*_backup(1), again], ("backup1",))} == {
        "backup1",
        "again",
    }


def test_each_cluster_counts_its_intact_and_its_total_backups() -> None:
    other = _snapshot("backup", 5, proof="")
    there = [*_backup(1), *_backup(2), _snapshot("manifest", 3), other]
    (left,) = by_cluster(there, find_damaged_backups(there, ("backup2",), seen=["manifest3"]))

    assert (left.engine, left.namespace, left.cluster, left.count) == ("toy", "db", "box", 3)
    assert [one.id for one in left.whole] == ["backup1"]


def test_a_backup_without_its_manifest_still_counts() -> None:
    (cluster,) = by_cluster([*_backup(1), _snapshot("backup", 2)], [])

    assert cluster.count == 2


def test_a_backup_of_which_only_the_manifest_is_left_is_counted_and_not_whole() -> None:
    there = [*_backup(1), _snapshot("manifest", 2)]

    (cluster,) = by_cluster(there, find_damaged_backups(there, (), seen=["manifest2"]))

    assert (cluster.count, cluster.whole) == (2, (there[1],))


def test_the_manifest_of_a_run_that_never_became_a_backup_is_no_damage() -> None:
    there = [*_backup(1), _snapshot("manifest", 2)]

    assert find_damaged_backups(there, (), seen=["manifest1"]) == []
    assert [one.count for one in by_cluster(there, [])] == [1]


def test_a_verdict_shows_that_a_manifest_had_a_backup() -> None:
    verdict = _snapshot("verdict", 3)
    verdict = replace(verdict, tags=replace(verdict.tags, subject="tree of backup2-tree of manifest2"))

    assert _lacks(find_damaged_backups([_snapshot("manifest", 2), verdict], ())) == [
        ("manifest2", DamagedPart.SNAPSHOT)
    ]


def test_a_copy_that_has_brought_the_verdict_but_not_yet_the_data_is_no_damage() -> None:
    verdict = _snapshot("verdict", 3)
    verdict = replace(verdict, tags=replace(verdict.tags, subject="tree of backup2-tree of manifest2"))

    assert find_damaged_backups([_snapshot("manifest", 2), replace(verdict, copied=True)], ()) == []


def test_only_the_backups_that_a_prune_has_announced_may_be_missing() -> None:
    removal = _snapshot("removal", 3)
    removal = replace(removal, tags=SnapshotTags("", "", "", "removal", subject="manifest1"))
    there = [_snapshot("manifest", 1), _snapshot("manifest", 2), removal]

    assert _lacks(find_damaged_backups(there, (), seen=["manifest1", "manifest2"])) == [
        ("manifest2", DamagedPart.SNAPSHOT)
    ]
