"""Which backup ``latest`` means after things have happened, and that it stays while it is read."""

from __future__ import annotations

import io
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from hasteward import DumpProof, InvalidInput, Plan, Refused, RestoreOptions, Unproven, Warned, hookimpl
from hasteward.domain.snapshots.listing import SnapshotFilter
from hasteward.pipelines.backup.run import BackupOptions, save_dump
from hasteward.pipelines.restore.run import RestoreParameters, restore
from hasteward.pipelines.snapshots.dump_choice import choose_dump
from hasteward.testing import ToyWorld
from hasteward_commands.export.pipeline import export
from hasteward_testing.toy.engine import ToyEngine

DAY = 86400


class Changing(ToyEngine):
    """Its catalog has `databases`. It flags `loading` before its dump, and `too_late` after it."""

    databases: tuple[str, ...] = ("box", "api")
    loading: tuple[str, ...] = ()
    too_late: tuple[str, ...] = ()

    @hookimpl
    def dump(self, context: Any, cluster: Any, sink: Any, options: Any) -> DumpProof:
        options.flag_incomplete(self.loading)
        proof = super().dump(context, cluster, sink, options)
        options.flag_incomplete(self.too_late)
        return replace(proof, catalog={"databases": {name: {} for name in self.databases}})


@pytest.fixture
def world() -> ToyWorld:
    return ToyWorld(engine=Changing())


def nightly(world: Any, nights: int = 1, **state: tuple[str, ...]) -> str:
    """Back up for some nights; returns the last snapshot."""
    vars(world.toy).update(state)
    for _ in range(nights):
        world.clock.step(DAY)
        snapshot: str = world.backup(world.engine).snapshot
    return snapshot


def latest(world: Any, *databases: str) -> str:
    asked = {"databases": databases, "tell": world.reporter.emit, "now": world.clock.now()}
    layout = world.engine.layout({})
    return choose_dump(
        world.engine, world.repository, "latest", layout, cluster=world.cluster, instance=None, **asked
    ).snapshot.id


def warned(world: Any, code: str) -> str:
    return [
        event.text for event in world.reporter.events if isinstance(event, Warned) and event.code == code
    ][-1]


def test_a_flagged_backup_is_latest_only_for_the_other_databases(world: Any) -> None:
    whole, flagged = nightly(world), nightly(world, 3, loading=("api",))

    assert [latest(world, "api"), latest(world, "box")] == [whole, flagged]
    assert world.restore(world.engine).snapshot == whole
    assert "3 days old. ALL databases are that old" in world.approval.plans[-1].notes[-1]


def test_a_flagged_backup_is_restored_by_id_only(world: Any) -> None:
    flagged = nightly(world, loading=("box",))

    with pytest.raises(Refused, match="there is no better backup"):
        latest(world)
    restore(world.engine, world.context(), world.cluster, world.repository, RestoreParameters(flagged))

    assert warned(world, "backup.incomplete") in world.approval.plans[-1].notes


def test_a_flag_after_the_first_byte_saves_nothing(world: Any) -> None:
    with pytest.raises(Unproven, match="after the dump had begun"):
        nightly(world, too_late=("api",))

    assert world.repository.listed == []


@pytest.mark.parametrize("nights", [1, 11])
def test_a_dropped_database_comes_from_its_last_backup(world: Any, nights: int) -> None:
    last = nightly(world, 6)
    nightly(world, nights, databases=("api",))

    assert world.restore(world.engine, RestoreOptions(databases=("box",))).snapshot == last
    assert f"lacks database box, so an older one is used: {last[:8]}" in world.approval.plans[-1].notes[-1]


def test_a_damaged_manifest_does_not_end_the_search(world: Any) -> None:
    sound, damaged = nightly(world), nightly(world)
    world.repository.files[world.proven()[0].manifest_id] = b"{"
    nightly(world, databases=("box",))

    assert latest(world, "api") == sound
    assert warned(world, "snapshot.unread").startswith(damaged[:8])


