"""Locks the server and reads its state again. Every restore, undo and discard does so after approval."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace

from hasteward import EngineContext, HastewardError, Restores, RunSubject, end_orphans, outdated
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.collect.lock import ServerLock, require_free
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES
from hasteward_sql.postgresql.facts.marks import OWN_RECORD, Access, RestoreRecord, read_mark
from hasteward_sql.postgresql.restore.gates import check_commits
from hasteward_sql.postgresql.restore.model import DatabaseRestore, Destination, ServerSurvey, SwapContext
from hasteward_sql.postgresql.restore.scripts.databases import store_record
from hasteward_sql.postgresql.restore.server.history import restores_of
from hasteward_sql.postgresql.restore.server.survey import survey_server
from hasteward_sql.postgresql.restore.server.swap import run_as_superuser, session_database


@dataclass(slots=True)
class LockedServer:
    """A server that this run has locked against other runs.

    `survey` was read after the lock was taken, and `context.check_lease` also checks the lock.
    """

    context: EngineContext
    destination: Destination
    survey: ServerSurvey
    record: RestoreRecord
    move_lock: Callable[[str], None]
    subject: RunSubject
    has_to_end: bool = False

    def require_as(self, planned: ServerSurvey, databases: Iterable[str], roles: Iterable[str] = ()) -> None:
        """Raise Refused if the server is no longer as it was when the plan was made.

        That is so if another restore has run, or if one of `databases` or `roles` was created, dropped or
        replaced. The user's approval would not cover what is there now.
        """
        now = self.survey
        restores_of(now).require_unchanged(restores_of(planned))
        changed = [f"database {name}" for name in databases if _oid(now, name) != _oid(planned, name)]
        changed += [f"role {name}" for name in roles if name in now.roles ^ planned.roles]
        if changed:
            raise outdated(f"somebody has created, dropped or replaced {', '.join(changed)}")

    def script(self, script: str, what: str, *, database: str = "") -> str:
        """Run a script that changes something, if the lock is still held. Returns its output."""
        self.context.check_lease()
        return run_as_superuser(self.context, self.destination.login, script, what, database=database)

    def commit(self, record: RestoreRecord, script: str, what: str, *, database: str = "") -> str:
        """Run `script` and store `record` in one transaction, and return the output.

        The wait for a lock is limited, because the application's sessions would queue up behind it.
        """
        stored = store_record(self.destination.login, self.survey.superuser, record)
        # At a stricter level, the script would miss rows that were committed while it waited for a lock.
        settings = "SET lock_timeout = '30s';\nSET default_transaction_isolation = 'read committed';\n"
        script = f"{ANY_BYTES}{settings}BEGIN;\n{stored}\n{script}COMMIT;\n"
        output = self.script(script, what, database=database)
        self.record = record
        return output

    def begin(self, items: Iterable[DatabaseRestore] = ()) -> None:
        """Record in the server that this run is about to load `items`.

        The record has each database's owner and whether PUBLIC may connect, so that `discard` can open a
        database whose load was interrupted. Older entries are kept while their database is marked as loading.
        """
        loading = {
            str(read_mark(database.mark).get("database")) for database in self.survey.databases.values()
        }
        access = {name: access for name, access in self.record.access.items() if name in loading}
        for item in items:
            grants = item.entry["grants"] or ()
            may_connect = [grant["grantee"] for grant in grants if grant["privilege"] == "CONNECT"]
            # The grantee None is PUBLIC, which may also connect to a database without an ACL.
            is_public = item.entry["acl"] is None or None in may_connect
            access[item.name] = Access(item.entry["owner"], is_public)
        run = self.context.run
        begun = self._next_record(restores_of(self.survey).begun(run.id, run.job))
        self.commit(replace(begun, access=access), "", "recording the restore")

    def swapped(self, *, undo: bool = False, ends_later: bool = False, table: str = "") -> RestoreRecord:
        """Return the server's record of restores, updated to say that this run's data is live.

        Nothing is stored yet: the transaction that makes the data live does that. `undo` marks an undo.
        With `ends_later`, `end` has to follow. `table` is the one table that a restore works on.
        """
        run = self.context.run
        self.has_to_end = ends_later
        restores = restores_of(self.survey)
        return self._next_record(
            restores.swapped(run.id, run.job, undo=undo, ends_later=ends_later, part=table)
        )

    def end(self) -> None:
        """Record that this restore has done all its work. A failure is ignored, as the data is live."""
        if not self.has_to_end:
            return
        login = self.destination.login
        with suppress(HastewardError):
            record = RestoreRecord.of(query(self.context, login, f"SELECT json_build_array({OWN_RECORD})")[0])
            restores = Restores.read(record.restores)
            # Every recorded run stays: which of them can be undone was known when the record was written.
            restores = replace(restores, undoable=frozenset(restores.after("")))
            ended = replace(record, restores=restores.ended(self.context.run.id).text)
            stored = store_record(login, self.survey.superuser, ended)
            self.script(f"{ANY_BYTES}SET synchronous_commit = local;\n{stored}\n", "recording the end")

    def swap_context(
        self, renamed: Collection[str], *, undo: bool = False, more: tuple[str, ...] = ()
    ) -> SwapContext:
        """Return what a swap of the `renamed` databases needs. `more` is SQL for the same transaction."""
        return SwapContext(
            destination=self.destination,
            session_database=session_database(self.context, self.survey, renamed),
            superuser=self.survey.superuser,
            more=more,
            record=self.swapped(undo=undo, ends_later=not (undo or self.destination.disposable)),
            move_lock=self.move_lock,
            spare_connection=self.survey.connections > 1,
        )

    def _next_record(self, restores: Restores) -> RestoreRecord:
        """Return our login's record with the new history `restores`, and with this run's databases in it.

        Each login stores its own record. The highest serial number shows which of them is the newest.
        """
        serial = 1 + max((record.serial for record in self.survey.records), default=0)
        restores = restores.about(self.context.run.id, self.subject, self.context.origin)
        return replace(
            self.record,
            restores=restores.text,
            subjects=restores.subjects_text,
            origins=restores.origins_text,
            serial=serial,
        )


def _oid(server: ServerSurvey, name: str) -> int | None:
    """Return the oid of the database `name`; None if it is missing or half dropped."""
    database = server.databases.get(name)
    return database.oid if database and not database.invalid else None


@contextmanager
def lock_server(
    context: EngineContext, destination: Destination, databases: Iterable[str] = ()
) -> Iterator[LockedServer]:
    """Lock the server for the block, end the processes of dead runs, and read the server's state again.

    A run that has a Kubernetes Lease takes no lock in the server. `databases` are recorded as the databases
    that the run works on.
    """
    login = destination.login
    lock = ServerLock(context, login)

    def take(database: str) -> None:
        """Take the server's lock through a session in `database`, or move it there.

        Only a run with --via needs it. In Kubernetes, the Lease keeps other runs out.
        """
        if context.via is not None:
            lock.take(database)

    def check() -> None:
        """Raise if this run has lost its Lease or the server's lock."""
        context.check_lease()
        lock.check()

    try:
        take(login.home)
        end_orphans(context, login.place)
        server = survey_server(context, login)
        require_free(context, login, server.holders)
        check_commits(destination.texts, server)
        destination = destination.surveyed(server)
        subject = context.share.subject(databases)
        yield LockedServer(
            context=replace(context, check_lease=check),
            destination=destination,
            survey=server,
            record=server.record,
            move_lock=take,
            subject=subject,
        )
    finally:
        lock.release()
