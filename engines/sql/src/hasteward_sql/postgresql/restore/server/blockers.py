"""Names the sessions and prepared transactions that a swap, or the restore of a table, has to wait for.

Their statements are never shown, because they may hold a secret.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

from hasteward import EngineContext, HastewardError, RunFailed, short
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.errors import sqlstate
from hasteward_sql.postgresql.facts.table.links import Link
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.restore.scripts.databases import ENDABLE

_LOCK_NOT_AVAILABLE = "55P03"
#: Describes the row `a` of pg_stat_activity.
SESSION: Final = """format('session %s (%s)', a.pid, concat_ws(', ', 'user ' || a.usename,
  'application ' || nullif(a.application_name, ''), 'from ' || host(a.client_addr), a.state,
  'begun ' || extract(epoch FROM now() - a.xact_start)::int || ' s ago'))"""
#: Describes the holder of the lock `l`.
_HOLDER = f"""CASE WHEN l.pid IS NOT NULL THEN {SESSION} ELSE concat('prepared transaction ',
  (SELECT min(gid) FROM pg_prepared_xacts JOIN pg_locks own ON own.transactionid = transaction
   WHERE own.virtualtransaction = l.virtualtransaction)) END"""
#: Short transactions come and go, and autovacuum gives way by itself.
_LASTING_LOCKS = """pg_locks l LEFT JOIN pg_stat_activity a USING (pid)
  WHERE l.granted AND (l.pid IS NULL OR a.usename IS NOT NULL AND l.pid <> pg_backend_pid())
  AND (a.state = 'active' AND a.xact_start > now() - interval '5 s') IS NOT TRUE"""
#: Pairs of a database's oid and the holder of its lock. A swap ends only the sessions in that database.
DATABASE_LOCKS: Final = f"""SELECT DISTINCT l.objid, {_HOLDER} FROM {_LASTING_LOCKS}
  AND l.classid = 'pg_database'::regclass AND a.datid IS DISTINCT FROM l.objid"""
_SWAP_BLOCKERS = f"""
SELECT to_json(array(SELECT holder FROM ({DATABASE_LOCKS}
  UNION SELECT datid, {SESSION} FROM pg_stat_activity a WHERE usename IS NOT NULL AND NOT {ENDABLE}
  UNION SELECT d.oid, 'prepared transaction ' || gid FROM pg_prepared_xacts JOIN pg_database d
    ON datname = database
  UNION SELECT datoid, 'replication slot ' || slot_name FROM pg_replication_slots
) b(database, holder) WHERE database IN ({{oids}}) ORDER BY 1))
"""
_TABLE_BLOCKERS = f"""
SELECT to_json(array(SELECT DISTINCT {_HOLDER} || ' on table ' || l.relation::regclass FROM {_LASTING_LOCKS}
  AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
  AND (l.relation IN ({{oids}}) AND ({{readers}} OR l.mode NOT IN ('AccessShareLock', 'RowShareLock'))
    OR l.relation = ANY (ARRAY[{{parents}}]::oid[]) AND l.mode <> 'AccessShareLock')
  ORDER BY 1))
"""


def blocker_notes(blockers: Iterable[str]) -> list[str]:
    """Return the plan's warning about `blockers`. They cause no refusal: they may be gone after the load."""
    names = some(list(blockers))
    return [f"BLOCKED: the last step fails unless these locks are gone by then: {names}"] if names else []


def _query_blockers(context: EngineContext, login: Login, database: str, sql: str) -> list[str]:
    """Run a query that lists blockers. Return none if it fails, because they only add detail to a message."""
    try:
        return list(printable(query(short(context), login, sql, database=database)))
    except HastewardError:
        return []


def swap_blockers(context: EngineContext, login: Login, database: str, oids: Iterable[int]) -> list[str]:
    """Return what keeps the databases with these `oids` from being renamed, asking in `database`."""
    return _query_blockers(context, login, database, _SWAP_BLOCKERS.format(oids=", ".join(map(str, oids))))


def name_blockers(error: HastewardError, blockers: list[str]) -> None:
    """Add the `blockers` to an error, if there are any."""
    if blockers:
        error.message = f"blocked by {some(blockers)}: {error.message}"
        error.add_hint(
            "SELECT pg_terminate_backend(PID) ends a session, and COMMIT PREPARED or ROLLBACK PREPARED a"
            " prepared transaction; then run the same command again"
        )


class TableLocks:
    """Finds other sessions' locks on the tables that the restore of a table has to lock."""

    def __init__(
        self,
        context: EngineContext,
        login: Login,
        database: str,
        links: Iterable[Link],
        renamed: int = 0,
        *,
        parents: Iterable[QualifiedName] = (),
    ) -> None:
        """Collect the tables of `database` on which another session's lock would block the restore.

        They are both tables of each of the `links` (foreign keys and partition attachments), the table with
        the oid `renamed`, which is renamed or has its rows replaced (0 if none), and the `parents` that it
        refers to.
        """
        self._context = context
        self._login = login
        self._database = database
        self._renamed = renamed
        self._oids = [str(renamed)] if renamed else []
        self._parents = ", ".join(parent.oid for parent in parents)
        for link in links:
            self._oids += [link.table.oid, link.other.oid]

    def _holders(self, *, readers: bool) -> list[str]:
        """Describe who holds long-lasting locks on the tables. Read locks count only with `readers`."""
        if not self._oids:
            return []
        sql = _TABLE_BLOCKERS.format(oids=", ".join(self._oids), readers=readers, parents=self._parents)
        return _query_blockers(self._context, self._login, self._database, sql)

    def notes(self) -> list[str]:
        """Return the plan's note about locks that would block the restore.

        A new foreign key waits only for writers, but a rename also waits for readers.
        """
        return blocker_notes(self._holders(readers=bool(self._renamed)))

    @contextmanager
    def named_on_timeout(self) -> Iterator[None]:
        """If the block fails with a lock timeout, add the holders of the locks to the error."""
        try:
            yield
        except RunFailed as error:
            if sqlstate(error.message) == _LOCK_NOT_AVAILABLE:
                # Readers are named only if no writer holds a lock.
                name_blockers(error, self._holders(readers=False) or self._holders(readers=True))
            raise
