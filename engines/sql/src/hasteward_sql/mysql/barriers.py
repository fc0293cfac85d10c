# ruff: noqa: S608 - words of ours
"""Keeps the application from writing to a table that has its live name, but not yet its triggers or counters.

A barrier consists of triggers that raise an error, and of a check that no row passes. The check is created
with the table, so there is no moment without a barrier. No name changes, so filtered replicas follow.

MariaDB lets our sessions switch checks off. There the check stays during the load and costs nothing; only
DELETE needs a trigger. In MySQL the check gives way to triggers that let our sessions pass.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from hasteward import EngineContext
from hasteward_sql.mysql.blockers import LockPatience
from hasteward_sql.mysql.catalog import BARRIER_PREFIX, Schema
from hasteward_sql.mysql.client import Flavour, Server, shown
from hasteward_sql.mysql.quoting import encoded, identifier, qualified, script, text_literal, use
from hasteward_sql.mysql.scanner import Chunks, Kind, Unit, clauses, created, edited, tokens, with_clauses

_EVENTS = ("INSERT", "UPDATE", "DELETE")
_REASON = "'hasteward has not finished restoring this table'"
_REFUSE = f"SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = {_REASON}"
#: An overflow, because INSERT IGNORE would silently drop a row for which a check is only false.
_NEVER = f"~0 + LENGTH({_REASON}) > 0"
_LOADING = "@hasteward_loading"
PASS_BARRIERS = f"SET {_LOADING} = 1"
_REFUSE_OTHERS = f"IF {_LOADING} IS NULL THEN {_REFUSE}; END IF"
#: MySQL enforces checks since this version
_CHECKS = (8, 0, 16)
#: other storage engines may be unable to drop the check
_ALTERABLE = {b"InnoDB", b"MyISAM", b"Aria", b"MEMORY"}


def barrier_name(table: str) -> str:
    """Return a name for the barrier of a table that is unique in its schema, and short."""
    return BARRIER_PREFIX + hashlib.sha256(encoded(table)).hexdigest()[:12]


def _trigger_name(table: str, event: str) -> str:
    return f"{barrier_name(table)}_{event.lower()}"


def _trigger(table: str, event: str, body: str, *, parked: str = "") -> str:
    name = identifier(_trigger_name(table, event))
    return f"TRIGGER {name} BEFORE {event} ON {identifier(parked or table)} FOR EACH ROW {body}"


def close_parked_sql(schema: str, table: str, parked: str) -> list[str]:
    """The statements that give `table` a barrier while it waits under the name `parked`. Safe to repeat."""
    statements = [use(schema)]
    for event in _EVENTS:
        statements.append(f"DROP TRIGGER IF EXISTS {qualified(schema, _trigger_name(table, event))}")
        statements.append(f"CREATE {_trigger(table, event, _REFUSE, parked=parked)}")
    return statements


def _live_triggers(table: str) -> dict[str, str]:
    """By event. The table may also have the barrier of an incomplete schema, so the names differ."""
    return {event: f"{_trigger_name(table, event)}_rows" for event in _EVENTS}


def close_live_sql(schema: str, table: str) -> bytes:
    """Return the script that closes a live table for all sessions but those with `PASS_BARRIERS`."""
    triggers = ""
    for event, name in _live_triggers(table).items():
        triggers += f"CREATE TRIGGER {name} BEFORE {event} ON {identifier(table)}"
        triggers += f" FOR EACH ROW {_REFUSE_OTHERS};;\n"
    return script([use(schema)]) + encoded(f"DELIMITER ;;\n{triggers}DELIMITER ;\n")


def open_live_sql(schema: str, table: str) -> list[str]:
    """Return the statements that revert `close_live_sql`. Safe to repeat."""
    drops = [f"DROP TRIGGER IF EXISTS {name}" for name in _live_triggers(table).values()]
    return [use(schema), *drops]


def closed_live_table(schema: Schema, table: str, *, fully: bool = False) -> str:
    """Return the present name of a table that `close_live_sql` has closed in part, or `fully`; else ""."""
    present = [name for name in _live_triggers(table).values() if name in schema.trigger_tables]
    if not present or (fully and len(present) < len(_EVENTS)):
        return ""
    return schema.trigger_tables[present[0]]


@dataclass(frozen=True, slots=True)
class WriteBarriers:
    """The tables of one schema that need a barrier, by the names that `server` gives them.

    Those with triggers are `triggered`. Live tables have foreign keys to the `referenced` ones, so their
    counters may have to rise. So may the sequences that defaults draw from.

    `every_table` is set if the schema may be loaded a second time, which would discard what was written.
    `may_trigger` is whether the user can create triggers in the schema.
    """

    server: Server
    triggered: Collection[str]
    referenced: Collection[str]
    every_table: bool = False
    may_trigger: bool = False

    @property
    def closes_schema(self) -> bool:
        """Whether the application can add no row to the schema."""
        return self.every_table and (self.may_trigger or self._passes_checks)

    def added_to(self, chunks: Chunks) -> Iterator[bytes]:
        """Return what one session is sent of a dump, with barriers that this session passes."""
        introduced = False

        def change(unit: Unit) -> bytes:
            nonlocal introduced
            kind, table = created(unit) or ("", "")
            data = self._closed(table, unit.data) if kind == "TABLE" else unit.data
            if unit.kind is Kind.STATEMENT and not introduced:
                introduced = True
                return data + script([PASS_BARRIERS])
            return data

        return edited(chunks, change)

    @property
    def _passes_checks(self) -> bool:
        """Whether checks hold for the application's sessions, and not for ours (see `settings`)."""
        return self.server.found.get("check_constraint_checks") == "ON"

    def _closed(self, table: str, create: bytes) -> bytes:
        server = self.server
        table = table.lower() if server.lower_case else table
        gets_triggers = table in self.triggered or (self.every_table and self.may_trigger)
        counting = b"nextval(" in create or (table in self.referenced and b"AUTO_INCREMENT" in create)
        may_close = self._passes_checks or self.may_trigger
        if not (gets_triggers or self.closes_schema or (counting and may_close)):
            return create
        _, own, options = clauses(create)
        alterable = not _ALTERABLE.isdisjoint(tokens(options))
        name = identifier(barrier_name(table))
        # the backup of an incomplete schema has the check already
        own = [clause for clause in own if name.encode() not in clause]
        checked = with_clauses(create, [*own, f"CONSTRAINT {name} CHECK ({_NEVER})".encode()])
        verb = "CREATE OR REPLACE" if server.flavour is Flavour.MARIADB else "CREATE"
        if self._passes_checks and alterable:
            no_delete = script([f"{verb} {_trigger(table, 'DELETE', _REFUSE)}"])
            return checked + no_delete if gets_triggers else checked
        if self._passes_checks and not gets_triggers:
            return create
        triggers = "".join(f"{verb} {_trigger(table, event, _REFUSE_OTHERS)};;\n" for event in _EVENTS)
        barrier = encoded(f"DELIMITER ;;\n{triggers}DELIMITER ;\n")
        if server.flavour is Flavour.MYSQL and server.release >= _CHECKS and alterable:
            return checked + barrier + script([f"ALTER TABLE {identifier(table)} DROP CHECK {name}"])
        return create + barrier


