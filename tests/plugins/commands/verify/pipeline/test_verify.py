"""A restore drill: what is compared, what a verdict is about, and what becomes of a damaged snapshot."""

from __future__ import annotations

import contextlib
import errno
import json
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest
from made_engines import made_engine

from hasteward.domain.errors import (
    ExitCode,
    HastewardError,
    Interrupted,
    InvalidInput,
    Refused,
    RunFailed,
    Unproven,
    Untried,
)
from hasteward.domain.events import PhaseStarted, Progress, StepDone, Warned
from hasteward.domain.recovery.request import LATEST_VERIFIED
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.pipelines.snapshots.catalog import find_snapshot, list_backups
from hasteward.testing import Approval, ToyEngine, ToyWorld
from hasteward_commands.verify.pipeline import run, scratch_restore
from hasteward_commands.verify.pipeline.run import VerifyParameters
from hasteward_commands.verify.pipeline.verdict import VerifyResult

END = b"-- the end\n"
ROWS = b"a 1\na 2\nb 3\n" + END
#: enough for a line of progress
MANY = (b"a " + b"x" * 997 + b"\n") * 5000 + END


@pytest.fixture
def world() -> ToyWorld:
    """A cluster with two tables, and a backup of it."""
    return saved(ToyWorld(rows=ROWS))


def saved(world: ToyWorld) -> ToyWorld:
    world.backup(world.engine)
    return world


def newest(world: ToyWorld) -> SnapshotEntry:
    return list_backups(world.repository, SnapshotFilter())[0]


def verify(world: ToyWorld) -> VerifyResult:
    try:
        return world.verify(world.engine)
    finally:
        assert world.helpers == []


def restores(world: ToyWorld, rows: bytes) -> None:
    """From now on, a scratch server holds these rows after a restore."""

    def run(program: str) -> None:
        if program == "toydump":
            for name in world.helpers:
                world.servers.files[name]["live"] = rows

    world.servers.on_run = run


def loading(world: ToyWorld, act: Callable[[], None]) -> None:
    """From now on, this happens when a scratch server loads rows."""
    world.servers.on_run = lambda program: act() if program == "toyload" else None


def fails(world: ToyWorld, error: Exception) -> None:
    def fail() -> None:
        raise error

    loading(world, fail)


def tamper(world: ToyWorld, change: Callable[[bytes], bytes]) -> None:
    """Replace a snapshot's bytes, keeping its tags."""
    snapshot = newest(world).snapshot
    data = change(world.repository.files[snapshot.id])
    world.repository.files[snapshot.id] = data
    at = world.repository.listed.index(snapshot)
    world.repository.listed[at] = replace(snapshot, size=len(data))


def test_an_identical_restore_is_verified_and_the_verdict_is_stored(world: ToyWorld) -> None:
    loading(world, lambda: world.clock.sleep(90))

    result = verify(world)

    assert (result.result, result.differences, result.restore_seconds) == (VerdictResult.VERIFIED, (), 90)
    entry = newest(world)
    assert entry.verified
    assert entry.forecast == 90
    (stored,) = [one for one in world.repository.listed if one.id == result.verdict]
    assert stored.path == "db/box/toy.txt.verdict.json"
    assert json.loads(world.repository.files[stored.id])["snapshot"] == entry.snapshot.id


def test_what_differs_is_named_and_a_later_drill_may_say_otherwise(world: ToyWorld) -> None:
    restores(world, b"a 1\nb 4\nc 5\n" + END)

    found = verify(world)

    assert found.result is VerdictResult.DIFFERS
    assert found.differences == (
        "table a: 1 instead of 2",
        "table b: not the same",
        "table c is not in the snapshot",
    )
    assert not newest(world).verified
    restores(world, ROWS)
    verify(world)
    assert newest(world).verified


def test_what_a_restore_loses_is_missing(world: ToyWorld) -> None:
    restores(world, END)

    assert verify(world).differences == ("table a is missing", "table b is missing")


def test_a_backup_that_loads_but_cannot_be_inspected_is_sealed() -> None:
    world = saved(ToyWorld(engine=ToyEngine(sealed=True)))

    assert verify(world).result is VerdictResult.SEALED
    assert not newest(world).verified


def test_a_dry_run_stores_nothing(world: ToyWorld) -> None:
    before = list(world.repository.listed)
    world.approval = Approval(answer=False)

    result = verify(world)

    assert result.result is None
    assert world.repository.listed == before


def test_a_dry_run_neither_reads_nor_judges_a_snapshot_of_the_wrong_size(world: ToyWorld) -> None:
    tamper(world, lambda data: data[:-1])
    before = list(world.repository.listed)
    world.approval = Approval(answer=False)

    result = verify(world)

    assert (result.result, result.differences) == (None, ())
    assert world.repository.listed == before
    assert [len(plan.steps) for plan in world.approval.plans] == [2]


