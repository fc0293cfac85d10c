"""Finds the table at which the dump program has failed, and takes damaged tables out of a dump. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace

from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.facts.damage import is_damage, is_passing
from hasteward_sql.mysql.facts.quoting import identifier

_LOST_CONNECTION = {2006, 2013}
_IN_ROWS = re.compile(r": Error (?P<number>\d+): (?P<text>.*) when dumping table (?P<table>`.*`) at row: ")
#: The beginning of a long statement may be cut off.
_IN_STATEMENT = re.compile(
    r"(?P<verb>show create table|show fields from|SHOW FIELDS FROM|FROM|SHOW CREATE TRIGGER)"
    r" (?P<name>`(?:[^`]|``)+`)(?: FOR SYSTEM_TIME ALL)?(?: WHERE 1)?': (?P<text>.*) \((?P<number>\d+)\)"
)


@dataclass(frozen=True, slots=True)
class TableFailure:
    """The server's error while `table` was dumped. Unless it `opens`, even its definition is unreadable."""

    table: str
    number: int
    text: str
    opens: bool

    @property
    def is_damage(self) -> bool:
        """Whether the error says that the table's files are damaged or missing."""
        return is_damage(self.number, self.text)

    @property
    def is_lost_connection(self) -> bool:
        """Whether the connection has ended, which it also does if the server crashes on the table."""
        return self.number in _LOST_CONNECTION


#: the damaged tables that a dump has met, by schema and name
Damage = Mapping[str, Mapping[str, TableFailure]]


def table_failure(message: str, schema: Schema) -> TableFailure | None:
    """Return the failure that the dump program's `message` reports for a table of `schema`, if any."""
    tables = {identifier(name): name for name in schema.tables}
    if error := _IN_ROWS.search(message):
        table = tables.get(error["table"])
        opens = True
    elif error := _IN_STATEMENT.search(message):
        if error["verb"] == "SHOW CREATE TRIGGER":
            tables = {identifier(trigger): name for trigger, name in schema.trigger_tables.items()}
        table = tables.get(error["name"])
        opens = error["verb"] == "FROM"
    else:
        return None
    return TableFailure(table, int(error["number"]), error["text"], opens) if table else None


def passing_trouble(schema: Schema) -> str:
    """Return why the server could not open a table of `schema`, if that is not the table's fault; else ""."""
    for table, reason in schema.unread.items():
        if is_passing(reason):
            return f"table {schema.name}.{table} cannot be opened now: {reason}"
    return ""


def without_unopened(schema: Schema, failures: Mapping[str, TableFailure]) -> Schema:
    """Return `schema` as a dump can hold it: without the tables that do not open, and their triggers."""
    unopened = {name: failure.text for name, failure in failures.items() if not failure.opens}
    unread = {**schema.unread, **{name: text for name, text in unopened.items() if name in schema.tables}}
    if not unread:
        return schema
    triggers = {name: table for name, table in schema.trigger_tables.items() if table not in unread}
    return replace(
        schema,
        tables={name: engine for name, engine in schema.tables.items() if name not in unread},
        sizes={name: size for name, size in schema.sizes.items() if name not in unread},
        sequences=tuple(name for name in schema.sequences if name not in unread),
        versioned=tuple(name for name in schema.versioned if name not in unread),
        triggers=tuple(triggers),
        trigger_tables=triggers,
        unread=unread,
    )


def unread_rows(tables: Collection[str], failures: Mapping[str, TableFailure]) -> dict[str, str]:
    """Return those of a schema's `tables` that are dumped without rows because of damage, with the reason."""
    return {name: failure.text for name, failure in failures.items() if name in tables}
