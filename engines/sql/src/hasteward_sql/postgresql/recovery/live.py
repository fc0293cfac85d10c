"""What a recovery needs of the live primary: its history, and its newest WAL in the archive."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from hasteward import EngineContext, Refused
from hasteward_sql.postgresql.collect.client import Login, query, run_script
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.recovery.history import WalHistory, in_utc, parse_lsn

#: the timeline of the last checkpoint would be the old one for some minutes after a promotion
_STATE = """
SELECT json_build_object('now', clock_timestamp(), 'position', lsn, 'timeline', timeline,
 'history', coalesce(pg_read_file('pg_wal/' || timeline || '.history', 0, 10000000, true), ''),
 'segment', pg_size_bytes(current_setting('wal_segment_size')),
 'command', CASE current_setting('archive_mode') WHEN 'off' THEN ''
   ELSE current_setting('archive_command') END,
 'archived', last_archived_time, 'failing', last_failed_time > coalesce(last_archived_time, '-infinity'))
FROM pg_stat_archiver, pg_current_wal_lsn() lsn, left(pg_walfile_name(lsn), 8) timeline
"""
#: a transaction with an id writes a commit record, though it changes nothing
_MARK = """
SET synchronous_commit = local;
SELECT txid_current() \\gset
SELECT txid_current(), clock_timestamp() AS moment, pg_sleep(0.001) \\gset
SELECT :'moment', failed_count, pg_walfile_name(pg_switch_wal() - 1) FROM pg_stat_archiver;
"""
_ARCHIVER = """
SELECT json_build_array((pg_stat_file({}, true)).size IS NULL, archived_count, failed_count, last_failed_wal)
FROM pg_stat_archiver
"""
#: after so many failures the archiver pauses for a minute
_ATTEMPTS = 3


@dataclass(frozen=True, slots=True)
class WalState:
    """A primary at the time `now` of its own clock. `archived` is when its archiver last succeeded, if that
    is known. `archive_command` is "" if it archives nothing, and may hold a secret.
    """

    now: datetime
    position: int
    history: WalHistory
    archive_command: str
    archived: datetime | None
    failing: bool

    def require_past(self, time: datetime | None) -> None:
        """Commits bear the time of the server's clock, which may be behind ours."""
        if time and time > self.now:
            raise Refused(
                f"{in_utc(time)} has not come yet by the server's clock, which shows {in_utc(self.now)}",
                hint="give an earlier --at",
                code="recovery.outside_window",
            )


def read_wal_state(context: EngineContext, login: Login) -> WalState:
    """`login` is a superuser's, on a primary."""
    row = query(context, login, _STATE)
    return WalState(
        now=datetime.fromisoformat(row["now"]),
        position=parse_lsn(row["position"]),
        history=WalHistory(int(row["timeline"], 16), row["history"], row["segment"]),
        archive_command=row["command"],
        archived=datetime.fromisoformat(row["archived"]) if row["archived"] else None,
        failing=bool(row["failing"]),
    )


def archive_now(context: EngineContext, login: Login, hint: str) -> datetime:
    """Commit two empty transactions and wait until they are archived; returns a time between them.

    Only a later commit shows that a moment was reached. `hint` is for an archiver that fails.
    """
    printed = run_script(context, login, _MARK, what="switching to a new WAL segment")
    moment, failures, segment = printed.strip().splitlines()[-1].split("|")
    await_archived(context, login, segment, failures=int(failures), hint=hint)
    return datetime.fromisoformat(moment)


def await_archived(context: EngineContext, login: Login, segment: str, *, failures: int, hint: str) -> None:
    """Wait until the WAL file `segment` is archived. `failures` is the archiver's count so far.

    Raises Refused once a whole round of attempts has failed, or if the archiver hangs.
    """
    sql, clock = _ARCHIVER.format(literal(f"pg_wal/archive_status/{segment}.ready")), context.clock
    failed_before, archived_before, since = failures, None, clock.monotonic()
    while True:
        done, archived, failed, failed_segment = query(context, login, sql)
        if done:
            return
        if archived_before not in {None, archived}:
            failed_before, since = failed, clock.monotonic()
        archived_before, waited = archived, clock.monotonic() - since
        if failed - failed_before >= _ATTEMPTS or waited > context.tuning.stall_seconds:
            why = f"fails on {failed_segment}" if failed > failed_before else f"hangs for {waited:.0f} s now"
            raise Refused(
                f"the newest WAL is not in the archive: the archiver in {login} {why}",
                hint=f"fix the archiver\n{hint}",
                code="recovery.archiver",
            )
        clock.sleep(min(0.05 + waited / 4, 2))
