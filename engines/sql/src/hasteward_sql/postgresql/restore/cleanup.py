"""Drops what a restore has created but not made live: its own after a failure, and that of dead runs."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import Algorithm, EngineContext, HastewardError, StepDone, Warned
from hasteward_sql.postgresql.collect.client import SETTINGS
from hasteward_sql.postgresql.facts.marks import new_mark
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import NEW_PREFIX
from hasteward_sql.postgresql.restore.role import LoadRole, drop_role
from hasteward_sql.postgresql.restore.sql import drop_database, drop_loading, record
from hasteward_sql.postgresql.restore.swap import drop, run_as_superuser
from hasteward_sql.postgresql.restore.target import Destination, Item, Leftovers, SwapContext


def drop_all(
    context: EngineContext,
    destination: Destination,
    algorithm: Algorithm,
    left: Leftovers,
    *,
    phase: str = "restore",
) -> None:
    """Drop what interrupted runs left."""
    for database, job in left.tables:
        context.check_lease()
        schema = f"{NEW_PREFIX}{job}"
        sql = (
            f"BEGIN;\nDROP SCHEMA IF EXISTS {identifier(schema)} CASCADE;\n{drop_role(LoadRole.of(job).name)}"
        )
        sql += f"{record(destination.login, left.superuser, left.additions)}\nCOMMIT;\n"
        run_as_superuser(context, destination, algorithm, sql, f"dropping {schema}", database=database)
        context.reporter.emit(StepDone(phase, f"dropped the half-loaded table in {database}.{schema}"))
    for name in (*left.databases, *left.unwanted):
        context.check_lease()
        what = f"dropping {name}, left by an interrupted run,"
        sql = drop_loading(name) if name in left.databases else drop_database(name)
        drop(context, destination, algorithm, sql, what, database=name)
        context.reporter.emit(StepDone(phase, f"dropped {name}, left by an interrupted run"))
    for name in left.roles:
        context.check_lease()
        what = f"dropping role {name}, left by an interrupted run,"
        run_as_superuser(context, destination, algorithm, drop_role(name), what)
        context.reporter.emit(StepDone(phase, f"dropped role {name}, left by an interrupted run"))


def drop_made(
    context: EngineContext,
    swap_context: SwapContext,
    items: Sequence[Item],
    *,
    load_roles: Sequence[str],
    roles: Sequence[str],
) -> None:
    """Drop everything that this run has created, and report what could not be dropped."""
    run = context.run.id
    made = [
        (f"database {item.loaded_as}", drop_loading(item.new_name, new_mark(run, item.name)), item.loaded_as)
        for item in reversed(items)
    ]
    made += [(f"role {name}", drop_role(name), "") for name in load_roles]
    made += [(f"role {name}", f"DROP ROLE IF EXISTS {identifier(name)};\n", "") for name in reversed(roles)]
    stayed = []
    asked = (context, swap_context.destination, swap_context.algorithm)
    # a synchronous standby may be what the load has failed of
    settings = (*SETTINGS, "synchronous_commit=local")
    for what, sql, database in made:
        try:
            drop(*asked, sql, f"dropping {what}", database=database, settings=settings)
        except HastewardError as error:
            stayed.append(f"{what} ({error.message})")
    reporter = context.reporter
    if stayed:
        text = f"the live databases are unchanged, but these could not be dropped: {'; '.join(stayed)}"
        reporter.emit(Warned("restore.left", f"{text}; the next restore drops the databases"))
    else:
        reporter.emit(StepDone("restore", "removed what was loaded: the live databases are unchanged"))
