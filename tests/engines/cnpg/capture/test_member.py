"""Capturing a stopped member saves its files and leaves it unchanged; on an in-memory cluster."""

from __future__ import annotations

import pytest
from made_engines import made_engine

from hasteward import testing
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.pipelines.backup.run import BackupOptions, BackupResult
from hasteward.plugins import Engine
from hasteward_cnpg.plugin import plugin
from hasteward_commands.backup.member import save_member

from tests.engines.cnpg.support.heal_kit import DIVERGED, make

HOOKS = frozenset({"triage", "dump", "capture"})
ENGINE = made_engine(plugin.info(), plugin, HOOKS)


def save(world: testing.World, instance: int = 3, engine: Engine = ENGINE) -> BackupResult:
    options = BackupOptions(SnapshotType.DIVERGED, instance)
    return save_member(engine, world.context(), world.cluster, world.repository, options)


def test_what_only_a_stopped_member_holds_can_be_saved_before_its_operator_takes_it_back() -> None:
    truth, world = make("down")
    truth.volumes["pg-3"]["pgdata"] = DIVERGED
    before = world.picture(helpers=False, lease=False)

    saved = save(world)

    assert (saved.path, saved.member) == ("db/pg/3-pgdata.tar", "pg-3")
    assert [entry.snapshot.id for entry in world.proven()] == [saved.snapshot]
    after = world.picture(helpers=False, lease=False)
    assert (after.objects, after.residue) == (before.objects, before.residue)
    assert world.helpers == []


def test_a_capture_that_is_not_agreed_to_saves_nothing() -> None:
    _, world = make("down")
    world.approval.answer = False

    assert (save(world).dry_run, world.proven()) == (True, [])


def test_an_unknown_member_lists_the_existing_ones() -> None:
    _, world = make("down")

    with pytest.raises(InvalidInput) as caught:
        save(world, 9)
    assert "pg-1, pg-2, pg-3" in caught.value.hint


def test_an_engine_that_cannot_capture_says_why_it_cannot_dump() -> None:
    _, world = make("down")

    with pytest.raises(HastewardError) as caught:
        save(world, engine=made_engine(plugin.info(), plugin, HOOKS - {"capture"}))
    assert caught.value.code == "dump.member_unread"
