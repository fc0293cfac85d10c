"""Runs the replacement of a table's rows, and tries again while the table is in use."""

from __future__ import annotations

import re
from collections.abc import Mapping

from hasteward import EngineContext, HastewardError, Refused, RunFailed, outdated
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.parked_tables import TableName
from hasteward_sql.mysql.dump.definitions import trigger_tables
from hasteward_sql.mysql.facts.damage import has_lost_connection
from hasteward_sql.mysql.facts.program_rewrite import Rewrite
from hasteward_sql.mysql.facts.quoting import qualified, script
from hasteward_sql.mysql.restore.server.blockers import LockRetry, is_blocked
from hasteward_sql.mysql.restore.server.cleanup import unfinished_hint
from hasteward_sql.mysql.restore.server.parking import plan_parking
from hasteward_sql.mysql.restore.table.row_replacement import journal
from hasteward_sql.mysql.restore.table.row_replacement.checks import check_fit, check_kind
from hasteward_sql.mysql.restore.table.row_replacement.live_table import ReplacedTable, read_table
from hasteward_sql.mysql.restore.table.row_replacement.statements import (
    OUTDATED,
    create_triggers_sql,
    replacement_script,
)

_ERROR = re.compile(r"ERROR (\d+) \((\w+)\)")
_DUPLICATE_KEY = re.compile(r"' for key '([^']+)'\s*\Z")
#: by error number, what keeps a row out of the table; the server's own text may quote the row
_OBSTACLES = {
    "1062": "a unique index",
    "1586": "a unique index",
    "1452": "a foreign key",
    "1526": "the partitions",
    "3819": "a CHECK constraint",
    "4025": "a CHECK constraint",
}
#: the SQLSTATE classes of errors about a value
_ABOUT_VALUES = ("01", "22", "23")


def replace_rows(
    context: EngineContext,
    server: Server,
    place: TableName,
    *,
    source: str,
    old: str,
    rows: Mapping[str, str],
) -> None:
    """Replace the rows of the live table `place`, and retry while other sessions lock it.

    The new rows come from the table of the same name in the schema `source`, which is then dropped. The
    replaced rows are kept in the new schema `old`. `rows` are extra entries for that schema's marker table.
    """
    live, name = place
    incoming = (source, name)
    patience = LockRetry(context, server, [live, source])
    while True:
        try:
            table = read_table(context, server, place)
            patience.schemas.update(schema for schema, _ in table.relatives)
            check_kind(server, table)
            check_fit(context, server, table, incoming)
            parking = plan_parking(context, server, table.tables_to_close(server), journal=old)
            sql = replacement_script(
                server, table, parking, source=incoming, old=old, seconds=patience.seconds
            )
            _attempt(context, server, table, sql, source=source, old=old, rows=rows)
        except RunFailed as error:
            if error.code == "restore.partly":
                raise
            if OUTDATED in error.message:
                # The script has noticed a change. The check raises a more exact error, if it finds the cause.
                check_fit(context, server, read_table(context, server, place), incoming)
                raise outdated(f"table {live}.{name}, a parent or a child has changed") from None
            patience.pause_after(error)
        else:
            return


def _attempt(
    context: EngineContext,
    server: Server,
    table: ReplacedTable,
    sql: bytes,
    *,
    source: str,
    old: str,
    rows: Mapping[str, str],
) -> None:
    """Run the replacement script `sql` once, and clean up after it whether or not it succeeds.

    The schema `source` has the incoming rows. The schema `old` gets the replaced rows, and its marker table
    the extra entries `rows`. On an error the table is as before, unless the code is ``restore.partly``.
    """
    run_to_undo = rows.get("of", context.run.id)  # in an undo, "of" is the run that it reverts
    failure: HastewardError = RunFailed(f"the client has ended before it replaced the rows of {table}")
    was_cut = False
    try:
        journal.begin(context, server, table, source=source, old=old, rows=rows)
        _rehearse_triggers(context, server, table, old)
        context.check_lease()
        was_cut = True
        server.load(context, [sql], what=f"replacing the rows of {table}", silent=True, short=True)
        was_cut = False
    except RunFailed as error:
        failure = _without_values(error, table)
    finally:
        is_replaced = _settle(context, server, table, old, run_to_undo, was_cut=was_cut)
    if not is_replaced:
        raise failure


def _settle(
    context: EngineContext, server: Server, table: ReplacedTable, old: str, run: str, *, was_cut: bool
) -> bool:
    """Finish or roll back the replacement, and return whether the rows were replaced.

    If that fails, raise ``restore.partly`` with the hint to undo `run`.
    """
    try:
        return journal.settle(context, server, old, was_cut=was_cut)
    except HastewardError as error:
        raise RunFailed(
            f"the replacement of {table} is unfinished, and the table may reject writes: {error.message}",
            hint=unfinished_hint(run),
            code="restore.partly",
        ) from error


def _rehearse_triggers(context: EngineContext, server: Server, table: ReplacedTable, old: str) -> None:
    """Raise Refused if the table's triggers, which the replacement drops, could not be created again.

    As a test, they are created on the table's empty copy in the schema `old`, and dropped there.
    """
    if not table.triggers:
        return
    rewrite = Rewrite(old=table.schema.name, new=old, ignore_case=bool(server.lower_case))
    triggers = rewrite.apply(table.triggers).text
    create = create_triggers_sql(server, old, triggers, name=table.name, now=table.name)
    drop = script(f"DROP TRIGGER {qualified(old, trigger)}" for trigger in trigger_tables(table.triggers))
    try:
        server.load(context, [create, drop], what="trying them on a copy", short=True)
    except RunFailed as error:
        if is_blocked(error) or has_lost_connection(error.message):
            raise
        raise Refused(
            f"the triggers of {table} could not be created again, so nothing was changed: {error.message}",
            hint="fix or drop that trigger, then run the same command again",
            code="restore.trigger",
        ) from error


def _without_values(error: RunFailed, table: ReplacedTable) -> HastewardError:
    """Replace a server error about a rejected row, which may quote its data, by one that names the cause."""
    reported = _ERROR.search(error.message)
    if reported is None:
        return error
    number, state = reported.groups()
    if number not in _OBSTACLES and not state.startswith(_ABOUT_VALUES):
        return error
    obstacle = _OBSTACLES.get(number, "the definition")
    duplicate = _DUPLICATE_KEY.search(error.message)
    if duplicate:
        obstacle = f"the unique index {duplicate[1]}"
    return Refused(
        f"a row does not fit {obstacle} that {table} has now (error {number}); nothing was changed",
        hint="alter the table so that it takes these rows, then run the same command again",
        code="restore.rows_rejected",
    )
