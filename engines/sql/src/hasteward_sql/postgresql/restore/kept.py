"""Lists and discards what restores and undos have left in a server."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from functools import partial

from hasteward import EngineContext, KeptData, KeptKind, Refused, RunFailed, Warned, require_listed
from hasteward_sql.postgresql.facts.marks import read_kept, read_mark
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import OLD_PREFIX
from hasteward_sql.postgresql.restore.cleanup import drop_load_roles, drop_loading_table, drop_ours
from hasteward_sql.postgresql.restore.exclusive import Exclusive, exclusive
from hasteward_sql.postgresql.restore.history import restores_of, swaps_of
from hasteward_sql.postgresql.restore.kept_writes import database_was_written, table_was_written
from hasteward_sql.postgresql.restore.survey import leftovers, survey
from hasteward_sql.postgresql.restore.table_undo import LiveTable, added_tables
from hasteward_sql.postgresql.restore.target import Destination, Survey, loading_schema
from hasteward_sql.postgresql.restore.unmark import unmark

_JOB = re.compile(r"\d{8}T\d{6}Z")
_Discard = Callable[[Exclusive], None]


def list_kept(context: EngineContext, destination: Destination) -> tuple[KeptData, ...]:
    """What our login may remove of the cluster's kept data. Changes nothing."""
    return tuple(data for data, _ in _kept(context, destination, survey(context, destination.login)))


def in_use(context: EngineContext, destination: Destination, chosen: Sequence[KeptData]) -> dict[str, str]:
    """Return the kept data that was written to or may be the only copy, by name.

    A session makes `discard` refuse, even if forced.
    """
    login = destination.login
    found = survey(context, login)
    tables = {str(table): table for table in added_tables(context, login, found).values()}
    used = {}
    for data in chosen:
        name = _vacated_name(found, data)
        if name and _is_whole(found, name) and not _is_restored(found, name):
            used[data.name] = f"its restore did not finish, and it may be the only copy of {name}"
            continue
        database, table = found.databases.get(data.name), tables.get(data.name)
        written = False
        try:
            if table:
                written = table_was_written(context, login, table.database, table.oid)
            elif database and database.connectable and not (database.sessions or database.strangers):
                written = database_was_written(context, login, database)
        except RunFailed as error:
            text = f"cannot tell whether {data.name} was written to: {error.message}"
            context.reporter.emit(Warned("discard.unchecked", text))
        if written:
            used[data.name] = "it was written to after it was set aside"
    return used


def discard(context: EngineContext, destination: Destination, chosen: Sequence[KeptData]) -> None:
    """Remove `chosen`; of an incomplete database only the mark."""
    with exclusive(context, destination) as held:
        listed = dict(_kept(context, destination, held.found))
        require_listed(chosen, listed)
        _check_unused(held.found, chosen)
        _check_replaced(held.found, chosen)
        destination.check_unchanged(context)
        # a table may lie in a database that goes too
        for data in sorted(chosen, key=lambda data: data.name in held.found.databases):
            listed[data](held)
        drop_load_roles(held, filter(None, (held.found.databases.get(data.name) for data in chosen)))


def _check_unused(found: Survey, chosen: Sequence[KeptData]) -> None:
    """Not for leftovers, in which a statement of the killed load may still run."""
    for data in chosen:
        database = found.databases.get(data.name)
        if data.kind is KeptKind.REPLACED and database and (database.sessions or database.strangers):
            users = ", ".join((*database.applications, *database.strangers)) or "somebody"
            raise Refused(
                f"{data.name} is in use by {users}; nothing was discarded",
                hint="end its sessions, or name only other kept data",
                code="discard.needed",
            )


def _check_replaced(server: Survey, chosen: Sequence[KeptData]) -> None:
    """Refuse a database that was set aside for a load which did not finish: it is the only whole one."""
    for data in chosen:
        name = _vacated_name(server, data)
        if name and not _is_whole(server, name):
            raise Refused(
                f"{data.name} is needed to undo the unfinished restore of {name}; nothing was discarded",
                hint=f"undo run {data.run} or restore again, or name only other kept data",
                code="discard.needed",
            )


def _vacated_name(server: Survey, data: KeptData) -> str | None:
    """Return the former name of a database that was set aside for a load which did not finish."""
    database = server.databases.get(data.name)
    kept = read_kept(data.name, database.kept) if database else None
    # the swap at the end of the load records the successor
    return kept.database if kept and kept.successor is None and not kept.swap.undo else None


def _is_whole(server: Survey, name: str) -> bool:
    live = server.databases.get(name)
    return live is not None and not live.incomplete


def _is_restored(server: Survey, name: str) -> bool:
    """Whether a recorded swap has made this database live. An application may have created an empty one."""
    oid = server.databases[name].oid
    return any(
        swap.free.get(name) == oid or any(kept.successor == oid for kept in replaced)
        for swap, replaced in swaps_of(server).values()
    )


def _kept(
    context: EngineContext, destination: Destination, found: Survey
) -> Iterator[tuple[KeptData, _Discard]]:
    left, _ = leftovers(found)
    restores = restores_of(found)
    jobs = {entry.run: entry.when for entry in restores.entries}
    share, subjects = found.share, restores.subjects
    for name, database in found.databases.items():
        run, size, drop = database.loaded_by, database.size or None, partial(drop_ours, name=name)
        if name in left.databases:
            of = f"database {read_mark(database.comment).get('database', '(not known)')}"
            yield KeptData(name, of, run, _job_in(name), KeptKind.LEFTOVER, size), drop
        elif database.owned and database.incomplete and share.owns(name, subjects.get(run)):
            data = KeptData(
                name, f"database {name}", run, _job_in(jobs.get(run, "")), KeptKind.INCOMPLETE, size
            )
            yield data, partial(unmark, database=database)
        elif database.owned and name.startswith(OLD_PREFIX):
            if kept := read_kept(name, database.kept):
                former, run, job = kept.database, kept.swap.run, kept.swap.job
            else:  # of a failed load, or marked by another login
                job = _job_in(name)
                former = name.partition(f"{job}_")[2]
            if job and share.owns(former, subjects.get(run)):
                yield KeptData(name, f"database {former}", run, job, size=size), drop
    for name, added in left.tables:
        data = KeptData(
            loading_schema(name, added), f"a table of {name}", added.run, added.job, KeptKind.LEFTOVER
        )
        yield data, partial(drop_loading_table, database=name, table=added)
    # older versions gave a table the same name each time they set it aside
    tables = {str(table): table for table in added_tables(context, destination.login, found).values()}
    for name, table in tables.items():
        if table.added.name.startswith(OLD_PREFIX) and share.owns(
            table.database, subjects.get(table.added.run)
        ):
            former = table.added.rows_of.name if table.added.rows_of else table.added.former
            data = KeptData(name, f"table {former}", table.added.run, table.added.job, size=table.size)
            yield data, partial(_drop_table, table=table)


def _job_in(text: str) -> str:
    return job[0] if (job := _JOB.search(text)) else ""


def _drop_table(held: Exclusive, table: LiveTable) -> None:
    """Without CASCADE, so it fails if a view depends on it."""
    record = held.record.without_table(table.added)
    script = table.statement("DROP")
    if table.added.rows_of:
        script += f"DROP SCHEMA {identifier(table.schema)};\n"
    held.commit(record, script, f"dropping {table}", database=table.database)
