"""Keeps the import of a partial dump from replacing a whole database unnoticed. Pure.

A dump does not say whether it has only some tables, no rows, or no routines. Its own client would leave the
rest of the database alone, but a restore replaces all of it.
"""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import GivenUp, Manifest, Refused, RestoreOptions, some_of
from hasteward_sql.live_data import tables_with_rows


def replaces_by_import(manifest: Manifest, options: RestoreOptions) -> bool:
    """Return whether a restore would replace whole databases by the dump of another tool."""
    return manifest.type == "imported" and not options.only_adds


def may_lack_tables(manifest: Manifest) -> bool:
    """Return whether the dump may be of some tables only, which that of a whole server is not."""
    return bool(manifest.selected.databases)


def has_no_rows(manifest: Manifest, database: str) -> bool:
    """Return whether the dump has no row at all of `database`, as with ``--schema-only``."""
    return tables_with_rows(manifest, database) == set()


def consent_to_lose(absent: Sequence[str], options: RestoreOptions) -> tuple[GivenUp, ...]:
    """Return what a plan gives up of the live data that is `absent` from an import.

    Raise Refused without ``--force``.
    """
    if not absent:
        return ()
    if options.explicit_force:
        return (GivenUp(f"what is not in the dump: {some_of(absent)}"),)
    raise Refused(
        f"this restore would remove what the imported dump does not have: {some_of(absent)}",
        hint="the dump may be older than these, or of only a part; --as NAME restores it beside the live"
        " data, and in an SQL database --table NAME --replace-table restores the rows of one table",
        code="restore.partial_import",
    ).forcible()
