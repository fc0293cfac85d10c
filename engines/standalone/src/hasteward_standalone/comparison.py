"""Compares a snapshot with the live data, depending on its format. Only what that needs is imported."""

from __future__ import annotations

from hasteward import ClusterRef, CompareOptions, EngineContext, LiveData, RestoreSource, RowComparison
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.operations import DatabaseOperations, operations_on, reader_of


def compare_live(context: EngineContext, cluster: ClusterRef, source: RestoreSource) -> LiveData:
    """Return which databases, tables or files of a backup the live data lacks."""
    wanted = parse_settings(context.options, some_paths=True)
    return operations_on(context, cluster, wanted).compare_live(source)


def compare_rows(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare a snapshot's rows with the live database or a second snapshot.

    Raise InvalidInput for directories and MongoDB.
    """
    reader = reader_of(source) or DatabaseOperations
    return reader.compare_rows(context, cluster, source, options)
