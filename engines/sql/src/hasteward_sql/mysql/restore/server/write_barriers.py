# ruff: noqa: S608 - words of ours
"""Keeps the application from writing to a table that has its live name, but lacks rows, triggers or counters.

A barrier consists of triggers that raise an error, and of a check that no row passes. The check is created
with the table, so there is no moment without a barrier. No name changes, so filtered replicas follow.

MariaDB lets our sessions switch checks off. There the check stays during the load and costs nothing; only
DELETE needs a trigger. In MySQL the check gives way to triggers that let our sessions pass. If the user
cannot create triggers, it gives way to a lock, which the loading session holds until the table has its rows.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, some_of
from hasteward_sql.mysql.collect.catalog import BARRIER_PREFIX, Schema, in_schemas, read_schemas
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.quoting import (
    encoded,
    identifier,
    qualified,
    script,
    use,
)
from hasteward_sql.mysql.facts.scanner import (
    Chunks,
    Unit,
    UnitKind,
    clauses,
    created_table,
    edited,
    tokens,
    with_clauses,
)
from hasteward_sql.mysql.facts.table_filter import begins_table, ends_tables
from hasteward_sql.mysql.restore.server.blockers import LockRetry
from hasteward_sql.mysql.restore.server.parking import parking_for

_EVENTS = ("INSERT", "UPDATE", "DELETE")
_REASON = "'hasteward has not finished restoring this table'"
_REFUSE = f"SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = {_REASON}"
#: An overflow, because INSERT IGNORE would silently drop a row for which a check is only false.
_FAILING_CHECK = f"~0 + LENGTH({_REASON}) > 0"
_LOADING = "@hasteward_loading"
PASS_BARRIERS = f"SET {_LOADING} = 1"
_REFUSE_OTHERS = f"IF {_LOADING} IS NULL THEN {_REFUSE}; END IF"
#: MySQL enforces checks since this version
_CHECKS_SINCE = (8, 0, 16)
#: other storage engines may be unable to drop the check
_ALTERABLE = {b"InnoDB", b"MyISAM", b"Aria", b"MEMORY"}


def barrier_name(table: str) -> str:
    """Return the name for what blocks writes to a table. A hash keeps it short and unique in the schema."""
    return BARRIER_PREFIX + hashlib.sha256(encoded(table)).hexdigest()[:12]


def _trigger_name(table: str, event: str) -> str:
    """Return the name of the barrier trigger that blocks `event` (INSERT, UPDATE or DELETE) on `table`."""
    return f"{barrier_name(table)}_{event.lower()}"


def _trigger_sql(table: str, event: str, body: str, *, parked: str = "") -> str:
    """Return the SQL of a barrier trigger, without CREATE. `parked` is the table's temporary name, if any."""
    name = identifier(_trigger_name(table, event))
    return f"TRIGGER {name} BEFORE {event} ON {identifier(parked or table)} FOR EACH ROW {body}"


def close_parked_sql(schema: str, table: str, parked: str) -> list[str]:
    """Return the statements that block writes to `table`, which has the temporary name `parked`.

    They are safe to repeat.
    """
    statements = [use(schema)]
    for event in _EVENTS:
        statements.append(f"DROP TRIGGER IF EXISTS {qualified(schema, _trigger_name(table, event))}")
        statements.append(f"CREATE {_trigger_sql(table, event, _REFUSE, parked=parked)}")
    return statements


def _live_triggers(table: str) -> dict[str, str]:
    """Return the names of the triggers that block writes while a live table's rows are replaced, by event.

    The suffix keeps them apart from the barrier triggers that an unfinished load may have left on the table.
    """
    return {event: f"{_trigger_name(table, event)}_rows" for event in _EVENTS}


def close_live_sql(schema: str, table: str, parked: str, *, verb: str = "CREATE") -> bytes:
    """Return the script whose triggers reject writes to a live table while its rows are replaced.

    `parked` is the table's name at that moment. Our own sessions get through by running `PASS_BARRIERS`.
    """
    triggers = ""
    for event, name in _live_triggers(table).items():
        triggers += f"{verb} TRIGGER {name} BEFORE {event} ON {identifier(parked)}"
        triggers += f" FOR EACH ROW {_REFUSE_OTHERS};;\n"
    return script([use(schema)]) + encoded(f"DELIMITER ;;\n{triggers}DELIMITER ;\n")


def open_live_sql(schema: str, table: str) -> list[str]:
    """Return the statements that drop the write-blocking triggers of `close_live_sql`. Safe to repeat."""
    drops = [f"DROP TRIGGER IF EXISTS {name}" for name in _live_triggers(table).values()]
    return [use(schema), *drops]


