"""Which restore of several directories an undo means, and what restores and undos exchange."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Refused, Restores
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.facts import RestoreFolder, Traces
from hasteward_standalone.files.plan.scope import (
    FileSelection,
    SwapScope,
    entries_to_restore,
    with_sidecar_names,
)
from hasteward_standalone.files.plan.undo import caution, interrupted_restore, last_common_restore, undo_scope

FIRST, SECOND = (RestoreFolder(f".hasteward-old-2026010{day}T000000Z", f"r{day}") for day in (1, 2))
UNDO = replace(SECOND, undoes="r1")


def after(*runs: RestoreFolder) -> Traces:
    """A directory that has recorded these runs, and has kept what they replaced."""
    record = Restores()
    for one in runs:
        record = record.swapped(one.run, one.job, undo=bool(one.undoes))
    return Traces(record.text, kept=runs)


@pytest.mark.parametrize(
    ("directories", "run"),
    [
        ([after(FIRST), after(FIRST)], ""),
        ([Traces(half=FIRST)], "r1"),
        ([Traces(half=UNDO)], "r1"),
        ([after(FIRST), Traces(leftovers=(FIRST,))], "r1"),
        ([after(FIRST, SECOND), Traces(leftovers=(FIRST,))], ""),
        ([replace(after(FIRST, UNDO), kept=(UNDO,)), after(FIRST)], "r1"),
        ([Traces(kept=(UNDO,)), Traces(kept=(FIRST,))], "r1"),
    ],
)
def test_a_run_that_stopped_within_or_between_directories_is_the_one_to_undo(
    directories: list[Traces], run: str
) -> None:
    assert interrupted_restore(directories) == run


def test_the_record_tells_the_last_restore_and_without_one_the_time() -> None:
    assert last_common_restore({"/a": after(SECOND), "/b": after(SECOND, FIRST)}) == "r1"
    assert last_common_restore({"/a": Traces(kept=(SECOND,)), "/b": Traces(kept=(FIRST,))}) == "r2"


@pytest.mark.parametrize(
    ("other", "code", "why"),
    [
        (after(SECOND), "undo.older", "last changed were /a by run r1, /b by run r2"),
        (replace(after(FIRST), kept=()), "undo.nothing_kept", "run r1 has replaced in /b were deleted"),
    ],
)
def test_an_undo_that_would_reach_only_some_directories_must_be_named(
    other: Traces, code: str, why: str
) -> None:
    with pytest.raises(Refused, match=why) as refusal:
        last_common_restore({"/a": after(FIRST), "/b": other})

    assert refusal.value.code == code


def test_an_undo_goes_around_what_must_stay_and_enters_nothing_that_was_not_restored() -> None:
    live = {"app": True, "app/new": False, "app/mount": True, "other": True, "other/file": False}

    scope = undo_scope(
        SwapScope(("app",)), live, {"app": True, "app/old": False}, ["app/mount", "other/mount"]
    )

    assert scope == SwapScope(("app/new", "app/old"), ("app",))


def test_an_undo_takes_away_new_files_but_no_excluded_database_or_its_log() -> None:
    live = dict.fromkeys(("new", "cache.db", "cache.db-wal"), False)

    assert undo_scope(SwapScope(("old",), ("",), ("*.db",)), live, {}, []).paths == ("new", "old")


def test_a_selected_database_brings_its_log_and_another_file_nothing() -> None:
    wanted = FileSelection(Patterns(("a/db", "a/note")), Patterns(("*-wal",)), databases=["a/db"])
    saved = {"a": True} | dict.fromkeys(("a/db", "a/db-wal", "a/note", "a/note-shm", "a/lone-wal"), False)

    assert [*filter(wanted.extracted.matches, saved)] == ["a/db", "a/db-wal", "a/note", "a/note-shm"]
    assert with_sidecar_names(saved) == ["a/db", "a/note"]
    assert [*entries_to_restore(wanted, saved)] == ["a", "a/db", "a/db-wal", "a/note"]


def test_a_volume_inside_a_directory_is_swapped_by_itself() -> None:
    scope, parts = SwapScope(("file", "volume/file"), complete=("volume",)), ("", "volume")

    outer, inner = (scope.within(part, parts) for part in parts)

    assert outer == SwapScope(("file",), (), Patterns.exactly(["volume"]).relative)
    assert inner == SwapScope(("file",), ("",), (), "volume")
    assert (outer.partial, inner.partial) == (True, False)


def test_without_kept_files_only_a_restore_that_is_undone_leaves_nothing_to_undo() -> None:
    discarded = replace(after(FIRST), kept=())

    assert last_common_restore({"/a": discarded, "/b": replace(after(FIRST, UNDO), kept=(UNDO,))}) == ""
    with pytest.raises(Refused, match="run r1 cannot be undone"):
        last_common_restore({"/a": discarded})


def test_a_swap_takes_what_is_in_its_paths_unless_that_is_excluded() -> None:
    scope = SwapScope(("db", "page"), exclude=("db/cache",))

    taken = [path for path in ("page", "db/app.db", "db/cache", "other") if scope.takes(path)]

    assert taken == ["page", "db/app.db"]


def test_discard_is_cautioned_about_every_copy_that_leads_back_to_before_the_first_try() -> None:
    killed = Restores().swapped(FIRST.run, FIRST.job, ends_later=True)
    repeated = killed.swapped(SECOND.run, SECOND.job).text
    swapped_twice = Traces(repeated, kept=(FIRST, SECOND))
    not_reached = after(SECOND)
    both = (swapped_twice, not_reached)
    is_original = "it has the data from before a restore that was interrupted and run again"
    discarded = Traces(repeated, kept=(SECOND,))

    assert caution(both, swapped_twice, FIRST.run) == is_original
    assert caution(both, not_reached, SECOND.run) == is_original
    assert caution(both, swapped_twice, SECOND.run).startswith("an undo needs it")
    assert caution([discarded], discarded, SECOND.run) == ""
