"""Sets live databases aside before the load, for a server that admits logins only under their names.

They are marked as any kept database, so `undo` brings them back if the run is killed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace

from hasteward import HastewardError, StepDone, Warned
from hasteward_sql.postgresql.restore.model import DatabaseExchange, IncomingDatabase, PreparedRestore
from hasteward_sql.postgresql.restore.scripts.databases import swap_record
from hasteward_sql.postgresql.restore.server.lock import LockedServer
from hasteward_sql.postgresql.restore.server.survey import survey_server
from hasteward_sql.postgresql.restore.server.swap import swap_all


def vacancy_notes(names: Iterable[str]) -> list[str]:
    """Return the notes for a plan that sets these databases aside first."""
    return [
        f"FORCED: pg_hba.conf admits {name} only under that name, so it is set aside BEFORE the load and is"
        " down until the end. If the load fails, it comes back; after a kill, hasteward undo brings it back"
        for name in names
    ]


@contextmanager
def vacated(locked: LockedServer, target: PreparedRestore) -> Iterator[PreparedRestore]:
    """Set aside the live databases whose names the load needs, and bring them back if the block fails.

    This is for a server whose pg_hba.conf rejects temporary names. Yields the restore to carry out, which is
    `target` itself if no database has to be set aside.
    """
    exchanges = [
        DatabaseExchange(item.name, incoming=None, outgoing=item.live, old_name=item.old_name)
        for item in target.items
        if item.vacates
    ]
    if not exchanges:
        yield target
        return
    context = locked.context
    swap_context = target.swap_context
    swap_entry = swap_record(exchanges, context.run.id, context.run.job, undo=False, keep=True)
    # The stored record tells whether a swap was committed, so the final swap needs a different record.
    final_record = replace(swap_context.record, serial=swap_context.record.serial + 1)
    locked.destination.check_unchanged(context)
    try:
        # `more` has the server-wide settings, which only the final swap restores.
        swap_all(context, replace(swap_context, more=()), exchanges, swap_entry)
        context.reporter.emit(StepDone("restore", f"set aside as {', '.join(swap_entry.kept)}"))
        yield replace(target, swap_context=replace(swap_context, record=final_record))
    except BaseException:
        try:
            _bring_back(locked, target, exchanges)
        except HastewardError as error:
            text = (
                f"the former data stays in {', '.join(swap_entry.kept)} ({error.message});"
                f" hasteward undo {context.run.id} brings it back"
            )
            context.reporter.emit(Warned("restore.left", text))
        raise


def _bring_back(locked: LockedServer, target: PreparedRestore, exchanges: Iterable[DatabaseExchange]) -> None:
    """After a failed load, give the databases that `exchanges` have set aside their names back.

    This fails if another database has one of the names by now.
    """
    context = locked.context
    returning = []
    databases = survey_server(context, locked.destination.login).databases
    for exchange in exchanges:
        former = exchange.outgoing
        if former and exchange.old_name in databases:
            incoming = IncomingDatabase(
                exchange.old_name, former.oid, former.comment, limit=None, template=former.template, kept=True
            )
            returning.append(DatabaseExchange(exchange.name, incoming, outgoing=None, old_name=""))
    if returning:
        swap_entry = swap_record(returning, context.run.id, context.run.job, undo=True, keep=True)
        swap_all(context, replace(target.swap_context, more=(), record=locked.record), returning, swap_entry)
        names = ", ".join(exchange.name for exchange in returning)
        context.reporter.emit(StepDone("restore", f"as before the restore: {names}"))
