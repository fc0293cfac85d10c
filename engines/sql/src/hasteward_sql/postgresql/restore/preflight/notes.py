"""Writes the plan's notes about what a restore loads, leaves alone, and does not bring back."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import (
    Manifest,
)
from hasteward_sql.postgresql.facts.manifest import Catalog, catalog_of
from hasteward_sql.postgresql.names import OLD_PREFIX
from hasteward_sql.postgresql.restore.load import counts
from hasteward_sql.postgresql.restore.model import (
    DatabaseRestore,
    ServerSurvey,
)


def load_notes(manifest: Manifest, items: Sequence[DatabaseRestore]) -> list[str]:
    """Return the plan's warnings about loading the databases `items`.

    They name a database that changed during its backup, one that an earlier restore has left incomplete, and
    one that is loaded under its final name, which a failed load renames instead of dropping it.
    """
    notes: list[str] = []
    for item in items:
        notes += counts.differences(manifest, item)
    notes += [
        f"{item.name} was left incomplete by run {item.live.loaded_by}, and may have been written to since"
        for item in items
        if item.live and item.live.incomplete
    ]
    loaded_directly = [item.name for item in items if item.loaded_as == item.name]
    if loaded_directly:
        notes.append(
            f"if the load fails, the loaded part of {', '.join(loaded_directly)} is set aside and kept"
        )
    return notes


def scope_notes(
    manifest: Manifest,
    server: ServerSurvey,
    wanted: Sequence[str],
    lookalikes: Sequence[str],
    dropped: Sequence[str],
) -> list[str]:
    """Return the plan's notes about a diverged snapshot, and about databases that the restore leaves alone.

    `dropped` are the leftovers of earlier runs; `lookalikes` are only named like leftovers.
    """
    catalog = catalog_of(manifest)
    notes = []
    if manifest.type == "diverged":
        notes.append(f"the snapshot is the diverged copy of {manifest.member}, not of the primary")
    skipped = [name for name in catalog.get("databases", {}) if name not in wanted]
    if skipped:
        notes.append(f"in the snapshot, but not restored: {', '.join(skipped)} (name them to restore them)")
    known = {*catalog.get("databases", {}), "template0", *catalog.get("excluded", [])}
    # Each restore keeps a copy of what it has replaced. These copies would bury the user's own databases.
    others = [
        name
        for name in server.databases
        if name not in known and name not in dropped and not name.startswith(OLD_PREFIX)
    ]
    if others:
        notes.append(f"not in the snapshot, left as they are: {', '.join(sorted(others))}")
    if lookalikes:
        notes.append(
            "named like databases of a restore, but not created by one, left as they are:"
            f" {', '.join(sorted(lookalikes))}"
        )
    return notes


def omission_notes(catalog: Catalog, server: ServerSurvey, wanted: Sequence[str]) -> list[str]:
    """Return the plan's notes about what a restore of the `wanted` databases does not bring back."""
    notes = []
    # What the backup's login could not read.
    if unseen := catalog.get("unseen"):
        notes.append(f"not in the snapshot, which was not made by a superuser: {'; '.join(unseen)}")
    for name in wanted:
        entry = catalog["databases"][name]
        notes += [
            f"foreign key {key} of {name}.{schema}.{table} refers to excluded rows, and is created NOT VALID"
            for schema, table, key in entry.get("not_valid", ())
        ]
        notes += [
            f"each partition of {name}.{schema}.{table} gets {key} by itself, and a later partition lacks it"
            for schema, table, key in (moved["key"] for moved in entry.get("on_partitions", ()))
        ]
    for name in wanted:
        for row in catalog["databases"][name]["settings"]:
            notes += [
                f"database {name} had the setting {setting}, which this version does not have"
                for setting in row["config"]
                if not server.parameters.accepts(setting)
            ]
    notes.append("roles that exist keep their passwords and attributes")
    return notes
