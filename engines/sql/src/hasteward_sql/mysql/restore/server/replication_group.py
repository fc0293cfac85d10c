"""Servers that replicate every statement to each other, as Galera does."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol

from hasteward import EngineContext, Refused, RestoreOptions
from hasteward_sql.mysql.facts.manifest import SchemaEntry


class Group(Protocol):
    """The other members of the cluster that is restored."""

    def agree(self, context: EngineContext, schemas: Sequence[str]) -> list[str]:
        """Raise Unproven unless every member holds the same data in `schemas`. Returns what was compared."""


def check_replicated(entries: Mapping[str, SchemaEntry], options: RestoreOptions) -> list[str]:
    """Refuse tables that are not InnoDB: Galera does not replicate their rows. Returns notes for the plan."""
    lost = []
    for schema, entry in entries.items():
        for table, engine in dict(entry.get("tables", {})).items():
            if engine and engine != "InnoDB":
                lost.append(f"{schema}.{table} ({engine})")
    if not lost:
        return []
    if options.force:
        return [f"FORCED past: rows of {', '.join(lost)} are not replicated, so the members will differ"]
    raise Refused(
        f"Galera replicates only InnoDB tables, and the snapshot has others: {', '.join(lost)}",
        hint="restore the other schemas with --database NAME, or load these by hand from hasteward export;"
        " --force restores them on one member"
        " only, so the members then differ",
        code="restore.not_replicated",
    )
