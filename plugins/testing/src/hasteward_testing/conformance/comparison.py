"""Tests of the hook `compare_rows`."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest

from hasteward.domain.capability import Capability
from hasteward.domain.errors import InvalidInput
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward_commands.diff.pipeline.context import comparison_context
from hasteward_commands.diff.port import CompareOptions, RowComparison
from hasteward_testing.conformance.base import Conformance, everything
from hasteward_testing.toy.compare import MemorySink
from hasteward_testing.world import World


class ComparisonConformance(Conformance):
    """``diff --rows``. `World.damage` must remove or change rows of `database`."""

    #: a database of the `World`
    database: str = ""

    def _with_backup(self) -> World:
        """Create a `World` with one backup. Skips the test if the engine does not compare rows."""
        engine = self.addressed(Capability.DUMP)
        world = self.world()
        if not engine.compares_rows(world.options):
            pytest.skip(f"{engine.info.name} does not compare rows")
        world.backup(engine)
        return world

    def _after_accident(self) -> World:
        """Create a `World` whose data was damaged after its backup."""
        world = self._with_backup()
        world.damage()
        return world

    def _compare(self, world: World, tables: tuple[str, ...] = ()) -> RowComparison:
        """Compare the first backup with the second, or with the live data if there is only one."""
        context = comparison_context(world.context(), self.database)
        sources = [
            StoredSections(
                context, world.repository, entry.snapshot, partial(manifest_of, world.repository, entry)
            )
            for entry in reversed(world.proven())
        ]
        options = CompareOptions(self.database, tables=tables, script=MemorySink())
        if len(sources) > 1:
            options = replace(options, against=sources[1])
        hooks = self.addressed().hooks
        return hooks.compare_rows(context=context, cluster=world.cluster, source=sources[0], options=options)

    def test_only_lost_rows_are_counted_as_lost(self) -> None:
        """No row is missing or changed right after a backup, and some are after an accident."""
        assert _lost_rows(self._compare(self._with_backup())) == 0
        assert _lost_rows(self._compare(self._after_accident())) > 0

    def test_a_comparison_changes_nothing(self) -> None:
        """A comparison only writes the script that brings rows back; applying it is up to the user."""
        world = self._after_accident()
        before = world.picture()

        self._compare(world)

        assert world.picture() == before

    def test_two_backups_are_compared_without_the_cluster(self) -> None:
        """Comparing two backups makes no call to the cluster, which may be down or gone."""
        world = self._after_accident()
        world.backup(self.addressed())
        calls: list[str] = []
        world.kubernetes.on_call = world.streams.on_call = calls.append

        assert _lost_rows(self._compare(world)) > 0
        assert calls == []

    def test_a_table_that_does_not_exist_is_not_called_equal(self) -> None:
        """A misspelt name raises InvalidInput."""
        with pytest.raises(InvalidInput):
            self._compare(self._with_backup(), tables=("no_such_table",))

    def test_rows_that_could_not_be_read_are_not_counted_as_lost(self) -> None:
        """Whatever fails, the comparison of equal data ends with an error or finds no loss."""
        for attempt in everything(self._with_backup, self._compare, self.stride):
            assert not attempt.wrong_end, attempt.wrong_end
            assert attempt.error or _lost_rows(attempt.result) == 0, attempt.fault


def _lost_rows(comparison: RowComparison) -> int:
    """Count the rows that are missing or changed, over all compared tables."""
    counts = [table.counts for table in comparison.tables if table.counts]
    return sum(count.missing + (count.changed or 0) for count in counts)
