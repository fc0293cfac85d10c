"""A hook may leave out the argument `options`. Core then refuses what the hook would ignore."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import DumpOptions, InvalidInput, RestoreOptions, Warned, hookimpl
from hasteward.domain.snapshots.tags import SnapshotType
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward.testing import World, load_engine

from tests.plugins.kit.simple.notebook import SAVED, Notebook, notebook_world


class Blind(Notebook):
    @hookimpl
    def dump(self, context: Any, cluster: Any, sink: Any) -> Any:
        return super().dump(context, cluster, sink, DumpOptions())

    @hookimpl
    def restore(self, context: Any, cluster: Any, source: Any) -> Any:
        return super().restore(context, cluster, source, RestoreOptions())


ENGINE = load_engine(Blind())


@pytest.fixture
def world(tmp_path: Any) -> World:
    world = notebook_world(tmp_path)
    world.backup(ENGINE)
    world.damage()
    return world


def test_a_database_or_a_member_is_refused_before_any_call(world: World) -> None:
    calls: list[str] = []
    world.on_call = calls.append

    with pytest.raises(InvalidInput, match="does not offer --database"):
        world.restore(ENGINE, RestoreOptions(databases=("nope",)))
    with pytest.raises(InvalidInput, match="does not offer -i"):
        backup(
            ENGINE, world.context(), world.cluster, world.repository, BackupOptions(SnapshotType.DIVERGED, 1)
        )

    assert calls == []


def test_no_keep_old_gets_a_warning(world: World) -> None:
    world.restore(ENGINE, RestoreOptions(keep_old=False))

    assert world.content() == SAVED
    assert [event.code for event in world.reporter.events if isinstance(event, Warned)] == ["option.unused"]