@pytest.mark.parametrize("size_is_listed", [True, False])
def test_bytes_after_the_end_of_the_dump_are_named(world: ToyWorld, *, size_is_listed: bool) -> None:
    tamper(world, lambda data: data + b"more")
    if not size_is_listed:
        world.repository.listed[:] = [replace(one, size=None) for one in world.repository.listed]

    result = verify(world)

    assert result.result is VerdictResult.DIFFERS
    assert result.differences == ("the file in the repository is longer than what was dumped",)


def test_the_newest_verified_one_is_not_always_the_newest(world: ToyWorld) -> None:
    first = newest(world)
    with pytest.raises(InvalidInput, match="holds no verified backup"):
        find_snapshot(world.repository, LATEST_VERIFIED, SnapshotFilter(type="backup"))
    verify(world)
    world.servers.live = b"a 1\n" * 10 + END
    second = newest(saved(world))

    chosen = find_snapshot(world.repository, LATEST_VERIFIED, SnapshotFilter(type="backup"))

    assert (chosen.snapshot.id, chosen.verified) == (first.snapshot.id, True)
    assert second.snapshot.id != first.snapshot.id


@pytest.mark.parametrize(
    ("change", "named"),
    [
        (lambda data: data.replace(b"2", b"7"), ("body box in the repository differs from what was dumped",)),
        (lambda data: data.replace(b"head", b""), ("head in the repository differs from what was dumped",)),
        (
            lambda data: data.replace(b"head", b"tail").replace(b"3", b"8"),
            (
                "head in the repository differs from what was dumped",
                "body box in the repository differs from what was dumped",
            ),
        ),
        (lambda data: data[:-1], ("body box: its end in the repository differs from what was dumped",)),
    ],
)
def test_a_snapshot_that_was_tampered_with_differs_by_name(
    world: ToyWorld, change: Callable[[bytes], bytes], named: tuple[str, ...]
) -> None:
    tamper(world, change)

    result = verify(world)

    assert (result.result, result.differences) == (VerdictResult.DIFFERS, named)


@pytest.mark.parametrize(
    "error",
    [
        RunFailed("the disk is full"),
        Unproven("the connection was lost"),
        Refused("no plugin", hint="install it"),
    ],
)
def test_a_restore_that_fails_without_a_fault_of_the_snapshot_is_no_verdict(
    world: ToyWorld, error: HastewardError
) -> None:
    fails(world, error)

    with pytest.raises(Untried) as caught:
        verify(world)

    assert (caught.value.code, caught.value.exit_code) == ("verify.untried", ExitCode.DEPENDENCY)
    assert caught.value.message.endswith(f"could not be tested, so it has no verdict: {error.message}")
    assert caught.value.hint.startswith(error.hint or "provide what is missing")
    assert newest(world).verdict is None


@pytest.mark.parametrize(("number", "raised"), [(errno.ENOSPC, Untried), (errno.EBADF, OSError)])
def test_a_full_temporary_folder_is_no_internal_error(
    world: ToyWorld, number: int, raised: type[Exception]
) -> None:
    fails(world, OSError(number, "the cause"))

    with pytest.raises(raised, match="the cause"):
        verify(world)

    assert newest(world).verdict is None


