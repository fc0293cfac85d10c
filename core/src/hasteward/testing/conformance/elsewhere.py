"""Tests of the options that an engine declares as a `Feature`."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward.domain.capability import Capability, Feature
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.selection import Selection
from hasteward.plugins import Engine
from hasteward.ports.context import RestoreOptions
from hasteward.testing.conformance.base import Conformance, everything
from hasteward.testing.reporter import Approval
from hasteward.testing.world import World

_COPY = "the_copy"
_WAYS = {Feature.FROM_CLUSTER: "--from-cluster", Feature.RENAME: "--as", Feature.TABLE: "--table"}
_BESIDE = (Feature.RENAME, Feature.TABLE)


class ElsewhereConformance(Conformance):
    """Restores into another cluster, under another name and of one table, and backups of a selection."""

    #: a database of the `World` and one of its tables that has rows; `World.read` must be given too
    database: str = ""
    table: str = ""

    def _offers(self, feature: Feature) -> bool:
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        return feature in engine.layout(self.world().options).features

    def _offering(self, feature: Feature) -> Engine:
        engine = self.addressed(Capability.DUMP, Capability.RESTORE)
        if not self._offers(feature):
            pytest.skip(f"{engine.info.name} does not offer {feature}")
        if not self.database:
            pytest.skip(f"{type(self).__name__} names no database and table to try {feature} on")
        return engine

    def _options(self, way: Feature) -> RestoreOptions:
        if way is Feature.FROM_CLUSTER:
            return RestoreOptions(from_cluster=ClusterRef(self.engine.info().name, "other", "source"))
        table = (self.table or "any") if way is Feature.TABLE else ""
        return RestoreOptions(databases=(self.database or "any",), rename=_COPY, table=table)

    def _changed(self, way: Feature) -> World:
        """A `World` with the backup that `way` needs, whose data has changed since."""
        world = self.world()
        world.backup(self.addressed(Capability.DUMP))
        if source := self._options(way).from_cluster:
            world.back_up_as(source)
        if way not in _BESIDE:
            world.damage()
        return world

    def _state(self, world: World, way: Feature) -> tuple[Any, Any]:
        """The live data, and the copy."""
        copy = world.read(self.database, _COPY) if way is Feature.TABLE else world.read(_COPY, "")
        return world.content(), copy

    @pytest.mark.parametrize("way", _WAYS)
    def test_a_restore_is_offered_or_refused_by_name(self, way: Feature) -> None:
        """Without a backup it fails in any case, and nothing is touched."""
        said = "no (proven )?backup" if self._offers(way) else f"does not offer {_WAYS[way]}"
        world = self.world()
        before = world.picture()

        with pytest.raises(InvalidInput, match=said):
            world.restore(self.addressed(), self._options(way))

        assert world.picture() == before

    def test_a_selection_is_recorded_or_refused_by_name(self) -> None:
        """A backup never passes for whole, nor for partial, if it is not."""
        world, selection = self.world(), Selection(exclude_table_data=(self.table or "any",))
        if not self._offers(Feature.SELECTION):
            with pytest.raises(InvalidInput, match="does not offer --exclude-table-data"):
                world.backup(self.addressed(), selection)
            assert world.proven() == []
            return

        world.backup(self._offering(Feature.SELECTION), selection)

        assert world.manifest().selected == selection
        assert world.manifest().catalog["without_rows"] == {self.database: [self.table]}

    @pytest.mark.parametrize("way", _BESIDE)
    def test_a_copy_equals_the_original_and_replaces_nothing(self, way: Feature) -> None:
        """A second one of the same name is refused before anything is touched."""
        engine, world = self._offering(way), self._changed(way)
        table = self._options(way).table
        original = world.read(self.database, table)

        world.restore(engine, self._options(way))

        assert original
        assert self._state(world, way)[1] == original == world.read(self.database, table)
        before = world.picture(lease=False)
        with pytest.raises(HastewardError, match=_COPY):
            world.restore(engine, self._options(way))
        assert world.picture(lease=False) == before

    @pytest.mark.parametrize("way", _BESIDE)
    def test_an_undo_takes_the_copy_away(self, way: Feature) -> None:
        """The original stays."""
        engine, world = self._offering(way), self._changed(way)
        if not engine.supports("put_back"):
            pytest.skip(f"{engine.info.name} does not take restores back")
        old = self._state(world, way)
        world.restore(engine, self._options(way))

        assert world.undo(engine).undone

        assert self._state(world, way) == old

    def test_a_table_that_is_not_in_the_backup_is_named(self) -> None:
        """No plan is shown."""
        engine, world = self._offering(Feature.TABLE), self._changed(Feature.TABLE)
        world.approval = Approval()

        with pytest.raises(InvalidInput, match="no_such_table"):
            world.restore(engine, replace(self._options(Feature.TABLE), table="no_such_table"))

        assert world.approval.plans == []

    @pytest.mark.parametrize("way", _WAYS)
    def test_a_dry_run_of_each_way_touches_nothing(self, way: Feature) -> None:
        """It shows the plan."""
        engine, world = self._offering(way), self._changed(way)
        world.approval = Approval(answer=False)
        before = world.picture()

        assert world.restore(engine, self._options(way)).dry_run

        assert world.picture() == before
        assert len(world.approval.plans) == 1

    @pytest.mark.parametrize("way", _WAYS)
    def test_each_way_that_fails_or_is_killed_leaves_the_old_or_the_new(self, way: Feature) -> None:
        """The same failures as for a plain restore. If the old is there, the same command makes the new."""
        engine, clean, options = self._offering(way), self._changed(way), self._options(way)
        old = self._state(clean, way)
        clean.restore(engine, options)
        new, residue = self._state(clean, way), clean.residue()
        assert new != old
        wrong: list[str] = []
        for each in everything(
            lambda: self._changed(way), lambda one: one.restore(engine, options), self.stride
        ):
            wrong += [each.wrong_end] if each.wrong_end else []
            world = each.world
            state = self._state(world, way)
            if state not in ([old, new] if each.error else [new]):
                wrong.append(f"{each.fault}: {state!r} is there although the run ended with {each.error}")
            if state == old:
                world.next_run()
                world.restore(engine, options)
                if (self._state(world, way), world.residue()) != (new, residue):
                    wrong.append(f"{each.fault}: the next run did not finish it and clean up")

        assert wrong == []
