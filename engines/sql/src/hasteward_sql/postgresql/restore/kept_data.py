"""Lists and discards what restores and undos have left in a server."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from hasteward import EngineContext, KeptData, KeptKind, Refused, Restores, RunFailed, require_listed
from hasteward_sql.postgresql.facts.marks import read_kept, read_mark
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import OLD_PREFIX
from hasteward_sql.postgresql.restore.model import Destination, Leftovers, ServerSurvey, loading_schema
from hasteward_sql.postgresql.restore.server.cleanup import (
    drop_load_roles,
    drop_loading_table,
    drop_own_database,
)
from hasteward_sql.postgresql.restore.server.history import restores_of, swaps_of
from hasteward_sql.postgresql.restore.server.incomplete_database import unmark
from hasteward_sql.postgresql.restore.server.kept_writes import database_was_written, table_was_written
from hasteward_sql.postgresql.restore.server.lock import LockedServer, lock_server
from hasteward_sql.postgresql.restore.server.survey import find_leftovers, survey_server
from hasteward_sql.postgresql.restore.table.undo import LiveTable, added_tables

_JOB = re.compile(r"\d{8}T\d{6}Z")
_Discard = Callable[[LockedServer], None]


def list_kept(context: EngineContext, destination: Destination) -> tuple[KeptData, ...]:
    """Return the cluster's kept databases and tables that our login may remove. Changes nothing."""
    return tuple(
        data
        for data, _ in _kept_with_actions(context, destination, survey_server(context, destination.login))
    )


def in_use(context: EngineContext, destination: Destination, chosen: Sequence[KeptData]) -> dict[str, str]:
    """Return, by name, why discarding some of the `chosen` kept databases and tables could lose data.

    Either it was written to after a restore set it aside, or that restore did not finish and it may be the
    only copy. Cases that `discard` refuses even if forced, such as open sessions, are not reported.
    """
    login = destination.login
    server = survey_server(context, login)
    tables = {str(table): table for table in added_tables(context, login, server).values()}
    reasons = {}
    for data in chosen:
        # The database's former name, if it was set aside for a load that did not finish.
        name = _vacated_name(server, data)
        if name and _is_complete(server, name) and not _is_restored(server, name):
            reasons[data.name] = f"its restore did not finish, and it may be the only copy of {name}"
            continue
        database = server.databases.get(data.name)
        table = tables.get(data.name)
        written = False
        try:
            if table:
                written = table_was_written(context, login, table.database, table.oid)
            elif database and database.connectable and not (database.sessions or database.strangers):
                written = database_was_written(context, login, database)
        except RunFailed as error:
            reasons[data.name] = f"it could not be checked for writes ({error.message})"
        if written:
            reasons[data.name] = "it was written to after it was set aside"
    return reasons


def discard(context: EngineContext, destination: Destination, chosen: Sequence[KeptData]) -> None:
    """Lock the server and drop the `chosen` databases and tables that restores have kept.

    A half-loaded database under a user's name is never dropped. It only loses its mark as incomplete.
    """
    with lock_server(context, destination) as locked:
        discard_actions = dict(_kept_with_actions(context, destination, locked.survey))
        require_listed(chosen, discard_actions)
        _check_unused(locked.survey, chosen)
        _check_not_only_copy(locked.survey, chosen)
        destination.check_unchanged(context)
        # Tables go first, because a table may be in a database that is discarded too.
        for data in sorted(chosen, key=lambda data: data.name in locked.survey.databases):
            discard_actions[data](locked)
        databases = locked.survey.databases
        drop_load_roles(locked, [databases[data.name] for data in chosen if data.name in databases])


def _check_unused(server: ServerSurvey, chosen: Sequence[KeptData]) -> None:
    """Refuse to discard a replaced database that has open sessions.

    Leftovers are not checked, because a statement of the killed load may still be running in them.
    """
    for data in chosen:
        database = server.databases.get(data.name)
        if data.kind is KeptKind.REPLACED and database and (database.sessions or database.strangers):
            users = ", ".join((*database.applications, *database.strangers)) or "somebody"
            raise Refused(
                f"{data.name} is in use by {users}; nothing was discarded",
                hint="end its sessions, or name only other pre-restore copies",
                code="discard.needed",
            )


def _check_not_only_copy(server: ServerSurvey, chosen: Sequence[KeptData]) -> None:
    """Refuse to discard a database that was set aside for a load which did not finish.

    While the database of its former name is missing or half loaded, it is the only complete copy.
    """
    for data in chosen:
        name = _vacated_name(server, data)
        if name and not _is_complete(server, name):
            raise Refused(
                f"{data.name} is needed to undo the unfinished restore of {name}; nothing was discarded",
                hint=f"undo run {data.run} or restore again, or name only other pre-restore copies",
                code="discard.needed",
            )


