"""Which databases a restore without --database includes, and what they must contain."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from hasteward import EngineContext, Manifest, RestoreOptions
from hasteward_sql.postgresql.collect.catalog import read_counts
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, FORMAT
from hasteward_sql.postgresql.restore.target import Survey

_POSTGRES = BUILTIN_DATABASES[0]
#: counts that do not make a database worth restoring
_IGNORED = ("schemas", "extensions")


def select_databases(
    context: EngineContext, login: Login, manifest: Manifest, found: Survey, options: RestoreOptions
) -> RestoreOptions:
    """The `options` with the database "postgres" added, if it should be restored without being named.

    Many users keep their tables in it. It is restored if the snapshot has no other database, or if the
    server's own is empty, so that nothing is replaced.
    """
    databases = manifest.catalog.get("databases", {}) if manifest.format == FORMAT else {}
    if options.databases or not _has_content(databases.get(_POSTGRES, {}).get("counts", {})):
        return options
    others = [name for name in databases if name not in BUILTIN_DATABASES]
    live = found.databases.get(_POSTGRES)
    if others and live and (not live.owned or _has_content(read_counts(context, login, _POSTGRES))):
        return options
    return replace(options, databases=(*others, _POSTGRES))


def expected_counts(manifest: Manifest, name: str) -> Mapping[str, int] | None:
    """The object counts that the loaded database must have.

    Manifests without the key "superuser" count invalid indexes and miss a dropped schema "public". A dump
    restores neither, so these counts are not compared.
    """
    counts: Mapping[str, int] | None = manifest.catalog["databases"][name]["counts"]
    if counts is None or "superuser" in manifest.catalog:
        return counts
    return {kind: number for kind, number in counts.items() if kind not in {"indexes", "schemas"}}


def _has_content(counts: Mapping[str, Any] | None) -> bool:
    """There are no counts if objects were created or dropped during the dump, so it may hold some."""
    return counts is None or any(number for kind, number in counts.items() if kind not in _IGNORED)
