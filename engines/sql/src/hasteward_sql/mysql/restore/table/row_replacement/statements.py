# ruff: noqa: S608 - every name and value goes through quoting.py
"""Writes the script that replaces the rows of a table. Pure."""

from __future__ import annotations

import hashlib
from enum import StrEnum

from hasteward_sql.mysql.collect.catalog import MARKER_TABLE
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.marks import REPLACING, set_mark_sql
from hasteward_sql.mysql.collect.parked_tables import ForeignKeyLink, TableName
from hasteward_sql.mysql.dump.definitions import replacing_triggers, trigger_tables, triggers_on
from hasteward_sql.mysql.facts.quoting import identifier, qualified, script, use
from hasteward_sql.mysql.restore.programs.activation import loadable
from hasteward_sql.mysql.restore.server.parking import Parking
from hasteward_sql.mysql.restore.server.write_barriers import PASS_BARRIERS, close_live_sql, open_live_sql
from hasteward_sql.mysql.restore.table.row_replacement.live_table import ReplacedTable, fingerprint_sql

#: in the error of a script that has stopped because its facts were out of date
OUTDATED = "hasteward_outdated"
#: Galera replicates the transaction in fragments, because a table may not fit into one write-set.
_STREAMING = (
    "SET wsrep_trx_fragment_unit = 'bytes',"
    " wsrep_trx_fragment_size = LEAST(@@wsrep_max_ws_size DIV 4, 8 * 1024 * 1024)"
)


class ReplacementStage(StrEnum):
    """The value of the marker row `REPLACING`."""

    PENDING = "pending"
    #: only without transactions: the kept rows are complete, and the live ones may not be
    COPIED = "copied"
    DONE = "done"
    #: the table has its own rows, and the script can no longer change them
    ABANDONED = "abandoned"


def stage_sql(old: str, stage: ReplacementStage) -> str:
    """Return the statement that records the stage in the kept schema `old`."""
    return set_mark_sql(old, REPLACING, stage.encode())


def may_lock(server: Server, table: ReplacedTable, *own_schemas: str) -> bool:
    """Return whether LOCK TABLES can be used, so that the application's writes wait instead of failing.

    `own_schemas` are the restore's temporary and kept schemas, whose tables have to be locked too.
    """
    # Under LOCK TABLES, an INSERT does not find the sequences of the table's defaults.
    if server.galera or table.uses_sequences:
        return False
    schemas = [table.schema.name, *own_schemas]
    schemas += [schema for schema, _ in table.relatives]
    return not any(server.privileges.lacks(["LOCK TABLES", "SELECT"], schema) for schema in schemas)


def replacement_script(
    server: Server, table: ReplacedTable, parking: Parking, *, source: TableName, old: str, seconds: int
) -> bytes:
    """Return the script that moves the live rows into the schema `old`, and copies the rows of `source` in.

    The table's triggers must not fire, so they are dropped meanwhile. The script waits `seconds` for each
    lock. Wherever it stops, `journal.settle` can finish or revert the work.
    """
    closed = table.tables_to_close(server)
    sql = script([*copying_session_sql(server, table, seconds), *_lock_sql(server, table, source, old)])
    sql += script(_require_pending_sql(old))

    close = b"".join(close_live_sql(*place, parking.name_of(place)) for place in closed)
    check = script([use(table.schema.name), _require_unaltered(table)])
    # Last first: creating the missing triggers then always restores their order.
    triggers = reversed(trigger_tables(table.triggers))
    drop = script([use(table.schema.name), *(f"DROP TRIGGER {identifier(name)}" for name in triggers)])
    if parking.tables:  # the check needs the table's real name
        sql += check + parking.around(close + drop)
    else:
        sql += close + check + drop

    if table.is_transactional:
        replacement = _transaction_sql(server, table, source, old)
    else:
        replacement = _stepwise_sql(server, table, source, old)
    sql += script([use(table.schema.name), *replacement])

    parked = parking.name_of(table.place)
    create = create_triggers_sql(server, table.schema.name, table.triggers, name=table.name, now=parked)
    reopen = b"".join(script(open_live_sql(*place)) for place in closed)
    return sql + parking.around(create + reopen)


