# ruff: noqa: S608 - the SQL is built from constants
"""The checks of `doctor` for what would stop a restore into the live server. Nothing is changed.

All findings are warnings: a login may be meant for backups only, and a server may be a replica.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from hasteward import Check, CheckStatus, DataOperation, EngineContext, HastewardError, Refused
from hasteward_sql.mysql.collect.catalog import NEW_PREFIX, OLD_PREFIX, Schema, is_ours, read_schemas
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.collect.privilege_checks import check_each_schema, check_routines
from hasteward_sql.mysql.facts.privileges import TABLE_PRIVILEGES
from hasteward_sql.mysql.facts.program_rewrite import User
from hasteward_sql.mysql.restore.preflight.non_superuser import (
    check_definers,
    check_logged_programs,
    check_system_users,
    key_notes,
    needed_for_programs,
    needed_to_replace,
)
from hasteward_sql.mysql.restore.server.admission import admit_unforced
from hasteward_sql.mysql.restore.server.checks import check_functions, check_writable

#: The information_schema views of objects with a definer, each with the prefix of its schema column.
_WITH_DEFINERS = {"VIEWS": "TABLE", "TRIGGERS": "TRIGGER", "ROUTINES": "ROUTINE", "EVENTS": "EVENT"}


def restore_checks(context: EngineContext, server: Server, *, grouped: bool = False) -> list[Check]:
    """Return the `doctor` checks that say whether a restore into this server would be refused.

    The live schemas stand in for their backup. `grouped` means that the server is a member of a Galera group.
    """
    try:
        warnings = list(_warnings(context, server, grouped=grouped))
    except HastewardError as error:
        return [Check("restore", error.message, CheckStatus.SKIPPED)]
    return warnings or [Check("restore", f"{server.user} has the privileges to restore its schemas")]


def _warning(text: str, remedy: str = "") -> Check:
    return Check("restore", text, CheckStatus.WARNING, remedy)


def _warnings(context: EngineContext, server: Server, *, grouped: bool) -> Iterator[Check]:
    """Yield a warning for each check that would refuse a restore, and for what a restore would leave out.

    The live schemas stand in for their backup. `grouped` means that the server is a member of a Galera group.
    """
    selection = context.share.selection
    visible = read_schemas(context, server)
    names = selection.databases or [name for name in visible if selection.holds(name) and not is_ours(name)]
    schemas = [visible.get(name, Schema(name, "", "")) for name in names]
    gates: list[Callable[[], object]] = [
        partial(admit_unforced, context, server, DataOperation.RESTORE, grouped=grouped),
        partial(check_writable, schemas),
        partial(check_functions, context, server, schemas),
    ]
    if not server.privileges.unlimited:
        gates += _privilege_gates(context, server, schemas)
    for gate in gates:
        try:
            gate()
        except Refused as refusal:
            yield _warning(f"a restore would be refused: {refusal.message}", refusal.hint)
    yield from map(_warning, key_notes(context, server, names))
    if server.sees_accounts and not selection.databases and server.privileges.lacks(["CREATE USER"]):
        grant = f"GRANT CREATE USER ON *.* TO {server.grantee} WITH GRANT OPTION"
        yield _warning(f"a restore as {server.user} would not bring back dropped accounts", grant)


def _privilege_gates(
    context: EngineContext, server: Server, schemas: Sequence[Schema]
) -> list[Callable[[], object]]:
    """Return checks that raise Refused if the user lacks a privilege that restoring `schemas` needs."""
    definers = _read_definers(context, server, schemas)
    kinds: set[str] = set()
    for_programs: list[str] = []
    for schema in schemas:
        kinds.update(kind.lower() for kind, _ in schema.routines)
        if schema.triggers:
            kinds.add("trigger")
        for_programs += needed_for_programs(schema)
    wanted = {schema.name: needed_to_replace(server, schema) for schema in schemas}
    # Sample names of the schemas in which a restore loads and keeps data.
    for prefix in (NEW_PREFIX, OLD_PREFIX):
        wanted[f"{prefix}{context.run.job}_1"] = [*TABLE_PRIVILEGES, "CREATE VIEW", *for_programs]
    return [
        partial(check_each_schema, server, wanted),
        partial(check_routines, context, server, schemas),
        partial(check_logged_programs, context, server, kinds),
        partial(check_definers, server, definers, force=False),
        partial(check_system_users, context, server, definers),
    ]


def _read_definers(context: EngineContext, server: Server, schemas: Sequence[Schema]) -> set[User]:
    """Return the accounts that are definers of views, triggers, routines or events in `schemas`."""
    queries = [
        f"SELECT DISTINCT {as_hex(f'{kind}_SCHEMA')}, {as_hex('DEFINER')} FROM information_schema.{view}"
        for view, kind in _WITH_DEFINERS.items()
    ]
    names = {schema.name for schema in schemas}
    definers: set[User] = set()
    for schema, definer in server.rows(context, "; ".join(queries)):
        if schema in names and definer:
            user, _, host = definer.rpartition("@")
            definers.add((user, host or None))
    return definers