def _vacated_name(server: ServerSurvey, data: KeptData) -> str | None:
    """Return the former name of `data` if it was set aside for a load that did not finish; otherwise None.

    A restore that cannot load under a temporary name renames the live database before the load.
    """
    database = server.databases.get(data.name)
    kept = read_kept(data.name, database.kept) if database else None
    # A finished load records its database as the successor. An undo may set one aside without a successor.
    return kept.database if kept and kept.successor is None and not kept.swap.undo else None


def _is_complete(server: ServerSurvey, name: str) -> bool:
    """Return whether the database `name` exists and is not marked as half loaded."""
    live = server.databases.get(name)
    return live is not None and not live.incomplete


def _is_restored(server: ServerSurvey, name: str) -> bool:
    """Return whether a finished restore or undo has put the live database `name` in place.

    That it exists proves nothing: an application may have created an empty database of that name.
    """
    oid = server.databases[name].oid
    for swap, replaced in swaps_of(server).values():
        # The swap has either added it under a free name, or replaced another database with it.
        if swap.free.get(name) == oid or any(kept.successor == oid for kept in replaced):
            return True
    return False


def _kept_with_actions(
    context: EngineContext, destination: Destination, server: ServerSurvey
) -> Iterator[tuple[KeptData, _Discard]]:
    """Yield each database and table that the cluster's restores have left, with a function to discard it."""
    leftover, _ = find_leftovers(server)
    restores = restores_of(server)
    yield from _kept_databases(server, leftover, restores)
    for name, added in leftover.tables:
        data = KeptData(
            loading_schema(name, added), f"a table of {name}", added.run, added.job, KeptKind.LEFTOVER
        )
        yield data, partial(drop_loading_table, database=name, table=added)
    # List each name once: older releases gave a table the same name each time they set it aside.
    tables = {str(table): table for table in added_tables(context, destination.login, server).values()}
    for name, table in tables.items():
        added = table.added
        is_set_aside = added.name.startswith(OLD_PREFIX)
        if is_set_aside and server.share.owns(table.database, restores.subjects.get(added.run)):
            # It holds either the replaced rows of a table, or a table that an undo has renamed.
            former = added.rows_of.name if added.rows_of else added.former
            data = KeptData(
                name,
                f"table {former}",
                added.run,
                added.job,
                size=table.size,
                caution=restores.caution(added.run),
            )
            yield data, partial(_drop_table, table=table)


def _kept_databases(
    server: ServerSurvey, leftover: Leftovers, restores: Restores
) -> Iterator[tuple[KeptData, _Discard]]:
    """Yield the cluster's leftover, incomplete and replaced databases, each with a function to discard it.

    Leftovers of interrupted runs and replaced databases are dropped. An incomplete database has a user's
    name, so it only loses its mark. On a server that several clusters share, the others' data is left out.
    """
    start_times = {entry.run: entry.when for entry in restores.entries}
    share = server.share
    subjects = restores.subjects
    for name, database in server.databases.items():
        run = database.loaded_by
        size = database.size or None
        drop = partial(drop_own_database, name=name)
        if name in leftover.databases:
            origin = f"database {read_mark(database.comment).get('database', '(not known)')}"
            yield KeptData(name, origin, run, _job_in(name), KeptKind.LEFTOVER, size), drop
        elif database.owned and database.incomplete and share.owns(name, subjects.get(run)):
            job = _job_in(start_times.get(run, ""))
            data = KeptData(name, f"database {name}", run, job, KeptKind.INCOMPLETE, size)
            yield data, partial(unmark, database=database)
        elif database.owned and name.startswith(OLD_PREFIX):
            if kept := read_kept(name, database.kept):
                former = kept.database
                run = kept.swap.run
                job = kept.swap.job
            else:  # It was set aside by a failed load, or marked by another login.
                job = _job_in(name)
                _, _, former = name.partition(f"{job}_")
            if job and share.owns(former, subjects.get(run)):
                yield (
                    KeptData(name, f"database {former}", run, job, size=size, caution=restores.caution(run)),
                    drop,
                )


def _job_in(text: str) -> str:
    """Return the start time of a run in `text`, such as ``20260131T120000Z``; "" if there is none."""
    match = _JOB.search(text)
    return match[0] if match else ""


def _drop_table(locked: LockedServer, table: LiveTable) -> None:
    """Drop a kept table, and remove it from the server's record of restores.

    This fails if a view depends on it: there is no CASCADE.
    """
    record = locked.record.without_table(table.added)
    script = table.statement("DROP")
    # A table that holds replaced rows has a schema of its own.
    if table.added.rows_of:
        script += f"DROP SCHEMA {identifier(table.schema)};\n"
    locked.commit(record, script, f"dropping {table}", database=table.database)
