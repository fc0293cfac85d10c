"""Keeps the other tenants of a server out of what a recovery shows. Pure.

The logs, and so the scratch server, have schemas that are not the cluster's. A recovery must still judge
their changes, but nothing that it prints, saves or leaves running may name them or hold their rows.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any

from hasteward import (
    EngineContext,
    HastewardError,
    PhaseStarted,
    RecoveryOptions,
    Selection,
    StepDone,
    Warned,
    some_of,
)
from hasteward_sql.mysql.collect.catalog import SYSTEM, is_ours
from hasteward_sql.mysql.facts.manifest import DoubtEntry
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName


@dataclass(frozen=True, slots=True)
class Visibility:
    """The schemas that the user of a recovery may know of: the `selection`, and those that the user has
    `named`. By default, all. `lower_case` means that the server ignores the case of names.
    """

    selection: Selection = field(default_factory=Selection)
    named: tuple[str, ...] = ()
    lower_case: bool = False

    @classmethod
    def of(cls, context: EngineContext, options: RecoveryOptions, *, lower_case: bool) -> Visibility:
        """Return what the cluster's share of its server shows; to a tenant, only what is restored."""
        selection = options.selection if options.is_for_tenant else context.share.selection
        return cls(selection, options.selection.databases, lower_case)

    @property
    def is_whole(self) -> bool:
        """Whether nothing is hidden."""
        return not (self.selection.databases or self.selection.exclude_databases)

    def shows(self, schema: str) -> bool:
        """Return whether a schema may be named. Those of restores have another schema's name in theirs."""
        name = schema.lower() if self.lower_case else schema
        if self.is_whole or name in SYSTEM or name in self.named:
            return True
        return self.selection.holds(name) and not is_ours(name)

    def schemas(self, names: Iterable[str]) -> str:
        """List schemas for a message."""
        return self._listed({name: name for name in names}, others="other schemas")

    def tables(self, tables: Iterable[ObjectName]) -> str:
        """List tables for a message."""
        return self._listed({str(table): table.schema for table in tables}, others="tables of other schemas")

    def _listed(self, schema_by_name: dict[str, str], *, others: str) -> str:
        shown = sorted(name for name, schema in schema_by_name.items() if self.shows(schema))
        if len(shown) == len(schema_by_name):
            return some_of(shown)
        return f"{some_of(shown)} and {others}" if shown else others

    def doubts(self, doubts: Iterable[DoubtEntry], causes: Iterable[ObjectName]) -> list[DoubtEntry]:
        """Return the doubts about visible tables, without the reasons that name a hidden one of `causes`."""
        hidden = {f"{table.schema}." for table in causes if not self.shows(table.schema)}
        shown = []
        for doubt in doubts:
            if not self.shows(doubt["schema"]):
                continue
            entry = doubt.copy()
            if any(prefix in doubt["reason"] for prefix in hidden):
                entry["reason"] = "it depends on a table of another schema, which is in doubt"
            shown.append(entry)
        return shown

    def catalog(self, catalog: dict[str, Any]) -> dict[str, Any]:
        """Return the catalog of a dump without what it notes about hidden schemas that were not dumped."""
        crossings = [key for key in catalog["crossings"] if self.shows(key["schema"])]
        return catalog | {"crossings": crossings, "excluded": list(filter(self.shows, catalog["excluded"]))}

    @contextmanager
    def hiding(self, context: EngineContext, schemas: Iterable[str]) -> Iterator[EngineContext]:
        """Yield a context for work on all `schemas`, whose events and errors name none of the hidden ones."""
        hidden = [re.escape(name) for name in schemas if not self.shows(name)]
        if not hidden:
            yield context
            return
        names = re.compile(rf"(?<![^\W_])(?:{'|'.join(hidden)})(?![^\W_])", re.IGNORECASE)
        try:
            yield replace(context, reporter=_FilteredReporter(context.reporter.emit, names))
        except HastewardError as error:
            if names.search(f"{error.message} {error.hint}"):
                error.message = "the scratch server has failed on a schema that is not restored"
                error.hint = "ask the server's administrator to recover the whole server with --keep-server"
            raise


@dataclass(frozen=True, slots=True)
class _FilteredReporter:
    """Drops the events whose text matches `names`."""

    forward: Callable[[Any], None]
    names: re.Pattern[str]

    def emit(self, event: Any) -> None:
        """Pass the event on, unless it names a hidden schema."""
        has_text = isinstance(event, PhaseStarted | StepDone | Warned)
        if not (has_text and self.names.search(event.text)):
            self.forward(event)