def copying_session_sql(server: Server, table: ReplacedTable, seconds: int) -> list[str]:
    """Return the settings with which every value is copied as it is, and a DELETE does not cascade.

    The session waits `seconds` for each lock, and passes our write barriers.
    """
    statements = [
        f"SET lock_wait_timeout = {seconds}, innodb_lock_wait_timeout = {seconds}",
        "SET foreign_key_checks = 0, unique_checks = 1",
        "SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'",
        # At this level, a locking read also keeps new rows out.
        "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
        PASS_BARRIERS,
        use(table.schema.name),
    ]
    if server.privileges.has_any(["BINLOG ADMIN"]):
        # A filtered replica lacks the schema that the rows are copied from. MySQL logs rows by default.
        statements.append("SET binlog_format = 'ROW'")
    return statements


def create_triggers_sql(
    server: Server, schema: str, triggers: bytes, *, name: str, now: str, replace: bool = False
) -> bytes:
    """Return the script that creates the dumped triggers of the table `name`, whose present name is `now`."""
    create = loadable(server, triggers)
    if now != name:
        create = triggers_on(create, dict.fromkeys(trigger_tables(create).values(), now))
    if replace:
        create = replacing_triggers(create)
    return script([use(schema)]) + create + b"\n" + script(["SET NAMES utf8mb4"])


def refill_sql(table: ReplacedTable, source: TableName, *checks: str) -> list[str]:
    """Return the statements that delete the table's rows, and insert the rows of the table `source`.

    `checks` are SET statements that enable constraint checks for the INSERT, after the DELETE has run.
    """
    # TRUNCATE would commit, and lower AUTO_INCREMENT.
    return [f"DELETE FROM {qualified(*table.place)}", *checks, _copy_sql(table, source, table.place)]


def orphans_sql(link: ForeignKeyLink, replaced: TableName, source: TableName, *, into: str = "") -> str:
    """Return a query that counts the orphans of a foreign key, as if `replaced` had the rows of `source`.

    `into` is an optional clause such as ``INTO @variable``.
    """
    child, parent = _ends(link, replaced, source)
    child_alias, parent_alias = _aliases(link)
    equal, filled = [], []
    for own, other in link.columns:
        equal.append(f"{child_alias}.{identifier(own)} = {parent_alias}.{identifier(other)}")
        filled.append(f"{child_alias}.{identifier(own)} IS NOT NULL")
    _, parent_column = link.columns[0]
    return (
        f"SELECT COUNT(*) - COUNT({parent_alias}.{identifier(parent_column)}) {into} FROM {child}"
        f" LEFT JOIN {parent} ON {' AND '.join(equal)} WHERE {' AND '.join(filled)}"
    )


def _aliases(link: ForeignKeyLink) -> tuple[str, str]:
    """Return aliases for child and parent that are unique to this foreign key, as LOCK TABLES requires."""
    digest = hashlib.sha256(repr(link).encode()).hexdigest()[:12]
    return f"child_{digest}", f"parent_{digest}"


def _ends(link: ForeignKeyLink, replaced: TableName, source: TableName) -> list[str]:
    """Return ``TABLE AS ALIAS`` for the child and for the parent of a foreign key.

    The table `source` stands in for `replaced`, so that the key is checked against the incoming rows.
    """
    places = [(link.schema, link.table), (link.target, link.parent)]
    ends = []
    for place, alias in zip(places, _aliases(link), strict=True):
        holder = source if place == replaced else place
        ends.append(f"{qualified(*holder)} AS {alias}")
    return ends


def _lock_sql(server: Server, table: ReplacedTable, source: TableName, old: str) -> list[str]:
    """Return LOCK TABLES for every table and alias of the script; nothing if locking is not possible."""
    written = [table.place, (old, table.name), (old, MARKER_TABLE)]
    if not may_lock(server, table, old, source[0]):
        return []
    locks = [f"{qualified(*place)} WRITE" for place in written]
    locks.append(f"{qualified(*source)} READ")
    for link in table.links:
        locks += [f"{end} READ" for end in _ends(link, table.place, source)]
    return [f"LOCK TABLES {', '.join(locks)}"]


