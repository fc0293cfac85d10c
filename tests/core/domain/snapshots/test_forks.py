"""Which backups are from after a fork, and what accepting a branch changes."""

from __future__ import annotations

from dataclasses import replace

import pytest
from made_snapshots import at, backup, data, gap, record

from hasteward.domain.backups.history import needed_for_gaps, open_gaps
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.forks import branch_id, history_tag
from hasteward.domain.snapshots.gaps import FORKED, BackupGap
from hasteward.domain.snapshots.listing import Snapshot, SnapshotType, entries
from hasteward.domain.snapshots.origins import parse_time


def old(number: int) -> str:
    """The tag of a backup of the first primary."""
    return BranchPosition("h", {"line 1": number}).tag


def new(number: int) -> str:
    """The tag of a backup of the server that was promoted at 100."""
    return BranchPosition("h", {"line 2": number}, {"line 1": 100}).tag


OLD_ID = branch_id(data(1, branch=old(1)))
NEW_ID = branch_id(data(1, branch=new(101)))


def history(*tags: str) -> list[Snapshot]:
    return [snapshot for day, tag in enumerate(tags, start=1) for snapshot in backup(day, branch=tag)]


def giving_up(gap_id: str, day: float) -> Snapshot:
    return replace(record(SnapshotType.ACCEPTED, day, settles=gap_id), id=f"accepted{day}")


def branches(snapshots: list[Snapshot]) -> list[str]:
    """The forked branch of each backup, oldest first; in parentheses if it was given up."""
    names = []
    for entry in reversed(entries(snapshots)):
        name = entry.fork.position.name if entry.fork else ""
        names.append(f"({name})" if entry.fork and entry.fork.given_up else name)
    return names


def test_a_failover_without_an_old_primary_is_no_fork() -> None:
    assert branches(history(old(50), "", old(100), new(120), new(110))) == [""] * 5


def test_the_backups_since_the_fork_have_a_gap_that_names_the_other_branch() -> None:
    snapshots = history(old(50), new(120)) + backup(3, branch=old(130), host="db1")
    accept = "hasteward accept -e toy -c box -n db --gap"

    assert branches(snapshots) == ["", "line 2", "line 1"]
    assert open_gaps(entries(snapshots)) == [
        BackupGap(
            id=NEW_ID,
            code=FORKED,
            subject="line 2",
            text="two branches of the cluster have backups: line 1 (backed up by db1) and line 2",
            since=at(3),
            hint="stop the old primary if it still runs, and choose a branch\n"
            f"to keep line 2: {accept} {OLD_ID}\nto keep line 1 (backed up by db1): {accept} {NEW_ID}",
            last_without="day2",
            last_without_time=at(2),
        )
    ]


def test_an_old_primary_without_new_commits_stays_a_rival() -> None:
    snapshots = history(old(100), new(120), old(100), new(130), old(100))

    assert branches(snapshots) == ["", "line 2", "line 1", "line 2", "line 1"]


def test_two_lines_of_one_name_are_branches_that_are_given_up_separately() -> None:
    first = BranchPosition("h", {"line 2": 120}, {"line 1": 100}, starts={"line 2": "100"}).tag
    second = BranchPosition("h", {"line 2": 130}, {"line 1": 90}, starts={"line 2": "90"}).tag
    snapshots = history(new(110), first, second, first)

    assert branches(snapshots) == ["", "line 2 from 100", "line 2 from 90", "line 2 from 100"]
    snapshots.append(giving_up(branch_id(data(1, branch=second)), 5))
    assert branches(snapshots) == ["", "", "(line 2 from 90)", ""]


def test_a_recovery_to_an_earlier_time_forks_from_the_backups_after_that_time() -> None:
    assert branches(history(old(90), old(110), old(120), new(101))) == ["", "line 1", "line 1", "line 2"]


def test_the_clusters_of_a_repository_are_judged_separately() -> None:
    other_cluster = [replace(snapshot, path=f"x{snapshot.path}") for snapshot in backup(2, branch=old(130))]

    assert branches(history(new(120)) + other_cluster) == ["", ""]


def test_a_branch_is_given_up_only_until_its_next_backup() -> None:
    snapshots = [*history(old(50), new(120), old(130)), giving_up(OLD_ID, 3)]
    assert branches(snapshots) == ["", "", "(line 1)"]
    assert open_gaps(entries(snapshots)) == []

    snapshots += backup(4, branch=old(140))
    assert branches(snapshots) == ["", "line 2", "line 1", "line 1"]

    snapshots.insert(0, giving_up(OLD_ID, 5))
    assert branches(snapshots) == ["", "", "(line 1)", "(line 1)"]


def test_backups_that_are_all_given_up_have_no_open_gap() -> None:
    snapshots = [*history(new(120), old(130)), giving_up(OLD_ID, 3), giving_up(NEW_ID, 4)]

    assert branches(snapshots) == ["(line 2)", "(line 1)"]
    assert open_gaps(entries(snapshots)) == []


def test_the_old_primary_closes_no_gap_of_the_new_one() -> None:
    snapshots = history(old(50), new(120)) + backup(3, gap("rows", good_day=2), branch=new(130))
    snapshots += backup(4, branch=old(130))

    assert [gap.id for gap in open_gaps(entries(snapshots))] == [NEW_ID, "rows"]
    snapshots.append(giving_up(OLD_ID, 5))
    assert needed_for_gaps(entries(snapshots))["day2"] == "last without gap rows"


def test_a_backup_without_a_branch_has_no_id_to_give_up() -> None:
    assert branch_id(data(1)) == ""


def own(writer: str, **position: int) -> str:
    """The tag of a backup of a server that tells which line it writes."""
    return BranchPosition("h", position, writes=(writer,)).tag


#: b takes over from a, is rolled back to before that, and writes again
GONE_BACK = (own("a", a=100), own("b", a=100, b=9), own("b", a=50), own("b", a=50, b=3))


def test_a_server_that_has_gone_back_forks_from_no_earlier_backup() -> None:
    assert branches(history(*GONE_BACK)) == [""] * 4


def test_the_tag_history_keeps_the_start_of_a_history_when_the_backups_that_show_it_are_pruned() -> None:
    backups = [data(day, branch=tag) for day, tag in enumerate(GONE_BACK, start=1)]
    tag = history_tag(backups, {})
    oldest = backup(1, branch=GONE_BACK[0])

    assert parse_time(tag) == at(3)
    assert branches(oldest + backup(4, branch=GONE_BACK[3])) == ["a", "a, b"]
    assert branches(oldest + backup(4, branch=GONE_BACK[3], history=tag)) == ["", ""]
    assert history_tag([backups[0], backups[3], data(5, branch=GONE_BACK[3])], {"day4": tag}) == tag


@pytest.mark.parametrize(
    "tags",
    [
        pytest.param([own("a", a=9), ""], id="no position"),
        pytest.param([own("a", a=9), own("b", a=9, b=1)], id="no break"),
        pytest.param([own("a", a=9), "", own("a", a=1)], id="no other writer"),
        pytest.param([own("z", z=9), own("a", a=9), own("a", a=1)], id="no common line"),
    ],
)
def test_the_tag_history_is_set_only_if_an_earlier_backup_could_seem_a_rival(tags: list[str]) -> None:
    assert history_tag([data(day, branch=tag) for day, tag in enumerate(tags, start=1)], {}) == ""
