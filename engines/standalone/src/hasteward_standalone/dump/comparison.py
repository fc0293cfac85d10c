"""Compares the rows of a snapshot, depending on its format. Only what that needs is imported."""

from __future__ import annotations

from hasteward import ClusterRef, CompareOptions, EngineContext, InvalidInput, RestoreSource, RowComparison
from hasteward_standalone.resources import LAYOUTS, DbType


def compare_rows(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare a snapshot's rows with the live database or a second snapshot.

    Raise InvalidInput for directories and MongoDB.
    """
    stored_format = source.manifest.format
    if LAYOUTS[DbType.POSTGRES].reads(stored_format):
        from hasteward_standalone.dump import postgres_comparison

        return postgres_comparison.compare_rows(context, cluster, source, options)
    if LAYOUTS[DbType.MYSQL].reads(stored_format):
        from hasteward_standalone.dump import mysql_comparison

        return mysql_comparison.compare_rows(context, cluster, source, options)
    raise InvalidInput(
        f"rows can be compared only in PostgreSQL, MariaDB and MySQL; this backup has format {stored_format}",
        hint=f"hasteward diff {cluster.flags}   (without --rows)",
        code="option.invalid",
    )
