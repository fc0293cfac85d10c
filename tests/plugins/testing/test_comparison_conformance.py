"""The toy engine passes the tests of `compare_rows`, and each of them catches a faulty engine."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

import pytest

from hasteward import (
    ClusterRef,
    CompareOptions,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    HastewardError,
    RestoreOptions,
    RestoreSource,
    RowComparison,
    hookimpl,
)
from hasteward.testing import HEALTHY, ComparisonConformance, ToyEngine, ToyWorld


class TestToy(ComparisonConformance):
    engine = ToyEngine()
    database = "box"

    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state)


class FaultyEngine(ToyEngine):
    fault = ""

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        ignored = [HastewardError] if self.fault == "takes a broken dump" else []
        with suppress(*ignored):
            return super().dump(context, cluster, sink, options)
        return DumpProof("box-1", "1", ())

    @hookimpl
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        match self.fault:
            case "compares the source with itself":
                options = replace(options, against=source)
            case "loads the source":
                self.restore(context, cluster, source, RestoreOptions(rename="copy"))
            case "always asks the server":
                self.identify(context, cluster)
            case "ignores tables":
                options = replace(options, tables=())
        return super().compare_rows(context, cluster, source, options)


@pytest.mark.parametrize(
    ("fault", "test"),
    [
        ("compares the source with itself", "test_only_lost_rows_are_counted_as_lost"),
        ("loads the source", "test_a_comparison_changes_nothing"),
        ("always asks the server", "test_two_backups_are_compared_without_the_cluster"),
        ("ignores tables", "test_a_table_that_does_not_exist_is_not_called_equal"),
        ("takes a broken dump", "test_rows_that_could_not_be_read_are_not_counted_as_lost"),
    ],
)
def test_a_faulty_engine_is_caught(fault: str, test: str) -> None:
    conformance, engine = TestToy(), FaultyEngine()
    conformance.engine, engine.fault = engine, fault

    with pytest.raises((AssertionError, pytest.fail.Exception)):
        getattr(conformance, test)()
