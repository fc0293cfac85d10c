"""Backs up a standalone PostgreSQL server, using `hasteward_sql.postgresql`."""

from __future__ import annotations

from hasteward import (
    ClusterRef,
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Known,
    Plan,
    Refused,
    RunFailed,
    Step,
    Warned,
    located,
    rounded_size,
)
from hasteward_sql.postgresql import (
    BUILTIN_DATABASES,
    Choice,
    Server,
    Source,
    choose_databases,
    free_memory,
    producer_limit,
    read_counts,
    read_globals,
    read_replay,
    read_role,
    require_not_swapped,
    select,
    staleness,
    unlogged_tables,
    write,
)
from hasteward_standalone.postgres.facts import describe_standby


def dump(
    context: EngineContext, cluster: ClusterRef, server: Server, sink: DumpSink, options: DumpOptions
) -> DumpProof:
    """Show the plan and write every section to `sink`."""
    login = server.login
    server_globals = read_globals(context, login)
    databases = select(
        context, login, server.release.major, server_globals, options.selection, expected=options.expected
    )
    _refuse_empty(context, server, choose_databases(server_globals))
    unlogged = []
    if server.in_recovery:
        unlogged = unlogged_tables(context, login, databases.names, databases.excludes)
        _report_staleness(context, server)
    options.announce(databases.names)
    if not context.approve(_plan(cluster, server, databases)):
        return DumpProof(str(login), server.release.text, (), planned_only=True)
    if databases.incomplete:
        options.flag_incomplete(databases.incomplete)
    source = source_of(context, server)
    writer, catalog = write(context, source, sink, server_globals, databases, unlogged=unlogged, salvage=True)
    require_not_swapped(context, login, server_globals, databases)
    # With this, a restore can tell whether the saved WAL has later commits.
    return DumpProof(
        str(login), server.release.text, writer.sections, {**catalog, "transactions": server.transactions}
    )


def source_of(context: EngineContext, server: Server) -> Source:
    """Return the server as the source of a dump, with the memory that pg_dump may use there."""
    free = free_memory(context, server.login.place, str(server.login.place))
    return Source(
        server.login,
        server.release,
        in_recovery=server.in_recovery,
        memory_limit=producer_limit(free.value) if isinstance(free, Known) else 0,
    )


def refuse_standby(context: EngineContext, server: Server) -> None:
    """Raise Refused for a standby: its backup would become the latest, with empty unlogged tables."""
    if server.in_recovery:
        raise Refused(
            f"the server {located(server.login)} is {describe_standby(read_role(context, server))}, and"
            " primary_only is set",
            hint="run the backup on the primary's machine; --no-primary-only backs up this standby",
            code="dump.standby",
        )


def _report_staleness(context: EngineContext, server: Server) -> None:
    """Report a gap if the standby's data is stale, or warn if its lag cannot be read."""
    try:
        for gap in staleness(read_replay(context, server.login)):
            context.reporter.emit(gap)
    except RunFailed as error:  # a managed service may withhold these functions
        context.reporter.emit(Warned("dump.lag_unknown", f"the standby's lag is unknown: {error.message}"))


def _refuse_empty(context: EngineContext, server: Server, databases: Choice) -> None:
    """Raise Refused for a server without any user data, as initdb creates it.

    The server may have lost its volume, and a successful backup would hide that.
    """
    if set(databases.names) - set(BUILTIN_DATABASES):
        return
    if any(read_counts(context, server.login, name)["tables"] for name in databases.names):
        return
    raise Refused(
        f"the server {located(server.login)} has no user database and no tables that can be read: its data"
        " may be lost, and a backup would hide that",
        hint="check whether it is the right server, and whether its volume is mounted",
        code="dump.empty",
    )


def _plan(cluster: ClusterRef, server: Server, databases: Choice) -> Plan:
    steps = [
        Step(f"read roles, {'their passwords, ' if server.superuser else ''}memberships and tablespaces")
    ]
    steps += [
        Step(f"dump database {name} (about {rounded_size(size)} on disk)") for name, size in databases.sizes
    ]
    notes = ["each database is consistent in itself; they are not dumped at the same moment"]
    if databases.excluded:
        notes.append(f"not dumped: {', '.join(databases.excluded)} (closed, or left by a restore)")
    if databases.unseen:
        notes.append(f"not dumped without a superuser: {'; '.join(databases.unseen)}")
    if server.in_recovery:
        notes.append("the server is a standby: sequences may be ahead, and unlogged tables are empty")
    title = f"dump {cluster} from PostgreSQL {server.release.text} {located(server.login)}"
    return Plan(title, tuple(steps), (), tuple(notes))
