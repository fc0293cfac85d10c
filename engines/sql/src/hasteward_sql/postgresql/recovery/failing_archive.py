"""How far an archive reaches while its archiver fails, for the plan of a recovery."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import datetime, timedelta

from hasteward import EngineContext, Known, PhaseStarted, Place, Refused, attempt, capture
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.recovery.history import in_utc
from hasteward_sql.postgresql.recovery.live_server import WalState, await_archived

#: $1 is the data directory, and $2 a pattern for kinds of records. Prints the first such record in the oldest
#: segment that is `waiting` for the archiver, and the last that is `archived`, if the server still has it:
#: ``archived rmgr: Transaction ... desc: COMMIT 2026-01-02 03:04:05.678901 UTC``
_END_OF_ARCHIVE = r"""
export LC_ALL=C TZ=UTC
cd "$1/pg_wal" || exit
waiting=$(ls archive_status | sed -n 's/^\([0-9A-F]\{24\}\)\.ready$/\1/p' | sed -n 1p)
[ -n "$waiting" ] || exit
pg_waldump -p . -r Transaction "$waiting" | grep -E "desc: ($2)" | sed -n '1s/^/waiting /p' | cut -c 1-300
for segment in $(ls -r | sed -n "/^$waiting\$/,\$p" | grep -Ex '[0-9A-F]{24}' | sed -n 2,33p); do
  record=$({ pg_waldump -p . -r Transaction "$segment" || echo 'desc: COMMIT unread'; } |
    grep -E "desc: ($2)" | tail -n 1 | cut -c 1-300)
  [ -z "$record" ] || { echo "archived $record"; exit; }
done
"""
_RECORD_TIME = re.compile(r"(?m)^(waiting|archived) .*? (\d{4}-\S+ \S+) UTC")
_FAILURES = "SELECT json_build_array(coalesce(last_failed_wal, ''), failed_count) FROM pg_stat_archiver"


@dataclass(frozen=True, slots=True)
class ArchiveReach:
    """The end of a WAL archive whose archiver fails.

    No moment after `time` can be recovered; None means that the end is unknown. If `is_exact`, `time` itself
    can be recovered. The archiver's `last_success` is only shown, because its statistics miss what it
    archives during a shutdown.
    """

    time: datetime | None
    is_exact: bool = False
    last_success: datetime | None = None

    def __str__(self) -> str:
        if self.time and self.is_exact:
            return f"the last reachable time is {in_utc(self.time)}"
        limit = f"before {in_utc(self.time)}" if self.time else "unknown"
        success = (
            f" (the archiver last succeeded at {in_utc(self.last_success)})" if self.last_success else ""
        )
        return f"the last reachable time is {limit}{success}"

    def excludes(self, moment: datetime | None) -> bool:
        """Whether the archive is known to end before `moment`. None means the present."""
        return moment is None or (self.time is not None and moment > self.time)


def read_reach(
    context: EngineContext, state: WalState, *, place: Place, directory: str, stops_at: str
) -> ArchiveReach:
    """Return up to which time a failing WAL archive can be recovered.

    pg_waldump in `place` reads the live server's own WAL in the data `directory`. A replay knows that it has
    reached a time only when it sees a later record that matches `stops_at`, such as COMMIT. So the archive
    reaches to just before the last such record in it, which can be much older than the archiver's last
    success. If that record is not found, the first record that waits to be archived gives an upper limit.
    """
    argv = ["sh", "-c", _END_OF_ARCHIVE, "sh", directory, stops_at]
    output = attempt("the WAL", lambda: capture(context, place, argv).stdout.decode(errors="replace"))
    records = _RECORD_TIME.findall(output.value) if isinstance(output, Known) else []
    times = {side: datetime.fromisoformat(f"{time}Z") for side, time in records}
    if "archived" in times:
        return ArchiveReach(times["archived"] - timedelta(microseconds=1), is_exact=True)
    return ArchiveReach(times.get("waiting"), last_success=state.archived)


def require_archiver(
    context: EngineContext, login: Login, reach: ArchiveReach, *, earliest: datetime, hint: str
) -> None:
    """Wait for a failing WAL archiver to try again, and raise Refused if it still fails.

    It pauses for a minute after a failure, so its statistics may show a fault that is already fixed. The
    refusal suggests recovering to the archive's end (`reach`), unless that precedes its start (`earliest`).
    """
    segment, failures = query(context, login, _FAILURES)
    text = f"archiving fails, and {reach}; waiting for the archiver's next attempt, due within a minute"
    context.reporter.emit(PhaseStarted("recover", text))
    try:
        await_archived(context, login, segment, failures=failures, hint=hint)
    except Refused as refusal:
        refusal.message += f"; {reach}"
        if reach.is_exact and reach.time and reach.time >= earliest:
            refusal.hint += f"\nor restore what is archived, with --at '{in_utc(reach.time)}'"
        raise
