# ruff: noqa: S608 - every name and value goes through quoting.py
"""Gets damaged live tables out of the way of a restore.

A swap cannot move a table that the server cannot open, and a row replacement cannot copy rows that cannot be
read. Such a table is taken out on its own, after the load, and the restore goes on as if it had been dropped.
It is moved into a kept schema if that is possible, because a repair may still get rows out of it. Otherwise
it is dropped, which needs ``--force``.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

from hasteward import (
    EngineContext,
    Refused,
    RestoreOptions,
    Reversal,
    RunFailed,
    Step,
    Warned,
    outdated,
    some_of,
)
from hasteward_sql.mysql.collect.catalog import Schema, read_schemas
from hasteward_sql.mysql.collect.client import Flavour, Server, plain_each
from hasteward_sql.mysql.collect.history import Survey
from hasteward_sql.mysql.collect.marks import mark_text, set_mark_sql
from hasteward_sql.mysql.collect.parked_tables import read_links
from hasteward_sql.mysql.collect.views import OUR_DROP
from hasteward_sql.mysql.facts.damage import damage_in, has_lost_connection, is_passing
from hasteward_sql.mysql.facts.quoting import batches, identifier, qualified
from hasteward_sql.mysql.restore.server.blockers import LockRetry, session_sql

#: the marker row that lists the damaged tables which a run takes out
_MARK = "damaged"
_KEEP_FIRST = "if you need what is left of it, repair it or copy its files first"


@dataclass(frozen=True, slots=True)
class DamagedTable:
    """A live table that is damaged. `kept_in` is the schema that gets it, or "" if it is dropped.

    With `may_drop`, it is also dropped if the server cannot move it.
    """

    schema: str
    name: str
    reason: str
    kept_in: str
    may_drop: bool

    def __str__(self) -> str:
        return f"{self.schema}.{self.name}"

    @property
    def step(self) -> Step:
        """The plan's step. An undo does not bring the table back."""
        action = f"move it to {self.kept_in}" if self.kept_in else "DROP it"
        if self.kept_in and self.may_drop:
            action += ", or DROP it if the server cannot move it"
        return Step(f"table {self} is damaged ({self.reason}): {action}", Reversal.FORWARD_ONLY)


def find_unopened(
    context: EngineContext, server: Server, live: Schema, names: Collection[str]
) -> dict[str, str]:
    """Return those of the tables `names` that `live` has but the server cannot open, with the reason."""
    unopened = {name: why for name, why in live.unread.items() if name in names and not is_passing(why)}
    if server.flavour is Flavour.MYSQL:  # Its catalog lists a table without opening it.
        unopened.update(_probe(context, server, live.name, [name for name in live.tables if name in names]))
    return unopened


def _probe(
    context: EngineContext, server: Server, schema: str, tables: Sequence[str]
) -> Iterator[tuple[str, str]]:
    """Open each table, and yield name and reason of the damaged ones. Any other error ends the search.

    Each probe prints its index first, so the last number in the output shows where the client has stopped.
    """
    probes = [
        f"SELECT {index}; SELECT 1 FROM {qualified(schema, name)} LIMIT 0"
        for index, name in enumerate(tables)
    ]
    probed = 0
    while batch := next(batches(probes[probed:]), None):
        answer = server.attempt(context, "; ".join(["SET SESSION lock_wait_timeout = 1", *batch]))
        reason = damage_in(answer.stderr)
        if not answer.stdout or (answer.exit_status and not reason):
            return
        probed = int(answer.stdout.split()[-1]) + 1
        if reason:
            yield tables[probed - 1], reason


def find_unreadable_rows(context: EngineContext, server: Server, live: Schema, name: str) -> dict[str, str]:
    """Read all rows of the table `name`, and return it with the reason if it is damaged."""
    if name not in live.tables or name in live.sequences:
        return find_unopened(context, server, live, [name])
    # Without the condition and the index hint, the server may answer from its statistics or from an index.
    scan = f"SELECT COUNT(*) FROM {qualified(live.name, name)} USE INDEX () WHERE RAND() < 2"
    try:
        plain_each(context, [server], f"{session_sql(context, 1)}; {scan}")
    except RunFailed as error:
        if reason := damage_in(error.message):
            return {name: reason}
        if has_lost_connection(error.message):
            error.hint = (
                f"if the server has crashed on table {live.name}.{name} (see its log), drop that table and"
                " then restore it"
            )
            raise
    return {}  # After a lock or a missing privilege too: the replacement deals with these itself.


def plan_removal(
    context: EngineContext,
    server: Server,
    live: Schema,
    reasons: dict[str, str],
    options: RestoreOptions,
    *,
    kept_in: str,
) -> tuple[DamagedTable, ...]:
    """Decide what becomes of the damaged tables in `reasons`.

    A table cannot take its triggers into another schema, and would take its foreign keys along. In Galera, a
    RENAME that fails on one member would still happen on the others.
    """
    may_drop = options.explicit_force or not options.keep_old
    tables = []
    for name, reason in sorted(reasons.items()):
        is_tied = name in live.trigger_tables.values() or bool(read_links(context, server, (live.name, name)))
        can_keep = options.keep_old and not (is_tied or server.galera)
        tables.append(DamagedTable(live.name, name, reason, kept_in if can_keep else "", may_drop))
    return tuple(tables)


