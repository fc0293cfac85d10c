"""Compares amounts of the type ``money`` only between dumps that spell them alike. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, cast

from hasteward_sql.comparison.dialect import KeeperOf, TakeRows
from hasteward_sql.comparison.tables import Column, Table, TableName
from hasteward_sql.postgresql.facts.manifest import Catalog
from hasteward_sql.postgresql.facts.money import spelling
from hasteward_sql.postgresql.restore.rows.reader import RowReader

_SETTING = "lc_monetary"
_TYPES = frozenset({"money", "money[]"})


class MoneyReader(RowReader):
    """A `RowReader` that knows the `locale` of its dump; "" if that is unknown.

    If it is not that of the `snapshot`, columns of money get another type, and so are not compared.
    """

    def __init__(
        self,
        database: str,
        take_rows: TakeRows,
        wants_rows: Callable[[TableName], bool],
        *,
        keeper_of: KeeperOf,
        user: str,
        snapshot: MoneyReader | None,
    ) -> None:
        """`user` is the role that makes the dumps, as far as it is known."""
        super().__init__(database, take_rows, wants_rows, keeper_of=keeper_of)
        self.locale = ""
        self._user = user
        self._snapshot = snapshot

    @property
    def has_money(self) -> bool:
        """Whether a table or a composite type has a column of money."""
        columns = [column for table in self.schema.relations.values() for column in table.columns.values()]
        return any(column.type in _TYPES for column in columns)

    def finish(self, catalog: Mapping[str, Any]) -> Mapping[TableName, Table]:
        """End the dump, and return its tables."""
        tables = super().finish(catalog)
        self.locale = dump_locale(cast("Catalog", catalog), self._database, self._user)
        earlier = self._snapshot.locale if self._snapshot else ""
        if not (earlier and self.locale) or spelling(earlier) == spelling(self.locale):
            return tables
        return {
            name: replace(table, columns=tuple(map(self._with_locale, table.columns)))
            for name, table in tables.items()
        }

    def _with_locale(self, column: Column) -> Column:
        if column.type in _TYPES:
            return replace(column, type=f"{column.type} in {_SETTING} {self.locale}")
        return column


def dump_locale(catalog: Catalog, database: str, user: str) -> str:
    """Return ``lc_monetary`` in a session of `user` in `database`, or "" if the `catalog` does not tell."""
    entry = catalog.get("databases", {}).get(database)
    if entry and (recorded := entry.get("money_locale")):
        return recorded
    # Earlier releases have recorded only the settings from which it follows.
    settings = entry.get("settings") if entry else None
    in_database = {setting["role"]: setting["config"] for setting in settings or ()}
    of_roles = {role["name"]: role["settings"] for role in catalog.get("roles", ())}
    by_precedence = (
        in_database.get(user),
        of_roles.get(user),
        in_database.get(None),
        catalog.get("settings"),
    )
    for assignments in by_precedence:
        for assignment in assignments or ():
            name, _, value = assignment.partition("=")
            if name == _SETTING:
                return str(value)
    if "configuration" not in catalog:
        return ""
    return str(catalog["configuration"].get(_SETTING, "C"))
