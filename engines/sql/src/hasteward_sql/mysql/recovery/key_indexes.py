"""The indexes that a server has made for foreign keys, which a dump shows as ordinary ones.

The server drops such an index when another one, or that of a new foreign key, begins with its columns. After
a load it no longer does. Only the name suggests which indexes these are, so that is a guess.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from hasteward import EngineContext
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.foreign_keys import read_clauses, read_parents
from hasteward_sql.mysql.facts.quoting import qualified
from hasteward_sql.mysql.recovery.doubts import DoubtTracker
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName

_NAME = r"`(?:[^`]|``)+`"
_CLAUSE = re.compile(
    rf"(?P<kind>CONSTRAINT|KEY|UNIQUE KEY|PRIMARY KEY) (?P<name>{_NAME})? ?(?:FOREIGN KEY )?"
    rf"\((?P<columns>{_NAME}(?:, ?{_NAME})*)"
)


class _Key(NamedTuple):
    """An index or a foreign key. Its names are quoted."""

    kind: str
    name: str
    columns: Sequence[str]
    clause: str


@dataclass(frozen=True, slots=True)
class KeyIndexes:
    """The `keys` that a `scratch` server has before the replay, of the tables whose keys the log changes."""

    context: EngineContext
    scratch: Server
    tracker: DoubtTracker
    keys: dict[ObjectName, list[_Key]]

    @classmethod
    def read(cls, context: EngineContext, scratch: Server, tracker: DoubtTracker) -> KeyIndexes:
        """Read the keys of the loaded backup. `tracker` has seen the whole route."""
        return cls(context, scratch, tracker, _read_keys(context, scratch, tracker))

    def make_again(self) -> set[ObjectName]:
        """Let the server make the indexes that have the name of their foreign key. Return their tables."""
        tables = set()
        for table, keys in self.keys.items():
            alter = f"SET foreign_key_checks = 0; ALTER TABLE {qualified(*table)}"
            for index, foreign in _suspects(keys):
                drop = f"{alter} DROP FOREIGN KEY {foreign.name}, DROP INDEX {index.name}"
                # The server may need the index for a second foreign key.
                if index.name == foreign.name and self.scratch.attempt(self.context, drop).exit_status == 0:
                    self.scratch.run(self.context, f"{alter} ADD {foreign.clause}", what="add a foreign key")
                    tables.add(table)
        return tables

    def outlived(self) -> set[ObjectName]:
        """After the replay, return the tables with an index that the original server may have dropped."""
        if not any(any(_suspects(keys)) for keys in self.keys.values()):
            return set()
        return {
            table
            for table, keys in _read_keys(self.context, self.scratch, self.tracker).items()
            for earlier_table, earlier_keys in self.keys.items()
            if _tracked(self.tracker, earlier_table) in _all_names(self.tracker, table)
            and _has_outlived(earlier_keys, keys)
        }


def _read_keys(
    context: EngineContext, scratch: Server, tracker: DoubtTracker
) -> dict[ObjectName, list[_Key]]:
    """Return the keys of each table that has a foreign key, and whose keys the log changes."""
    if not tracker.with_changed_keys:
        return {}
    children = {ObjectName(schema, table) for schema, table, _ in read_parents(context, scratch)}
    return {
        table: list(_parse(read_clauses(context, scratch, *table)))
        for table in sorted(children)
        if _all_names(tracker, table) & tracker.with_changed_keys
    }


def _parse(clauses: Sequence[str]) -> Iterator[_Key]:
    for clause in clauses:
        if match := _CLAUSE.match(clause):
            yield _Key(match["kind"], match["name"] or "", re.findall(_NAME, match["columns"]), clause)


def _tracked(tracker: DoubtTracker, table: ObjectName) -> ObjectName:
    return tracker.name(table.schema, table.name)


def _all_names(tracker: DoubtTracker, table: ObjectName) -> set[ObjectName]:
    """Return the names that a table may have had or get, by the renames in the log."""
    names = {_tracked(tracker, table)}
    while further := {name for pair in tracker.renames if names & set(pair) for name in pair} - names:
        names |= further
    return names


def _suspects(keys: Sequence[_Key]) -> Iterator[tuple[_Key, _Key]]:
    """Yield each index that is named as the server would name it for a foreign key, with that key."""
    for index in (key for key in keys if key.kind == "KEY"):
        for foreign in (key for key in keys if key.kind == "CONSTRAINT"):
            if index.columns == foreign.columns and index.name in {foreign.name, index.columns[0]}:
                yield index, foreign


def _has_outlived(before: Sequence[_Key], after: Sequence[_Key]) -> bool:
    """Return whether a suspect index is still there, although a new key begins with its columns."""
    suspects = {index.name for index, _ in _suspects(before)}
    known = {(key.kind, key.name) for key in before}
    new_keys = [key for key in after if (key.kind, key.name) not in known]
    remaining = (key for key in after if key.kind == "KEY" and key.name in suspects)
    return any(new.columns[: len(index.columns)] == index.columns for index in remaining for new in new_keys)