def test_a_dropped_database_is_not_taken_from_a_namesake(world: Any) -> None:
    nightly(world)
    newest = nightly(world, databases=("box",))
    world.repository.listed = [
        replace(snapshot, tags=replace(snapshot.tags, identity=f"id={snapshot.tags.run}"))
        for snapshot in world.repository.listed
    ]

    assert latest(world, "api") == newest


def test_a_misspelt_name_reads_few_manifests(world: Any) -> None:
    newest = nightly(world, 20)
    calls: list[str] = []
    world.on_call = calls.append

    assert (latest(world, "bxo"), calls.count("read_small")) == (newest, 7)
    assert "6 of 19 were read" in warned(world, "snapshot.searched")


def test_for_a_missing_file_the_backup_before_is_named() -> None:
    class Lacking(ToyEngine):
        @hookimpl
        def restore(self, context: Any, cluster: Any, source: Any, options: Any) -> Any:
            raise InvalidInput("nothing matches", hint="check it", code="restore.no_such_file")

    world, hints, snapshots = ToyWorld(engine=Lacking()), [], []
    for _ in range(2):
        snapshots.append(nightly(world))
        with pytest.raises(InvalidInput) as raised:
            world.restore(world.engine)
        hints.append(raised.value.hint)

    assert (hints[0], hints[1].split()[-2:]) == ("check it", ["--snapshot", snapshots[0][:8]])


def test_the_backup_that_was_made_last_is_latest_whatever_the_clock_says(world: Any) -> None:
    world.clock.step(365 * DAY)
    ahead = nightly(world)
    world.clock.step(-365 * DAY)
    assert latest(world) == ahead
    assert warned(world, "snapshot.clock").endswith("is dated in the future")

    last = nightly(world)

    assert world.verify(world.engine).snapshot == last
    world.clock.step(900 * DAY)
    assert world.restore(world.engine).snapshot == last
    assert f"--snapshot {ahead[:8]} selects the other" in warned(world, "snapshot.clock")


def test_an_empty_backup_of_the_same_server_is_not_restored_unasked(world: Any) -> None:
    full = nightly(world)
    nightly(world)
    empty = world.repository.listed.pop()
    world.repository.listed.append(replace(empty, tags=replace(empty.tags, data="none")))

    with pytest.raises(Refused, match=f"the last backup with data is {full[:8]}") as raised:
        world.restore(world.engine)
    world.verify(world.engine)

    assert warned(world, "snapshot.successor") == raised.value.message


def test_the_snapshot_is_held_while_it_is_read(world: Any) -> None:
    snapshot, held = nightly(world), set()
    world.on_call = lambda call: call == "read.chunk" and held.add(tuple(world.repository.held))

    world.restore(world.engine)
    world.verify(world.engine)
    export(world.context(), world.repository, "latest", SnapshotFilter(), io.BytesIO())

    assert (held, world.repository.held) == ({(snapshot,)}, [])


def test_a_snapshot_that_went_at_the_question_is_refused_before_anything_changes(world: Any) -> None:
    nightly(world)
    world.damage()
    before = world.picture()

    def prune_and_agree(_plan: Plan) -> bool:
        assert not world.repository.held
        world.repository.listed.clear()
        return True

    context = replace(world.context(), approve=prune_and_agree)
    with pytest.raises(Refused, match="was removed from the repository"):
        restore(world.engine, context, world.cluster, world.repository, RestoreParameters())

    assert world.picture() == replace(before, snapshots=())


def test_a_repository_that_cannot_hold_still_restores(world: Any) -> None:
    snapshot, offered = nightly(world), ("open", "prefetch", "snapshots", "read", "read_small")
    world.repository = SimpleNamespace(**{name: getattr(world.repository, name) for name in offered})

    assert world.restore(world.engine).snapshot == snapshot


def test_a_server_with_only_a_flagged_database_is_not_empty(world: Any) -> None:
    world.toy.loading = ("box",)

    save_dump(world.engine, world.context(), world.cluster, world.repository, BackupOptions(), empty=True)

    assert not world.proven()[0].snapshot.empty
