"""Reads the live primary's timeline history, and gets its newest WAL archived for a recovery."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from hasteward import EngineContext, Refused, Wait, located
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
 'archived', last_archived_time, 'failing', last_failed_time > coalesce(last_archived_time, '-infinity'),
 'last', last_archived_wal, 'waiting', waiting,
 'stalled', since IS NOT NULL AND greatest(since, last_archived_time) < now() - interval '5 minutes',
 'programs', (SELECT setting FROM pg_config WHERE name = 'BINDIR'))
FROM pg_stat_archiver, pg_current_wal_lsn() lsn, left(pg_walfile_name(lsn), 8) timeline,
 (SELECT min(left(name, 24) COLLATE "C") AS waiting, min(modification) AS since
  FROM pg_ls_archive_statusdir() WHERE name ~ '^[0-9A-F]{24}[.]ready$') ready
"""
#: a transaction with an id writes a commit record, though it changes nothing
_COMMIT_AND_SWITCH_WAL = """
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
    """The state of a primary's WAL and archiver, at the time `now` of its own clock.

    `archived` is when the archiver last succeeded, if that is known. `archive_command` is "" if archiving is
    off, and may contain a secret. `last_archived` and `oldest_waiting` are names of files, or "".

    `is_stalled` means that files have waited for minutes, and none was archived. The statistics show no
    failure if the command hangs or does not exist. `programs` is the folder of the server's programs.
    """

    now: datetime
    position: int
    history: WalHistory
    archive_command: str
    archived: datetime | None
    failing: bool
    last_archived: str = ""
    oldest_waiting: str = ""
    is_stalled: bool = False
    programs: str = ""

    @property
    def archiver_fault(self) -> str:
        """What is wrong with the archiver, in words; "" if it works."""
        if self.failing:
            return "the archiver fails"
        return "the archiver hangs or cannot start its command" if self.is_stalled else ""

    def require_past(self, time: datetime | None) -> None:
        """Raise Refused if `time` is in the future by the server's clock.

        Commits carry the time of that clock, which may be behind ours.
        """
        if time and time > self.now:
            raise Refused(
                f"{in_utc(time)} has not come yet by the server's clock, which shows {in_utc(self.now)}",
                hint="give an earlier --at",
                code="recovery.outside_window",
            )


def read_wal_state(context: EngineContext, login: Login) -> WalState:
    """Read a primary's WAL position, timeline history and archiver status. Needs a superuser."""
    row = query(context, login, _STATE)
    return WalState(
        now=datetime.fromisoformat(row["now"]),
        position=parse_lsn(row["position"]),
        history=WalHistory(int(row["timeline"], 16), row["history"], row["segment"]),
        archive_command=row["command"],
        archived=datetime.fromisoformat(row["archived"]) if row["archived"] else None,
        failing=bool(row["failing"]),
        last_archived=row["last"] or "",
        oldest_waiting=row["waiting"] or "",
        is_stalled=row["stalled"],
        programs=row["programs"],
    )


def archive_now(context: EngineContext, login: Login, hint: str) -> datetime:
    """Make the present recoverable from the WAL archive, and return the time that can now be recovered.

    A replay knows that it has reached a time only when it sees a later commit. So this commits two empty
    transactions, waits until they are archived, and returns a time between them. `hint` is shown if the
    archiver fails.
    """
    printed = run_script(context, login, _COMMIT_AND_SWITCH_WAL, what="switching to a new WAL segment")
    moment, failures, segment = printed.strip().splitlines()[-1].split("|")
    await_archived(context, login, segment, failures=int(failures), hint=hint)
    return datetime.fromisoformat(moment)


def await_archived(context: EngineContext, login: Login, segment: str, *, failures: int, hint: str) -> None:
    """Wait until the WAL file `segment` is archived. Raise Refused if the archiver keeps failing, or hangs.

    `failures` is pg_stat_archiver's failed_count before the wait, so that only new failures count.
    """
    sql = _ARCHIVER.format(literal(f"pg_wal/archive_status/{segment}.ready"))
    clock = context.clock
    failed_before = failures
    archived_before = None
    last_progress = clock.monotonic()
    wait = Wait(context, "recover", f"the archiver to archive WAL file {segment}")
    while True:
        done, archived, failed, failed_segment = query(context, login, sql)
        if done:
            return
        if archived_before is not None and archived != archived_before:
            # The archiver is working through older segments, so failures and time count from here.
            failed_before = failed
            last_progress = clock.monotonic()
        archived_before = archived
        waited = clock.monotonic() - last_progress
        if failed - failed_before >= _ATTEMPTS or waited > context.tuning.stall_seconds:
            why = f"fails on {failed_segment}" if failed > failed_before else f"hangs for {waited:.0f} s now"
            raise Refused(
                f"the newest WAL is not in the archive: the archiver {located(login)} {why}",
                hint=f"fix the archiver\n{hint}",
                code="recovery.archiver",
            )
        wait.sleep(
            min(0.05 + waited / 4, 2), f"it fails on {failed_segment}" if failed > failed_before else ""
        )