def has_barrier_triggers(schema: Schema) -> bool:
    """Whether a table of the schema is closed by triggers."""
    return any(name.startswith(BARRIER_PREFIX) for name in schema.triggers)


def remove_barriers(context: EngineContext, server: Server, schemas: Sequence[str]) -> None:
    """Open all tables of these schemas for writes. Safe to repeat."""
    for schema in schemas:
        patience = LockPatience(context, server, [schema])
        if drops := _drop_sql(context, server, schema):
            patience.run(use(schema), *drops, what=f"opening the tables of {schema} for writes")


def _drop_sql(context: EngineContext, server: Server, schema: str) -> list[str]:
    rows = server.rows(
        context,
        f"SELECT {shown('TRIGGER_NAME')}, NULL FROM information_schema.TRIGGERS"
        f" WHERE EVENT_OBJECT_SCHEMA = {text_literal(schema)} AND TRIGGER_NAME LIKE '{BARRIER_PREFIX}%';"
        f" SELECT {shown('CONSTRAINT_NAME')}, {shown('TABLE_NAME')} FROM information_schema.TABLE_CONSTRAINTS"
        f" WHERE TABLE_SCHEMA = {text_literal(schema)} AND CONSTRAINT_TYPE = 'CHECK'"
        f" AND CONSTRAINT_NAME LIKE '{BARRIER_PREFIX}%'",
    )
    check = "CONSTRAINT IF EXISTS" if server.flavour is Flavour.MARIADB else "CHECK"
    drops = []
    for name, table in rows:
        if table is None:
            drops.append(f"DROP TRIGGER IF EXISTS {qualified(schema, str(name))}")
        else:
            drops.append(f"ALTER TABLE {qualified(schema, table)} DROP {check} {identifier(name)}")
    return drops
