"""Selecting a capture of a member's files, and converting it to a dump."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from hasteward import Identity, Known, Plan, Unread, hookimpl
from hasteward.domain.capability import Capability, DumpLayout, EngineInfo
from hasteward.domain.errors import InvalidInput, Refused, Unproven
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, SnapshotType
from hasteward.pipelines.backup.escrow import Escrow
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.pipelines.extract.run import extract
from hasteward.pipelines.restore.run import RestoreParameters, RestoreResult, restore
from hasteward.pipelines.snapshots.catalog import find_snapshot, list_backups
from hasteward.pipelines.snapshots.dump_choice import (
    choose_dump,
    dump_and_capture_filters,
    dump_filter,
    is_capture,
)
from hasteward.ports.context import (
    DumpProof,
    DumpSink,
    RestoreOptions,
)
from hasteward.ports.kubernetes import PODS
from hasteward.streams.proof import Algorithm
from hasteward.testing import ToyEngine, ToyWorld, load_engine
from hasteward_commands.export.pipeline import export
from hasteward_kit.processes.sections import SectionWriter
from hasteward_pitr.lineage import StoredLineage
from hasteward_testing.conformance.base import Attempt, everything
from hasteward_testing.faults import Killed
from hasteward_testing.reporter import Approval

ENGINE = load_engine(ToyEngine())
CLUSTER = ToyWorld().cluster
FILES = b"a row of box-2\n" * 40 + b"-- the end\n"
DUMP = b"-- head\n" + FILES
MEMBERS = ["box-1", "box-2", "box-3"]


def captured(world: ToyWorld, files: bytes = FILES) -> str:
    """What a repair saves of box-2."""
    world.with_capture(files)
    return world.repository.listed[-1].id


def with_capture() -> ToyWorld:
    return ToyWorld().with_capture(FILES)


class WithInfo(ToyEngine):
    """A toy engine with a modified `EngineInfo`."""

    def __init__(self, **said: Any) -> None:
        super().__init__()
        self.said = said

    @hookimpl
    def info(self) -> EngineInfo:
        return replace(super().info(), **self.said)


def meant(world: ToyWorld, reference: str = "latest") -> SnapshotEntry:
    wanted = dump_and_capture_filters(ENGINE, ENGINE.layout({}), CLUSTER, 2)
    return find_snapshot(world.repository, reference, *wanted)


def made(world: ToyWorld) -> SnapshotEntry | None:
    return extract(ENGINE, world.context(), CLUSTER, world.repository, meant(world))


def content(world: ToyWorld, entry: SnapshotEntry) -> bytes:
    output = bytearray()

    class Output:
        def write(self, data: memoryview, /) -> object:
            output.extend(data)
            return None

    export(world.context(), world.repository, entry.snapshot.id, SnapshotFilter(), Output())
    return bytes(output)


def pods(world: ToyWorld) -> list[str]:
    return sorted(key[2] for key in world.kubernetes.objects if key[0] == PODS.title)


def restored(world: ToyWorld, snapshot: str = "latest") -> RestoreResult:
    request = RestoreParameters(snapshot, RestoreOptions(instance=2))
    return restore(ENGINE, world.context(), CLUSTER, world.repository, request)


def test_the_dump_of_a_capture_has_its_job_and_its_time_and_leaves_no_pod() -> None:
    world = with_capture()
    capture = meant(world)

    found = made(world)

    assert found is not None
    assert is_capture(ENGINE, capture)
    assert not is_capture(ENGINE, found)
    tags = capture.snapshot.tags
    assert found.snapshot.tags == replace(tags, run=found.snapshot.tags.run, format="toy-1", reason="extract")
    assert found.snapshot.tags.run != tags.run
    assert (found.snapshot.time, found.snapshot.path) == (capture.snapshot.time, "db/box/2-toy.txt")
    assert [one.snapshot.id for one in world.proven()] == sorted(
        [found.snapshot.id, capture.snapshot.id], reverse=True
    )
    assert content(world, found) == DUMP
    assert pods(world) == MEMBERS


def test_the_dump_of_a_capture_is_made_only_once() -> None:
    world = with_capture()
    capture = meant(world)
    first = made(world)
    writes = len(world.kubernetes.writes)

    again = extract(ENGINE, world.context(), CLUSTER, world.repository, capture)

    assert first is not None
    assert again is not None
    assert again.snapshot.id == first.snapshot.id
    assert len(world.kubernetes.writes) == writes


def test_an_engine_that_makes_no_dump_of_files_says_how_to_get_at_them() -> None:
    """An older dump is never substituted: it lacks the data for which the files were captured."""
    world = with_capture()
    files = meant(world)
    unable = load_engine(ToyEngine(lacks=[Capability.EXTRACT]))

    for reference in ("latest", files.snapshot.id):
        with pytest.raises(InvalidInput, match="toy cannot turn them into a dump") as refused:
            restore(
                unable,
                world.context(),
                CLUSTER,
                world.repository,
                RestoreParameters(reference, RestoreOptions(instance=2)),
            )
        assert refused.value.code == "snapshot.files"
        assert refused.value.hint == (
            f"hasteward export -e toy -c box -n db -i 2 --snapshot {files.snapshot.short_id} --raw -o toy.tar"
        )
    world.clock.sleep(1)
    backup(ENGINE, world.context(), CLUSTER, world.repository, BackupOptions("diverged", 2))  # type: ignore[arg-type]

    newer = choose_dump(unable, world.repository, "latest", ENGINE.layout({}), cluster=CLUSTER, instance=2)

    assert not is_capture(ENGINE, newer)
    assert pods(world) == MEMBERS


def test_latest_prefers_files_to_the_dump_of_the_same_run_and_their_dump_to_both() -> None:
    world = ToyWorld()
    context = world.context()
    options = BackupOptions("diverged", 2, reason="escrow")  # type: ignore[arg-type]
    backup(ENGINE, context, CLUSTER, world.repository, options)
    dump = meant(world)
    escrow = Escrow(ENGINE, context, CLUSTER, world.repository)

    def produce(sink: DumpSink) -> DumpProof:
        writer = SectionWriter(context, sink, Algorithm.SHA256)
        writer.text("files", "", FILES)
        return DumpProof("box-2", "1", writer.sections)

    files = escrow.save(2, "toy.tar", "physical", produce)

    assert not is_capture(ENGINE, dump)
    assert meant(world).snapshot.id == files
    found = made(world)
    assert found is not None
    assert meant(world).snapshot.id == found.snapshot.id
    assert meant(world, dump.snapshot.id) == dump
    assert meant(world, files).snapshot.id == files


def test_the_dump_of_an_old_capture_is_not_newer_than_a_younger_one() -> None:
    world = with_capture()
    old = meant(world)
    young = captured(world, b"younger\n-- the end\n")

    made_of_old = extract(ENGINE, world.context(), CLUSTER, world.repository, old)

    assert made_of_old is not None
    assert meant(world).snapshot.id == young


def test_the_files_are_selected_if_only_they_are_requested() -> None:
    world = with_capture()
    capture = meant(world)
    found = made(world)
    assert found is not None
    files = ENGINE.info.capture
    assert files is not None

    assert find_snapshot(world.repository, "latest", dump_filter(files, CLUSTER, 2)) == capture


def test_a_snapshot_of_another_kind_is_refused_with_the_possible_choices() -> None:
    world = with_capture()
    normal = backup(ENGINE, world.context(), CLUSTER, world.repository, BackupOptions())

    with pytest.raises(InvalidInput, match=r"not of db/box/2-toy.txt or db/box/2-toy.tar"):
        meant(world, normal.snapshot)


def test_a_restore_of_a_capture_makes_its_dump_and_takes_that() -> None:
    world = with_capture()

    result = restored(world)

    assert world.content() == FILES
    assert result.snapshot == meant(world).snapshot.id
    assert [plan.title for plan in world.approval.plans] == ["make a dump of the files", "restore toy/db/box"]
    assert pods(world) == MEMBERS


def test_a_dry_run_of_a_capture_restore_shows_the_first_plan_and_touches_nothing() -> None:
    world = with_capture()
    world.approval = Approval(answer=False)
    before = world.picture()

    result = restored(world)

    assert result.dry_run
    assert world.picture() == before
    assert [plan.title for plan in world.approval.plans] == ["make a dump of the files"]


def test_an_unproven_capture_is_refused() -> None:
    world = with_capture()
    capture = meant(world).snapshot
    world.repository.listed = [one for one in world.repository.listed if one.tags.type != "manifest"]

    with pytest.raises(Refused, match="is unproven"):
        restored(world, capture.id)

    assert pods(world) == MEMBERS


def test_a_changed_byte_of_a_capture_becomes_no_dump() -> None:
    world = with_capture()
    capture = meant(world).snapshot.id
    stored = bytearray(world.repository.files[capture])
    stored[77] ^= 1
    world.repository.files[capture] = bytes(stored)

    with pytest.raises(Unproven):
        made(world)

    assert len(world.proven()) == 1
    assert pods(world) == MEMBERS


def test_an_engine_can_prefer_the_dump_of_the_same_run_unless_the_last_commits_are_needed() -> None:
    engine = load_engine(WithInfo(prefers_dump=True))
    world = ToyWorld()
    context = world.context()
    dump = backup(engine, context, CLUSTER, world.repository, BackupOptions(SnapshotType.DIVERGED, 2))

    def produce(sink: DumpSink) -> DumpProof:
        writer = SectionWriter(context, sink, Algorithm.SHA256)
        writer.text("files", "", FILES)
        return DumpProof("box-2", "1", writer.sections)

    files = Escrow(engine, context, CLUSTER, world.repository).save(2, "toy.tar", "physical", produce)
    latest = partial(
        choose_dump, engine, world.repository, "latest", engine.layout({}), cluster=CLUSTER, instance=2
    )

    assert latest().snapshot.id == dump.snapshot
    assert latest(needs_last_commits=True).snapshot.id == files
    world.with_capture(FILES)
    assert is_capture(engine, latest())


def test_an_engine_without_captures_means_dumps_alone() -> None:
    plain = load_engine(WithInfo(capture=None))
    layout = plain.layout({})

    assert dump_and_capture_filters(plain, layout, CLUSTER, 2) == (dump_filter(layout, CLUSTER, 2),)
    assert dump_and_capture_filters(ENGINE, layout, CLUSTER, None) == (dump_filter(layout, CLUSTER, None),)


def _judge(each: Attempt) -> list[str]:
    """What is wrong after an attempt to make the dump, and after the next one."""
    wrong = [each.wrong_end] if each.wrong_end else []
    world = each.world
    killed = isinstance(each.error, Killed)
    if pods(world) != MEMBERS and not killed:
        wrong.append(f"{each.fault}: the scratch server stays")
    world.next_run()
    dumps = [one for one in list_backups(world.repository, SnapshotFilter(reason="extract")) if one.proven]
    if len(dumps) not in ({0, 1} if killed else {0} if each.error else {1}):
        wrong.append(f"{each.fault}: {len(dumps)} dumps count, and it ended with {each.error}")
    found = made(world) if is_capture(ENGINE, meant(world)) else meant(world)
    if found is None or content(world, found) != DUMP:
        wrong.append(f"{each.fault}: the next run did not make it")
    return wrong


def test_a_dump_of_a_capture_that_fails_or_is_killed_is_not_there() -> None:
    """Fail every call in every way, cut every stream at every point, and kill the run before every call."""
    attempts = list(everything(with_capture, made))

    assert [text for each in attempts for text in _judge(each)] == []
    assert len(attempts) > 100


@pytest.mark.always
def test_a_restore_of_a_capture_that_fails_or_is_killed_leaves_the_old_or_the_new() -> None:
    wrong: list[str] = []
    for each in everything(with_capture, restored):
        wrong += [each.wrong_end] if each.wrong_end else []
        world = each.world
        world.next_run()
        restored(world)
        if world.content() != FILES:
            wrong.append(f"{each.fault}: the next run did not bring it back")

    assert wrong == []


def test_files_in_the_format_of_a_dump_do_not_make_a_capture_of_every_dump() -> None:
    """An engine may store both in one format; then the path distinguishes them."""
    world = ToyWorld(engine=WithInfo(capture=DumpLayout("toy.tar", "toy-1")))
    world.backup(world.engine)

    assert world.restore(world.engine).outcome.restored == ("box",)


class Identified(ToyEngine):
    identity = Identity({"system": "1"}, Known(value=True, source="toy"))

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        return self.identity


def test_no_dump_is_made_of_a_capture_that_may_be_of_another_cluster() -> None:
    toy = Identified()
    world = ToyWorld(engine=toy).with_capture(FILES)
    toy.identity = Identity(data=Unread("it is down"))
    request = RestoreParameters(options=RestoreOptions(instance=2))

    with pytest.raises(Refused, match="this one could not be identified"):
        restore(world.engine, world.context(), CLUSTER, world.repository, request)

    assert world.approval.plans == []


def test_the_origin_of_a_capture_is_recorded_only_when_its_restore_is_confirmed(tmp_path: Path) -> None:
    toy, lineage = Identified(), StoredLineage(tmp_path / "restored.json")
    world = ToyWorld(engine=toy)
    request = RestoreParameters(captured(world), RestoreOptions(instance=2), lineage=lineage)
    toy.identity = replace(toy.identity, identifiers={"system": "2"})

    def only_the_dump(plan: Plan) -> bool:
        return plan.title == "make a dump of the files"

    restore(world.engine, replace(world.context(), approve=only_the_dump), CLUSTER, world.repository, request)
    assert lineage.origin({"system": "2"}) == {}

    restore(world.engine, world.context(), CLUSTER, world.repository, request)
    assert lineage.origin({"system": "2"}) == {"system": "1"}
