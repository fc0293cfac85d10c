"""Gives an imported database the properties that its dump did not have: locale, owner, grants and settings.

Loaded with psql, such a dump would keep those of the database that it is loaded into. The scratch server's
must not take their place.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from typing import cast

from hasteward import EngineContext, Manifest, RestoreSource, Section, SectionBytes
from hasteward_sql.postgresql.collect.catalog import read_globals
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.dump.catalog import database_entry
from hasteward_sql.postgresql.facts.manifest import DatabaseEntry, catalog_of
from hasteward_sql.postgresql.restore.model import ServerSurvey

_LOCALE = ("collate", "ctype", "provider", "icu_locale", "icu_rules")
_OF_LIVE = ("owner", "tablespace", "is_template", "connection_limit", "acl", "grants", "comment", "settings")


@dataclass(frozen=True, slots=True)
class _WithManifest:
    """A `RestoreSource` with another manifest."""

    stored: RestoreSource
    snapshot_id: str
    manifest: Manifest

    def read(self, keys: Collection[str]) -> Iterator[tuple[Section, SectionBytes]]:
        return self.stored.read(keys)


def with_local_properties(
    context: EngineContext, login: Login, server: ServerSurvey, source: RestoreSource
) -> RestoreSource:
    """Return `source` with the properties of the live database for each bare one, or those of a new one."""
    entries = catalog_of(source.manifest).get("databases", {})
    bare = [name for name, entry in entries.items() if entry.get("bare")]
    if not bare:
        return source
    local = {row["datname"]: dict(database_entry(row)) for row in read_globals(context, login).databases}
    changed = dict(entries)
    for name in bare:
        live = server.databases.get(name)
        has_live = live is not None and name in local and not (live.incomplete or live.invalid)
        model = local[name] if has_live else local["template0"]
        taken = {key: model[key] for key in _OF_LIVE} if has_live else {"owner": login.user}
        if model["encoding"] == entries[name]["encoding"]:  # A locale is made for one encoding.
            taken |= {key: model[key] for key in _LOCALE}
        changed[name] = cast("DatabaseEntry", {**entries[name], **taken})
    manifest = replace(source.manifest, catalog={**source.manifest.catalog, "databases": changed})
    return _WithManifest(source, source.snapshot_id, manifest)
