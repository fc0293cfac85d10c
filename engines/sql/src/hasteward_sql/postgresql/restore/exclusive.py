"""What every restore, undo and discard does once its plan is approved: lock the server, and look again."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace

from hasteward import EngineContext, Restores, RunSubject, end_orphans, outdated
from hasteward_sql.postgresql.collect.lock import ServerLock, require_free
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES
from hasteward_sql.postgresql.facts.marks import Access, Record, read_mark
from hasteward_sql.postgresql.restore.gates import check_commits
from hasteward_sql.postgresql.restore.history import restores_of
from hasteward_sql.postgresql.restore.sql import store_record
from hasteward_sql.postgresql.restore.survey import survey
from hasteward_sql.postgresql.restore.swap import run_as_superuser, session_database
from hasteward_sql.postgresql.restore.target import Destination, Item, Survey, SwapContext


@dataclass(slots=True)
class Exclusive:
    """A server on which no other run works. `found` was read since then, and `context` checks the lock."""

    context: EngineContext
    destination: Destination
    found: Survey
    record: Record
    move_lock: Callable[[str], None]
    subject: RunSubject

    def require_as(self, planned: Survey, databases: Iterable[str], roles: Iterable[str] = ()) -> None:
        """Raise Refused if another restore has run since the plan, or if these names mean something else."""
        now = self.found
        restores_of(now).require_unchanged(restores_of(planned))
        changed = [f"database {name}" for name in databases if _oid(now, name) != _oid(planned, name)]
        changed += [f"role {name}" for name in roles if name in now.roles ^ planned.roles]
        if changed:
            raise outdated(f"somebody has created, dropped or replaced {', '.join(changed)}")

    def script(self, script: str, what: str, *, database: str = "") -> str:
        """Run a script that changes something, if the lock is still held. Returns its output."""
        self.context.check_lease()
        return run_as_superuser(self.context, self.destination.login, script, what, database=database)

    def commit(self, record: Record, script: str, what: str, *, database: str = "") -> str:
        """Run `script` in one transaction with storing `record`. It does not wait for long behind a lock,
        because others would queue up behind it.
        """
        stored = store_record(self.destination.login, self.found.superuser, record)
        # at a stricter level, the script would miss rows that were committed while it waited for a lock
        settings = "SET lock_timeout = '30s';\nSET default_transaction_isolation = 'read committed';\n"
        script = f"{ANY_BYTES}{settings}BEGIN;\n{stored}\n{script}COMMIT;\n"
        output = self.script(script, what, database=database)
        self.record = record
        return output

    def begin(self, items: Iterable[Item] = ()) -> None:
        """Record that this run is about to load."""
        marked = {str(read_mark(database.mark).get("database")) for database in self.found.databases.values()}
        access = {name: access for name, access in self.record.access.items() if name in marked}
        for item in items:
            connect = [
                grant["grantee"] for grant in item.entry["grants"] or () if grant["privilege"] == "CONNECT"
            ]
            access[item.name] = Access(item.entry["owner"], item.entry["acl"] is None or None in connect)
        run = self.context.run
        begun = self._with(restores_of(self.found).begun(run.id, run.job))
        self.commit(replace(begun, access=access), "", "recording the restore")

    def swapped(self, *, undo: bool = False) -> Record:
        """The record to store in the transaction that changes live data."""
        run = self.context.run
        return self._with(restores_of(self.found).swapped(run.id, run.job, undo=undo))

    def swap_context(
        self, renamed: Collection[str], *, undo: bool = False, more: tuple[str, ...] = ()
    ) -> SwapContext:
        """How this run swaps the `renamed` databases."""
        found = self.found
        return SwapContext(
            self.destination,
            session_database(self.context, found, renamed),
            found.superuser,
            more,
            self.swapped(undo=undo),
            self.move_lock,
            spare_connection=found.connections > 1,
        )

    def _with(self, restores: Restores) -> Record:
        serial = 1 + max((record.serial for record in self.found.records), default=0)
        restores = restores.about(self.context.run.id, self.subject)
        return replace(self.record, restores=restores.text, subjects=restores.subjects_text, serial=serial)


def _oid(found: Survey, name: str) -> int | None:
    database = found.databases.get(name)
    return database.oid if database and not database.invalid else None


@contextmanager
def exclusive(
    context: EngineContext, destination: Destination, databases: Iterable[str] = ()
) -> Iterator[Exclusive]:
    """Take the lock of the server, unless the run has a Lease, and end the streams of dead runs.

    `databases` are recorded as those that the run works on.
    """
    login = destination.login
    lock = ServerLock(context, login)

    def take(database: str) -> None:
        if context.via is not None:
            lock.take(database)

    def check() -> None:
        context.check_lease()
        lock.check()

    try:
        take(login.home)
        end_orphans(context, login.place)
        found = survey(context, login)
        require_free(context, login, found.holders)
        check_commits(destination.texts, found)
        destination = destination.surveyed(found)
        subject = context.share.subject(databases)
        yield Exclusive(replace(context, check_lease=check), destination, found, found.record, take, subject)
    finally:
        lock.release()
