"""Compares the rows of a snapshot, depending on its format. Only what that needs is imported."""

from __future__ import annotations

from hasteward import ClusterRef, CompareOptions, EngineContext, RestoreSource, RowComparison
from hasteward_standalone.operations import DatabaseOperations, reader_of


def compare_rows(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare a snapshot's rows with the live database or a second snapshot.

    Raise InvalidInput for directories and MongoDB.
    """
    reader = reader_of(source) or DatabaseOperations
    return reader.compare_rows(context, cluster, source, options)
