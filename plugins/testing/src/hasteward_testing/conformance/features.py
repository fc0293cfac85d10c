"""Tests of the options that an engine declares as a `Feature`."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.capability import Capability, Feature
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.snapshots.selection import Selection
from hasteward.plugins import Engine
from hasteward.ports.context import RestoreOptions
from hasteward_testing.conformance.base import Conformance, everything
from hasteward_testing.reporter import Approval
from hasteward_testing.world import World

_COPY_NAME = "the_copy"
#: the ways to restore other than in place, each with its option
_WAYS = {Feature.FROM_CLUSTER: "--from-cluster", Feature.RENAME: "--as", Feature.TABLE: "--table"}
#: the ways that add a copy beside the live data, and replace nothing
_COPYING_WAYS = (Feature.RENAME, Feature.TABLE)


class ElsewhereConformance(Conformance):
    """Restores into another cluster, under another name and of one table, and backups of a selection."""

    #: a database of the `World` and one of its tables that has rows; `World.read` must be given too
    database: str = ""
    table: str = ""

    def _offers(self, feature: Feature) -> bool:
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        return feature in engine.layout(self.world().options).features

    def _engine_offering(self, feature: Feature) -> Engine:
        """Return the engine. Skips the test if it lacks `feature`, or if no `database` is named to try it
        on.
        """
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        if not self._offers(feature):
            pytest.skip(f"{engine.info.name} does not offer {feature}")
        if not self.database:
            pytest.skip(f"{type(self).__name__} names no database and table to try {feature} on")
        return engine

    def _restore_options(self, way: Feature) -> RestoreOptions:
        """Return the options to restore in this `way`: from another cluster, under a new name, or one
        table.
        """
        if way is Feature.FROM_CLUSTER:
            return RestoreOptions(from_cluster=ClusterRef(self.engine.info().name, "other", "source"))
        table = (self.table or "any") if way is Feature.TABLE else ""
        return RestoreOptions(databases=(self.database or "any",), rename=_COPY_NAME, table=table)

    def _world_for(self, way: Feature) -> World:
        """Create a `World` with the backup that this `way` to restore needs.

        If the restore replaces live data, that data is damaged first, so that the restore has an effect.
        """
        world = self.world()
        world.backup(self.addressed(Capability.DUMP))
        if source := self._restore_options(way).from_cluster:
            world.back_up_as(source)
        if way not in _COPYING_WAYS:
            world.damage()
        return world

    def _data_and_copy(self, world: World, way: Feature) -> tuple[Any, Any]:
        """Read the live data, and the copy of a table or database that this `way` to restore creates."""
        copy = world.read(self.database, _COPY_NAME) if way is Feature.TABLE else world.read(_COPY_NAME, "")
        return world.content(), copy

    @pytest.mark.parametrize("way", _WAYS)
    def test_a_restore_is_offered_or_refused_by_name(self, way: Feature) -> None:
        """An option that the engine does not offer is refused by name, and nothing is touched.

        With an offered option the restore gets further, and fails because there is no backup.
        """
        message = "no (proven )?backup" if self._offers(way) else f"does not offer {_WAYS[way]}"
        world = self.world()
        before = world.picture()

        with pytest.raises(InvalidInput, match=message):
            world.restore(self.addressed(), self._restore_options(way))

        assert world.picture() == before

    def test_a_selection_is_recorded_or_refused_by_name(self) -> None:
        """A selection is refused, or recorded in the manifest, so that partial and whole backups are told
        apart.
        """
        world = self.world()
        selection = Selection(exclude_table_data=(self.table or "any",))
        if not self._offers(Feature.SELECTION):
            with pytest.raises(InvalidInput, match="does not offer --exclude-table-data"):
                world.backup(self.addressed(), selection)
            assert world.proven() == []
            return

        world.backup(self._engine_offering(Feature.SELECTION), selection)

        assert world.manifest().selected == selection
        assert world.manifest().catalog["without_rows"] == {self.database: [self.table]}

    @pytest.mark.parametrize("way", _COPYING_WAYS)
    def test_a_copy_equals_the_original_and_replaces_nothing(self, way: Feature) -> None:
        """A restored copy equals its original. A second copy of that name is refused and touches nothing."""
        engine = self._engine_offering(way)
        world = self._world_for(way)
        table = self._restore_options(way).table
        original = world.read(self.database, table)

        world.restore(engine, self._restore_options(way))

        assert original
        _, copy = self._data_and_copy(world, way)
        assert copy == original == world.read(self.database, table)
        before = world.picture(lease=False)
        with pytest.raises(HastewardError, match=_COPY_NAME):
            world.restore(engine, self._restore_options(way))
        assert world.picture(lease=False) == before

    @pytest.mark.parametrize("way", _COPYING_WAYS)
    def test_an_undo_takes_the_copy_away(self, way: Feature) -> None:
        """Undoing the restore of a copy removes the copy and leaves the original."""
        engine = self._engine_offering(way)
        world = self._world_for(way)
        if not engine.supports("put_back"):
            pytest.skip(f"{engine.info.name} does not take restores back")
        old = self._data_and_copy(world, way)
        world.restore(engine, self._restore_options(way))

        assert world.undo(engine).undone

        assert self._data_and_copy(world, way) == old

    def test_a_table_that_is_not_in_the_backup_is_named(self) -> None:
        """Restoring a table that the backup lacks fails with the table's name, before any plan is shown."""
        engine = self._engine_offering(Feature.TABLE)
        world = self._world_for(Feature.TABLE)
        world.approval = Approval()

        with pytest.raises(InvalidInput, match="no_such_table"):
            world.restore(engine, replace(self._restore_options(Feature.TABLE), table="no_such_table"))

        assert world.approval.plans == []

    @pytest.mark.parametrize("way", _WAYS)
    def test_a_dry_run_of_each_way_touches_nothing(self, way: Feature) -> None:
        """In each way to restore, a dry run shows one plan and changes nothing."""
        engine = self._engine_offering(way)
        world = self._world_for(way)
        world.approval = Approval(answer=False)
        before = world.picture()

        assert world.restore(engine, self._restore_options(way)).dry_run

        assert world.picture() == before
        assert len(world.approval.plans) == 1

    @pytest.mark.parametrize("way", _WAYS)
    def test_each_way_that_fails_or_is_killed_leaves_the_old_or_the_new(self, way: Feature) -> None:
        """After any injected failure or kill, the data is as before the restore or as after a successful one.

        If it is as before, running the same command again completes the restore and cleans up.
        """
        engine = self._engine_offering(way)
        clean = self._world_for(way)
        options = self._restore_options(way)
        old = self._data_and_copy(clean, way)
        clean.restore(engine, options)
        new = self._data_and_copy(clean, way)
        residue = clean.residue()
        assert new != old
        problems: list[str] = []
        for attempt in everything(
            lambda: self._world_for(way), lambda fresh: fresh.restore(engine, options), self.stride
        ):
            if attempt.wrong_end:
                problems.append(attempt.wrong_end)
            world = attempt.world
            state = self._data_and_copy(world, way)
            allowed = [old, new] if attempt.error else [new]
            if state not in allowed:
                problems.append(
                    f"{attempt.fault}: {state!r} is there although the run ended with {attempt.error}"
                )
            if state == old:
                world.next_run()
                world.restore(engine, options)
                if (self._data_and_copy(world, way), world.residue()) != (new, residue):
                    problems.append(f"{attempt.fault}: the next run did not finish it and clean up")

        assert problems == []