def _transaction_sql(server: Server, table: ReplacedTable, source: TableName, old: str) -> list[str]:
    """Return the transaction that saves the live rows in the schema `old` and inserts those of `source`.

    It first locks the rows, and stops if the replacement would leave orphans.
    """
    statements = [_STREAMING] if server.galera else []
    statements += [
        "SET autocommit = 0",  # BEGIN would unlock the tables
        *_require_pending_sql(old),
        f"SELECT COUNT(*) INTO @hasteward_rows FROM {qualified(*table.place)} USE INDEX () FOR UPDATE",
    ]
    if not table.triggers:  # without LOCK TABLES, only this transaction keeps a migration out
        statements.append(_require_unaltered(table))
    for link in table.links:
        query = orphans_sql(link, table.place, source, into="INTO @hasteward_orphans")
        statements += [f"{query} LOCK IN SHARE MODE", _require("@hasteward_orphans = 0")]
    checks = _constraint_checks_sql(server)
    if server.galera and not table.refers_to_itself:
        # A cascade fires no triggers, so barriers do not stop it. With foreign_key_checks, a cascade on
        # another member conflicts with this transaction.
        checks.append("SET foreign_key_checks = 1")
    statements += [
        _copy_sql(table, table.place, (old, table.name)),
        *refill_sql(table, source, *checks),
        stage_sql(old, ReplacementStage.DONE),
        "COMMIT",
        "SET autocommit = 1",
    ]
    return statements


def _stepwise_sql(server: Server, table: ReplacedTable, source: TableName, old: str) -> list[str]:
    """Return the replacement for a non-transactional table, recording each stage to allow a rollback.

    Such storage engines have no foreign keys to check.
    """
    return [
        _copy_sql(table, table.place, (old, table.name)),
        *_require_pending_sql(old),
        stage_sql(old, ReplacementStage.COPIED),
        *refill_sql(table, source, *_constraint_checks_sql(server)),
        stage_sql(old, ReplacementStage.DONE),
    ]


def _constraint_checks_sql(server: Server) -> list[str]:
    """Return the statement that enables CHECK constraints again, if the server normally enforces them.

    Our sessions in MariaDB skip them, but the live table may have gained one since the backup.
    """
    if server.found.get("check_constraint_checks") == "ON":
        return ["SET check_constraint_checks = ON"]
    return []


def _copy_sql(table: ReplacedTable, source: TableName, target: TableName) -> str:
    names, values = [], []
    for name, shape in table.columns.items():
        if not shape.is_generated:
            names.append(identifier(name))
            # A SET would be copied as text, which does not show the member ''.
            values.append(
                f"{identifier(name)} | 0" if shape.sql_type.startswith("set(") else identifier(name)
            )
    select = f"SELECT {', '.join(values)} FROM {qualified(*source)}"
    return f"INSERT INTO {qualified(*target)} ({', '.join(names)}) {select}"


def _require_pending_sql(old: str) -> list[str]:
    """Return statements that lock the marker row, and fail unless the replacement is still pending.

    The client of a killed run must stop once a later run has abandoned its work.
    """
    is_pending = f"part = '{REPLACING}' AND body = '{ReplacementStage.PENDING}'"
    return [
        (
            f"SELECT COUNT(*) INTO @hasteward_pending FROM {qualified(old, MARKER_TABLE)} WHERE"
            f" {is_pending} FOR UPDATE"
        ),
        _require("@hasteward_pending"),
    ]


def _require_unaltered(table: ReplacedTable) -> str:
    """Return a statement that fails if the table's definition has changed since it was read."""
    return _require(f"{fingerprint_sql(table.place)} = {table.fingerprint}")


def _require(condition: str) -> str:
    """Return a statement that stops a script, with `OUTDATED` in the error, unless `condition` holds.

    MySQL has the IF statement only in stored programs, so the error is provoked by an invalid sql_mode.
    """
    return f"SET sql_mode = IF({condition}, @@sql_mode, '{OUTDATED}')"
