"""Finds the tables and columns that the user has named, and the tables that are related to them. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from hasteward import CompareOptions, InvalidInput, some_of
from hasteward_sql.comparison.dialect import Dialect
from hasteward_sql.comparison.tables import Table, TableName


class Relations:
    """How foreign keys link tables."""

    def __init__(self, tables: Iterable[Table]) -> None:
        self.parents: dict[TableName, set[TableName]] = defaultdict(set)
        self.children: dict[TableName, set[TableName]] = defaultdict(set)
        for table in tables:
            for key in table.foreign_keys:
                self.parents[table.name].add(key.parent)
                self.children[key.parent].add(table.name)

    def with_ancestors(self, tables: Iterable[TableName]) -> set[TableName]:
        """Return the tables, their parents, the parents of these, and so on."""
        return _reachable(tables, self.parents)

    def with_descendants(self, tables: Iterable[TableName]) -> set[TableName]:
        """Return the tables, their children, the children of these, and so on."""
        return _reachable(tables, self.children)

    def parents_first(self, tables: Iterable[TableName]) -> list[TableName]:
        """Sort tables so that parents come before their children, the order in which rows can be inserted.

        Counting ancestors is enough: a child has more than its parent, unless both are in a cycle.
        """
        return sorted(tables, key=lambda table: (len(self.with_ancestors([table])), table))


@dataclass(frozen=True, slots=True)
class Scope:
    """The user's options, resolved to the snapshot's tables and columns.

    `named` are the ``--table`` tables, if any. Rows may also return to their `descendants`. `related` adds
    the ancestors of all these, which are compared to see whether they are still the same rows. `changed` has
    the ``--changed`` columns, and `trusted` the ``--trust-key`` tables. `is_branch` is set for the data of a
    diverged member, where the same key may stand for different rows.
    """

    named: set[TableName]
    descendants: set[TableName]
    related: set[TableName]
    changed: Mapping[TableName, set[str]]
    trusted: set[TableName]
    is_branch: bool

    def asks_for(self, table: TableName) -> bool:
        """Return whether all missing rows of the table are wanted: ``--table`` names it, or is not given."""
        return not self.named or table in self.named

    def compares(self, table: TableName) -> bool:
        """Return whether the table is compared. With ``--table``, only named and related tables are."""
        return not self.named or table in self.related


def resolve(dialect: Dialect, tables: Mapping[TableName, Table], options: CompareOptions) -> Scope:
    """Look up the names in `options` among the snapshot's `tables`. Raises InvalidInput."""
    named = {_find_table(dialect, tables, "--table", typed) for typed in options.tables}
    # DELETE and UPDATE also reach the tables that inherit from the named one.
    heirs = {name: set(table.heirs) for name, table in tables.items()}
    named = _reachable(named, heirs)
    trusted = {_find_table(dialect, tables, "--trust-key", typed) for typed in options.trusted_keys}
    changed: dict[TableName, set[str]] = {}
    for typed in options.changed:
        table, column = _find_column(dialect, tables, typed)
        if named and table not in named:
            raise InvalidInput(
                f"--changed {typed} is in a table that --table does not name",
                hint=f"add --table {dialect.shown(table)}",
                code="setting.conflict",
            )
        for name in _reachable([table], heirs):
            changed.setdefault(name, set()).add(column)
    relations = Relations(tables.values())
    descendants = relations.with_descendants(named)
    return Scope(
        named=named,
        descendants=descendants,
        related=relations.with_ancestors(descendants),
        changed=changed,
        trusted=trusted,
        is_branch=options.is_branch,
    )


def _find_table(dialect: Dialect, tables: Mapping[TableName, Table], flag: str, typed: str) -> TableName:
    """Return the table that the user has `typed` for the option `flag`. Raise InvalidInput if unknown."""
    table = dialect.find_table(typed, tables)
    if table is None:
        raise InvalidInput(
            f"{flag}: the snapshot has no table {typed} in this database",
            hint=f"it has {some_of(sorted(map(dialect.shown, tables))) or 'no tables'}",
            code="rows.table",
        )
    return table


def _find_column(dialect: Dialect, tables: Mapping[TableName, Table], typed: str) -> tuple[TableName, str]:
    """Resolve the TABLE.COLUMN of ``--changed``, trying each dot as the separator."""
    # both names may contain dots
    dots = [position for position, character in enumerate(typed) if character == "."]
    for dot in reversed(dots):
        table = dialect.find_table(typed[:dot], tables)
        if table is not None:
            return table, _column_to_restore(tables[table], dialect.shown(table), typed[dot + 1 :])
    raise InvalidInput(
        f"--changed {typed} names no table of the snapshot",
        hint="write it as TABLE.COLUMN, once for each column",
        code="rows.table",
    )


def _column_to_restore(table: Table, shown: str, typed: str) -> str:
    """Return the real name of the column that the user has `typed` for ``--changed``.

    An exact match wins over one in another case. Raise InvalidInput if the column is unknown, or in the key
    that identifies the rows. `shown` is the table's name for messages.
    """
    unquoted = typed.strip('"`')
    exact = [name for name in table.column_names if name in {typed, unquoted}]
    matches = exact or [name for name in table.column_names if name.casefold() == unquoted.casefold()]
    if len(matches) != 1:
        raise InvalidInput(
            f"--changed: in the snapshot, table {shown} has no column {typed}, or the column is generated",
            hint=f"its columns are {', '.join(table.column_names)}",
            code="rows.column",
        )
    if table.keys and matches[0] in table.keys[0]:
        raise InvalidInput(
            f"--changed: column {typed} is in the key that identifies the rows of {shown}",
            hint="omit it: a row whose key was updated counts as missing and new",
            code="rows.column",
        )
    return matches[0]


def _reachable(start: Iterable[TableName], neighbours: Mapping[TableName, set[TableName]]) -> set[TableName]:
    """Return the `start` tables and all tables that can be reached from them through `neighbours`."""
    reached = set(start)
    waiting = list(reached)
    while waiting:
        unseen = neighbours[waiting.pop()] - reached
        reached |= unseen
        waiting.extend(unseen)
    return reached