def require_consent(server: Server, tables: Iterable[DamagedTable]) -> None:
    """Raise Refused if one of the tables has to be dropped, and the user has not agreed to that."""
    to_drop = [f"{table} ({table.reason})" for table in tables if not (table.kept_in or table.may_drop)]
    if to_drop:
        on_others = "; other members may have it undamaged, and would lose it too" if server.galera else ""
        raise Refused(
            f"a damaged table cannot be kept, and would be dropped: {some_of(to_drop)}{on_others}",
            hint=_KEEP_FIRST,
            code="restore.damaged_table",
        ).forcible()


def without_tables(live: Schema, names: Collection[str]) -> Schema:
    """Return `live` as it is after these tables are taken out."""
    triggers = {trigger: table for trigger, table in live.trigger_tables.items() if table not in names}
    return replace(
        live,
        tables={name: engine for name, engine in live.tables.items() if name not in names},
        unread={name: reason for name, reason in live.unread.items() if name not in names},
        triggers=tuple(triggers),
        trigger_tables=triggers,
    )


def damage_marks(tables: Iterable[DamagedTable]) -> dict[str, str]:
    """Return the marker row from which an undo learns of these tables; none if there are no tables."""
    entries = [(table.schema, table.name, table.kept_in) for table in tables]
    return {_MARK: json.dumps(entries)} if entries else {}


def not_brought_back(survey: Survey, run: str, reverted: Collection[str]) -> list[str]:
    """Return a message for each damaged table that `run` has taken out, and that is missing after its undo.

    `reverted` are the live schemas in which the undo takes back what the run has restored.
    """

    def has(schema: str, table: str) -> bool:
        found = survey.schemas.get(schema)
        return found is not None and (table in found.tables or table in found.unread)

    messages = set()
    for marks in survey.marks.values():
        if mark_text(marks, "run") != run:
            continue
        for schema, name, kept_in in json.loads(marks.get(_MARK, b"[]")):
            if schema in reverted or not has(schema, name):
                fate = f"is kept in {kept_in}" if has(kept_in, name) else "was dropped"
                messages.add(f"the damaged table {schema}.{name} does NOT come back: it {fate}")
    return sorted(messages)


def take_out(context: EngineContext, server: Server, tables: Sequence[DamagedTable], *, loaded: str) -> None:
    """Take the damaged `tables` out. They are first noted in the schema `loaded`, in case this run dies."""
    for part, text in damage_marks(tables).items():
        server.run(context, set_mark_sql(loaded, part, text.encode()), what="noting the damaged tables")
    for table in tables:
        _take_out(context, server, table)


def _take_out(context: EngineContext, server: Server, table: DamagedTable) -> None:
    """Move the damaged table into its kept schema, or else drop it if the user has agreed to that."""
    if table.kept_in and _move(context, server, table):
        text = f"the damaged table {table} is kept in {table.kept_in}; an undo does not bring it back"
    else:
        require_consent(server, [replace(table, kept_in="")])
        _require_still_damaged(context, server, table)
        _drop(context, server, table)
        text = f"the damaged table {table} is dropped"
    context.reporter.emit(Warned("restore.damaged_table", text))


def _move(context: EngineContext, server: Server, table: DamagedTable) -> bool:
    """Move the table into its kept schema. Return False if its damage prevents that."""
    try:
        LockRetry(context, server, [table.schema]).run(
            f"CREATE DATABASE IF NOT EXISTS {identifier(table.kept_in)}",
            f"RENAME TABLE {qualified(table.schema, table.name)} TO {qualified(table.kept_in, table.name)}",
            what=f"moving the damaged table {table}",
        )
    except RunFailed as error:
        if not _is_immovable(error):
            raise
        return False
    return True


def _require_still_damaged(context: EngineContext, server: Server, table: DamagedTable) -> None:
    """Raise if somebody has repaired the table since the plan was made, so that it is not dropped."""
    live = read_schemas(context, server, table.schema)[table.schema]
    if table.name in live.tables and not find_unreadable_rows(context, server, live, table.name):
        raise outdated(f"table {table} is no longer found damaged")


def _drop(context: EngineContext, server: Server, table: DamagedTable) -> None:
    # If the definition is damaged, MariaDB's first DROP removes only that, and the second the InnoDB table.
    drop = f"DROP TABLE IF EXISTS {OUR_DROP} {qualified(table.schema, table.name)}"
    patience = LockRetry(context, server, [table.schema])
    try:
        patience.run("SET foreign_key_checks = 0", drop, drop, what=f"dropping the damaged table {table}")
    except RunFailed as error:
        if damage_in(error.message):
            error.hint = f"move the files of table {table} out of the data directory, and restore again"
        raise


def _is_immovable(error: RunFailed) -> bool:
    """Return whether a RENAME has failed because of the table's files, or its engine does not know it."""
    is_of_files = any(f"ERROR {number} " in error.message for number in (7, 1025, 1146, 1932))
    return is_of_files or bool(damage_in(error.message))