def closed_live_table(schema: Schema, table: str, *, fully: bool = False) -> str:
    """Return the current name of `table` if triggers of `close_live_sql` block its writes, otherwise "".

    The name differs if somebody has renamed the table, because its triggers follow it. With `fully`, all
    three triggers must exist.
    """
    present = [name for name in _live_triggers(table).values() if name in schema.trigger_tables]
    if not present or (fully and len(present) < len(_EVENTS)):
        return ""
    return schema.trigger_tables[present[0]]


@dataclass(frozen=True, slots=True)
class WriteBarriers:
    """Adds write barriers to the dump of one schema. Tables are named as `server` names them.

    The `triggered` tables need a barrier until they have their triggers. Live tables have foreign keys to the
    `referenced` tables, whose counters may have to be raised first. The same holds for the sequences that
    column defaults use.

    `every_table` is set if an application may know the schema's name. Its row could take a key that a row of
    the backup needs, and the load would fail. A `reloadable` schema may be loaded a second time, which would
    discard what was written. `may_trigger` and `may_lock` say what the user can do in the schema.
    """

    server: Server
    triggered: Collection[str]
    referenced: Collection[str]
    every_table: bool = False
    reloadable: bool = False
    may_trigger: bool = False
    may_lock: bool = False

    @property
    def closes_schema(self) -> bool:
        """Whether the application can add no row: every table gets a barrier, of triggers or a check."""
        return self.every_table and (self.may_trigger or self._passes_checks)

    @property
    def locks_tables(self) -> bool:
        """Whether a lock stands in for the barrier. All rows of a table must then go through one session."""
        return self.every_table and not self.closes_schema and self.may_lock and self._has_mysql_checks

    @property
    def admits_rows(self) -> bool:
        """Whether an application can add a row to a table before the table has the backup's rows."""
        return self.every_table and not (self.closes_schema or self.locks_tables)

    def added_to(self, chunks: Chunks) -> Iterator[bytes]:
        """Return one session's part of a dump, with barriers that keep other sessions from writing.

        `PASS_BARRIERS` is inserted after the first statement, so that the loading session itself can write.
        """
        has_sent_pass = False

        def change(unit: Unit) -> bytes:
            nonlocal has_sent_pass
            kind, table = created_table(unit) or ("", "")
            data = self._with_barrier(table, unit.data) if kind == "TABLE" else unit.data
            if self.locks_tables and (begins_table(unit) or ends_tables(unit)):
                data = script(["UNLOCK TABLES"]) + data
            if unit.kind is UnitKind.STATEMENT and not has_sent_pass:
                has_sent_pass = True
                return data + script([PASS_BARRIERS])
            return data

        return edited(chunks, change)

    @property
    def _passes_checks(self) -> bool:
        """Whether CHECK constraints apply to the application's sessions, while our sessions disable them."""
        return self.server.found.get("check_constraint_checks") == "ON"

    @property
    def _has_mysql_checks(self) -> bool:
        """Whether the server enforces CHECK constraints for all sessions, ours included."""
        return self.server.flavour is Flavour.MYSQL and self.server.release >= _CHECKS_SINCE

    def _with_barrier(self, table: str, create: bytes) -> bytes:
        """Return a CREATE TABLE statement together with a write barrier, if the table needs a barrier.

        Where our sessions bypass checks, the barrier is a check, with at most a trigger against DELETE.
        Otherwise it is three triggers or a lock, and in MySQL a check covers the moment until they exist.
        """
        server = self.server
        if server.lower_case:
            table = table.lower()
        _, definitions, options = clauses(create)
        can_drop_check = not _ALTERABLE.isdisjoint(tokens(options))
        gets_triggers = table in self.triggered or (self.reloadable and self.may_trigger)
        # Its sequence or AUTO_INCREMENT may have to be raised before the application draws from it.
        has_counter = b"nextval(" in create or (table in self.referenced and b"AUTO_INCREMENT" in create)
        # The other storage engines have no unique keys, or keep their rows elsewhere.
        awaits_rows = self.every_table and can_drop_check
        may_close = self._passes_checks or self.may_trigger
        is_closed = gets_triggers or (may_close and (has_counter or awaits_rows))
        if not (is_closed or (awaits_rows and self.locks_tables)):
            return create

        name = identifier(barrier_name(table))
        # the backup of an incomplete schema has the check already
        definitions = [clause for clause in definitions if name.encode() not in clause]
        with_check = with_clauses(
            create, [*definitions, f"CONSTRAINT {name} CHECK ({_FAILING_CHECK})".encode()]
        )
        drop_check = f"ALTER TABLE {identifier(table)} DROP CHECK {name}"
        if not is_closed:
            return with_check + script([f"LOCK TABLES {identifier(table)} WRITE", drop_check])
        verb = "CREATE OR REPLACE" if server.flavour is Flavour.MARIADB else "CREATE"
        if self._passes_checks and can_drop_check:
            no_delete = script([f"{verb} {_trigger_sql(table, 'DELETE', _REFUSE)}"])
            return with_check + no_delete if gets_triggers else with_check
        if self._passes_checks and not gets_triggers:
            return create

        triggers = "".join(f"{verb} {_trigger_sql(table, event, _REFUSE_OTHERS)};;\n" for event in _EVENTS)
        barrier = encoded(f"DELIMITER ;;\n{triggers}DELIMITER ;\n")
        if self._has_mysql_checks and can_drop_check:
            return with_check + barrier + script([drop_check])
        return create + barrier


