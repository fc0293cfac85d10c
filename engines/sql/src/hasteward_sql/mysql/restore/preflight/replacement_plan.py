"""Checks the replacement of a table's rows before it is approved, and describes it."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    EngineContext,
    GivenUp,
    Hint,
    InvalidInput,
    Plan,
    Reversal,
    RunFailed,
    Step,
    Suggestion,
    counted,
    some_of,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.marks import KeptSchema
from hasteward_sql.mysql.collect.privilege_checks import check_schema_privileges
from hasteward_sql.mysql.dump.definitions import trigger_tables
from hasteward_sql.mysql.facts.privileges import TABLE_PRIVILEGES
from hasteward_sql.mysql.facts.program_rewrite import definers_in
from hasteward_sql.mysql.facts.quoting import qualified
from hasteward_sql.mysql.restore.load.snapshot import RestoreItem
from hasteward_sql.mysql.restore.preflight.non_superuser import (
    check_logged_programs,
    check_swap,
    check_system_users,
)
from hasteward_sql.mysql.restore.server.blockers import is_blocked
from hasteward_sql.mysql.restore.server.checks import local_names
from hasteward_sql.mysql.restore.server.parking import plan_parking
from hasteward_sql.mysql.restore.table.row_replacement.checks import check_fit, check_kind
from hasteward_sql.mysql.restore.table.row_replacement.live_table import ReplacedTable, read_count, read_table
from hasteward_sql.mysql.restore.table.row_replacement.statements import may_lock


def plan_restore(context: EngineContext, server: Server, item: RestoreItem, *, keep_old: bool) -> Plan:
    """Check that the rows of a live table can be replaced, and return the plan for what follows the load.

    With `keep_old`, the replaced rows are kept for an undo.
    """
    (name,) = local_names(server, [item.table])
    table = read_table(context, server, (item.names.live, name))
    if item.entry.get("without_rows"):
        raise InvalidInput(
            f"the snapshot has no rows of {table} (ignore-table-data), so it would only empty the table",
            hint=Hint(Suggestion("get backups"), "   # select another one with --snapshot ID"),
            code="restore.no_rows",
        )
    plan = _plan(context, server, table, item.names.old, keep_old=keep_old)
    notes = [*plan.notes, "after the load, changed columns or orphaned rows still refuse the restore"]
    return replace(plan, notes=tuple(notes))


def plan_undo(
    context: EngineContext, server: Server, kept: KeptSchema, old: str, *, interrupted: bool
) -> Plan:
    """Return the plan that puts the `kept` rows back into their table, and keeps its current rows in `old`.

    If the run was `interrupted`, the state of the table is not known yet, so the checks run later.
    """
    if interrupted:
        subject = f"table {kept.live}.{kept.table}"
        step = Step(f"put back the rows of {subject}, if they are replaced", Reversal.REVERSIBLE)
        return Plan("", (step,), (GivenUp(subject, f"if it has the restored rows, they are kept in {old}"),))
    table = read_table(context, server, (kept.live, kept.table))
    check_fit(context, server, table, (kept.name, kept.table))
    return _plan(context, server, table, old, keep_old=True)


def _plan(context: EngineContext, server: Server, table: ReplacedTable, old: str, *, keep_old: bool) -> Plan:
    """Check the table and the user's privileges, and return the plan that replaces the table's rows.

    `old` is the schema that receives a copy of the current rows.
    """
    check_kind(server, table)
    notes = _check_privileges(context, server, table, old)
    notes.append(_availability(server, table))
    parking = plan_parking(context, server, table.tables_to_close(server), journal=old)
    if parking.tables:
        notes.append(f"before and afterwards, these tables are missing for a moment: {parking}")
    if table.triggers:
        names = some_of(list(trigger_tables(table.triggers)))
        notes.append(f"these triggers are dropped and created again, so that they do not fire: {names}")
    if table.name in table.schema.versioned:
        notes.append("the table keeps its history, in which the replacement is one more change")
    steps = [Step(f"lock {table}, copy its rows to {old}, and replace them", Reversal.REVERSIBLE)]
    fate = f"kept in {old}"
    if not keep_old:
        steps.append(Step("drop the replaced rows", Reversal.FORWARD_ONLY))
        fate = "DROPPED afterwards"
    rows = _live_rows(context, server, table)
    given_up = GivenUp(f"table {table}", f"{rows}, with all later writes, out of service; {fate}")
    return Plan("", tuple(steps), (given_up,), tuple(notes))


def _check_privileges(context: EngineContext, server: Server, table: ReplacedTable, old: str) -> list[str]:
    """Raise Refused if the user may not replace the rows or keep them in `old`. Return notes for the plan."""
    # Without TRIGGER, the server hides triggers that would fire.
    check_schema_privileges(server, [*TABLE_PRIVILEGES, "TRIGGER"], [table.schema.name])
    check_schema_privileges(server, [*TABLE_PRIVILEGES, "UPDATE", "TRIGGER"], [old])
    closed = table.tables_to_close(server)
    if closed:  # these tables get triggers that block the application's writes
        check_schema_privileges(server, ["TRIGGER"], [schema for schema, _ in closed])
        check_logged_programs(context, server, {"trigger"})
    check_system_users(context, server, set(definers_in(table.triggers)))
    # No schema is swapped: this only checks that the user can create the table's triggers again.
    notes = check_swap(context, server, [], ours=[], incoming=[table.triggers], force=True)
    if server.privileges.lacks(["SELECT"]):
        notes.append(f"foreign keys from schemas that {server.user} cannot see are not checked")
    return notes


def _live_rows(context: EngineContext, server: Server, table: ReplacedTable) -> str:
    """Describe for the plan how many rows the table has now. A locked table is not an error."""
    query = f"SELECT COUNT(*) FROM {qualified(*table.place)}"  # noqa: S608 - a quoted name
    try:
        return counted(read_count(context, server, query), "live row")
    except RunFailed as error:
        if not is_blocked(error):
            raise
        return "live rows that are locked and cannot be counted"


def _availability(server: Server, table: ReplacedTable) -> str:
    """Return the plan's note on which statements wait or fail while the rows are replaced."""
    if may_lock(server, table):
        return f"meanwhile, queries of {table} wait, and so do writes to its parents and children"
    closed = [".".join(place) for place in table.tables_to_close(server)]
    if closed:
        return f"meanwhile, writes to these tables fail with an error: {some_of(closed)}"
    return f"meanwhile, writes to {table}, its parents and its children wait"
