"""Capturing a stopped member saves its files and leaves it unchanged; on an in-memory cluster."""

from __future__ import annotations

import pytest
from made_engines import made_engine

from hasteward import PODS, HastewardError, testing
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.pipelines.backup.escrow import Escrow
from hasteward.pipelines.backup.run import BackupOptions, BackupResult
from hasteward_commands.backup.member import save_member
from hasteward_galera.plugin import plugin

from tests.engines.galera.support.galera_heal import make

ENGINE = made_engine(plugin.info(), plugin, frozenset({"triage", "dump", "capture"}))


def save(world: testing.World, instance: int) -> BackupResult:
    options = BackupOptions(SnapshotType.DIVERGED, instance)
    return save_member(ENGINE, world.context(), world.cluster, world.repository, options)


def refusal(world: testing.World, instance: int) -> str:
    """The code with which the hook refuses. It must have saved nothing, and left no helper pod."""
    context = world.context()
    with pytest.raises(HastewardError) as caught:
        plugin.capture(
            context, world.cluster, Escrow(ENGINE, context, world.cluster, world.repository), instance
        )
    assert (world.proven(), world.helpers) == ([], [])
    return caught.value.code


def test_the_files_of_a_stopped_member_are_saved_and_stay_as_they_are() -> None:
    _, world = make("crashing")
    before = world.picture(helpers=False, lease=False)

    saved = save(world, 2)

    assert (saved.path, saved.member) == (f"{world.cluster.namespace}/db/2-datadir.tar", "db-2")
    assert [entry.snapshot.id for entry in world.proven()] == [saved.snapshot]
    after = world.picture(helpers=False, lease=False)
    assert (after.objects, after.residue, world.helpers) == (before.objects, before.residue, [])


def test_a_capture_that_is_not_agreed_to_saves_nothing() -> None:
    _, world = make("crashing")
    world.approval.answer = False

    assert (save(world, 2).dry_run, world.proven()) == (True, [])


def test_files_are_not_copied_under_a_running_server() -> None:
    assert refusal(make("apart")[1], 1) == "capture.running"


def test_an_unknown_member_is_refused() -> None:
    assert refusal(make("crashing")[1], 7) == "member.unknown"


def test_nothing_is_saved_if_the_server_has_run_meanwhile() -> None:
    _, world = make("crashing")

    def restart(_call: str) -> None:
        if world.helpers:
            pod = world.kubernetes.objects[PODS.title, "db", "db-2"]
            pod["status"]["containerStatuses"][-1]["restartCount"] = 10

    world.on_call = restart

    assert refusal(world, 2) == "capture.moved"