def has_barrier_triggers(schema: Schema) -> bool:
    """Return whether barrier triggers block writes to any table of the schema."""
    return any(name.startswith(BARRIER_PREFIX) for name in schema.triggers)


def remove_barriers(context: EngineContext, server: Server, journals: Mapping[str, str]) -> None:
    """Drop the triggers and checks that blocked writes to live schemas during a restore. Safe to repeat.

    `journals` maps each of these schemas to the schema whose marker table records the restore.
    """
    schemas = list(journals)
    patience = LockRetry(context, server, schemas)
    if server.galera and schemas:
        for name, schema in read_schemas(context, server, *schemas).items():
            _drop_parked_triggers(context, server, schema, journals[name], patience)
    # Each attempt looks again, so that it locks no table that is open already.
    while drops := _drop_sql(context, server, schemas):
        if patience.attempt(script(drops), what=f"opening the tables of {some_of(schemas)} for writes"):
            return


def _drop_parked_triggers(
    context: EngineContext, server: Server, schema: Schema, journal: str, patience: LockRetry
) -> None:
    """Drop the barrier triggers of a schema while their tables are parked."""
    barriers = [name for name in schema.triggers if name.startswith(BARRIER_PREFIX)]
    if not barriers:
        return
    tables = {(schema.name, schema.trigger_tables[name]) for name in barriers}
    drops = script(f"DROP TRIGGER IF EXISTS {qualified(schema.name, name)}" for name in barriers)
    with parking_for(context, server, tables, journal=journal) as parking:
        patience.load(parking.around(drops), what=f"opening the tables of {schema.name} for writes")


def _drop_sql(context: EngineContext, server: Server, schemas: Sequence[str]) -> list[str]:
    """Find the barrier triggers and checks in `schemas`, and return the statements that drop them."""
    barriers: dict[str | None, list[tuple[str | None, str | None]]] = {}
    for schema, name, table in server.rows(context, _barriers_sql(schemas)) if schemas else ():
        barriers.setdefault(schema, []).append((name, table))
    check = "CONSTRAINT IF EXISTS" if server.flavour is Flavour.MARIADB else "CHECK"
    drops = []
    for schema in (schema for schema in schemas if schema in barriers):
        drops.append(use(schema))
        for name, table in barriers[schema]:
            if table is None:
                drops.append(f"DROP TRIGGER IF EXISTS {qualified(schema, str(name))}")
            else:
                drops.append(f"ALTER TABLE {qualified(schema, table)} DROP {check} {identifier(name)}")
    return drops


def _barriers_sql(schemas: Sequence[str]) -> str:
    """Return the queries for the barriers of `schemas`. Each row has schema, name, and a check's table."""
    return (
        f"SELECT {as_hex('EVENT_OBJECT_SCHEMA')}, {as_hex('TRIGGER_NAME')}, NULL"
        f" FROM information_schema.TRIGGERS WHERE {in_schemas('EVENT_OBJECT_SCHEMA', schemas)}"
        f" AND TRIGGER_NAME LIKE '{BARRIER_PREFIX}%';"
        f" SELECT {as_hex('TABLE_SCHEMA')}, {as_hex('CONSTRAINT_NAME')}, {as_hex('TABLE_NAME')}"
        f" FROM information_schema.TABLE_CONSTRAINTS WHERE {in_schemas('TABLE_SCHEMA', schemas)}"
        f" AND CONSTRAINT_TYPE = 'CHECK' AND CONSTRAINT_NAME LIKE '{BARRIER_PREFIX}%'"
    )