def test_what_a_restore_leaves_in_the_scratch_server_is_no_warning(
    world: ToyWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    drill = world.engine.hooks.drill
    skipped = Warned("restore.left_out", "a view is left out")

    def warning(**arguments: Any) -> object:
        for event in (Warned("restore.left", "the next restore drops it"), skipped):
            arguments["context"].reporter.emit(event)
        return drill(**arguments)

    monkeypatch.setattr(world.engine.hooks, "drill", warning)

    verify(world)

    assert [one for one in world.reporter.events if isinstance(one, Warned)] == [skipped]


def test_a_drill_leaves_out_only_the_steps_that_are_marked_as_of_live_data(
    world: ToyWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    drill = world.engine.hooks.drill
    events = (
        PhaseStarted("restore", "loading beside the old rows", of_live_data=True),
        StepDone("restore", "loaded the schema live"),
        StepDone("restore", "the rows are in use", of_live_data=True),
    )

    def reporting(**arguments: Any) -> object:
        for event in events:
            arguments["context"].reporter.emit(event)
        return drill(**arguments)

    monkeypatch.setattr(world.engine.hooks, "drill", reporting)

    verify(world)

    assert [event for event in world.reporter.events if event in events] == [events[1]]


def test_a_drill_that_could_not_be_tried_leaves_the_earlier_verdict(world: ToyWorld) -> None:
    verify(world)
    fails(world, RunFailed("out of memory"))

    with pytest.raises(Untried):
        verify(world)

    assert newest(world).verified


def test_a_drill_that_is_interrupted_says_so(world: ToyWorld) -> None:
    fails(world, Interrupted("it was interrupted"))

    with pytest.raises(Interrupted):
        verify(world)


@pytest.mark.parametrize("code", ["restore.counts", "verify.unloadable"])
def test_objects_that_do_not_come_back_are_a_fault_of_the_snapshot(world: ToyWorld, code: str) -> None:
    fails(world, Unproven("tables: 3 instead of 4", code=code))

    assert verify(world).differences == ("tables: 3 instead of 4",)


def test_an_object_that_cannot_be_created_is_a_verdict_that_says_how_to_get_the_rows(world: ToyWorld) -> None:
    fails(world, RunFailed("index i fails", code="restore.object_failed"))

    result = verify(world)

    assert result.result is VerdictResult.DIFFERS
    assert result.differences == ("index i fails; a restore with --force gets the rows back without it",)


def test_a_large_dump_reports_progress() -> None:
    world = saved(ToyWorld(rows=MANY))

    verify(world)

    assert [one.phase for one in world.reporter.events if isinstance(one, Progress)][-1] == "verify"


def test_a_verdict_that_cannot_be_stored_is_said_all_the_same(world: ToyWorld) -> None:
    def refuse(call: str) -> None:
        if call == "save":
            raise RunFailed("it is read-only")

    world.repository.on_call = refuse
    result = verify(world)

    assert (result.result, result.verdict) == (VerdictResult.VERIFIED, "")
    said = [one for one in world.reporter.events if isinstance(one, Warned)]
    assert said == [Warned("verify.not_stored", "the verdict is not stored: it is read-only")]


def test_a_snapshot_in_another_format_is_refused(world: ToyWorld) -> None:
    other = replace(world.engine.info, dump_format="toy-2")
    world.engine = made_engine(other, world.toy, frozenset({"dump", "drill"}))

    with pytest.raises(Refused, match=f"{newest(world).snapshot.short_id} has format toy-1"):
        verify(world)


def test_a_guard_of_the_engine_refuses_a_drill_under_its_own_code(
    world: ToyWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    @contextlib.contextmanager
    def guarded(**_: object) -> Iterator[None]:
        raise Refused("it is the namespace of the cluster", code="drill.namespace")
        yield

    engine = world.engine
    monkeypatch.setattr(engine.hooks, "drill", guarded)

    with pytest.raises(Refused) as caught:
        world.verify(engine)

    assert caught.value.code == "drill.namespace"


def test_what_the_server_has_only_reworded_is_no_difference(
    world: ToyWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    engine = world.engine
    drill = engine.hooks.drill

    @contextlib.contextmanager
    def rewording(**arguments: Any) -> Iterator[Any]:
        with drill(**arguments) as server:
            monkeypatch.setattr(
                type(server), "reworded", lambda _, was, _now: list(was.things()), raising=False
            )
            yield server

    restores(world, b"a 1\na 9\nb 3\n" + END)
    assert world.verify(engine).differences
    monkeypatch.setattr(engine.hooks, "drill", rewording)

    assert world.verify(engine).differences == ()


@pytest.mark.parametrize(("rows", "saves"), [(ROWS, 1), (b"a 9\n" + END, 2)], ids=["verified", "differs"])
def test_restic_opens_the_repository_while_the_server_works_and_stores_only_the_true_verdict(
    world: ToyWorld, rows: bytes, saves: int
) -> None:
    restores(world, rows)
    before = len(world.repository.listed)
    #: each start of restic, with the number of scratch servers at that moment
    starts: list[tuple[str, int]] = []

    def note(call: str) -> None:
        if call in {"read", "save"}:
            starts.append((call, len(world.helpers)))

    world.repository.on_call = note
    request = VerifyParameters(options=world.drill, early=True)
    result = run.verify(world.engine, world.context(), world.cluster, world.repository, request)

    assert starts == [("read", 0), *[("save", 1)] * saves]
    assert [stored.tags.verdict for stored in world.repository.listed[before:]] == [result.result]
    assert (result.result is VerdictResult.VERIFIED) == (rows == ROWS)


def test_no_restic_waits_for_the_verdict_on_a_large_dump(
    world: ToyWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(scratch_restore, "_SOON_READ_BACK", 1)
    calls: list[str] = []
    world.repository.on_call = world.servers.on_run = calls.append

    verify(world)

    assert [call for call in calls if call in {"toydump", "save"}] == ["toydump", "save"]
