"""The binary logs of a server, as ``backup --method logs`` saves them.

A saved range is a binary log file of its own: the file's opening events, and then the events of the range. It
is identified by the time at which the server created the file, and by its seam: the place and the digest of
its last event. File names, offsets and GTIDs all repeat after RESET MASTER, and none shows a state transfer.
"""

from __future__ import annotations

import hashlib
import io
import re
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import BinaryIO, NamedTuple

from hasteward import (
    BranchPosition,
    Check,
    EngineContext,
    LogBreak,
    LoggedSwap,
    LogPosition,
    LogRange,
    RecoveryTarget,
    Refused,
    RestoreSource,
)
from hasteward_sql.mysql.collect.binlog_status import grant_sql
from hasteward_sql.mysql.collect.catalog import is_ours, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.staleness import server_staleness
from hasteward_sql.mysql.facts.branch import was_issued_before
from hasteward_sql.mysql.facts.manifest import catalog_of, position_of
from hasteward_sql.mysql.recovery.base_backups import why_unfit
from hasteward_sql.mysql.recovery.binlog.log_events import (
    FORMAT,
    HEADER,
    INCIDENT,
    MAGIC,
    ROTATE,
    STOP,
    LogEvent,
)
from hasteward_sql.mysql.recovery.binlog.logs import BinaryLogs, find_logs
from hasteward_sql.mysql.recovery.binlog.mysql_events import file_number
from hasteward_sql.mysql.recovery.binlog.reader import SyncWait, incomplete_logs_error, parse_events
from hasteward_sql.mysql.recovery.replay_settings import ReplaySettings
from hasteward_sql.mysql.recovery.swaps import with_event

#: the keys of `LogRange.details` beside those of `ReplaySettings`: the file's creation and the server's time
CREATED = "created"
NOW = "now"
#: the `_state_digest` of a range that has all that the server had logged
_STATE = "state"
#: more than the opening events of a file, and than most events
_MARGIN = 1024 * 1024
#: How much is fetched to see a seam. The server logs an aborted connection if it has more to send than that.
_SEAM_BYTES = 8 * 1024 * 1024


class _Seam(NamedTuple):
    """The last event of a saved range: its offset, its type and its digest."""

    offset: int
    kind: int
    digest: str

    def __str__(self) -> str:
        return f"{self.offset}.{self.kind}.{self.digest}"

    @classmethod
    def of(cls, event: LogEvent) -> _Seam:
        return cls(event.end - len(event.data), event.kind, hashlib.sha256(event.data).hexdigest()[:16])

    @classmethod
    def of_range(cls, saved: LogRange) -> _Seam | None:
        """Return the seam of a range; None if nothing was logged between its backup and its end."""
        if not saved.seam:
            return None
        offset, kind, digest = saved.seam.split(".")
        return cls(int(offset), int(kind), digest)


class _Scan(NamedTuple):
    """The whole events of a fetched range. They take `stored` bytes, and `needed` with the next event."""

    created: int
    end: int
    seam: _Seam | None
    stored: int
    needed: int
    swap: LoggedSwap | None


def log_source(
    context: EngineContext, server: Server, identifiers: Mapping[str, str], member: str = ""
) -> BinlogSource:
    """List the server's binary logs. `identifiers` are those of its cluster, in which it is `member`."""
    return BinlogSource(find_logs(context, server), identifiers, member)


@dataclass(frozen=True, slots=True)
class BinlogSource:
    """Implements `hasteward.LogSource`, `hasteward.LogEvidence` and `hasteward.LogAdvice`."""

    logs: BinaryLogs
    identifiers: Mapping[str, str]
    member: str
    #: where the user sets the server's variables, if an operator manages its option file
    settings_in: str = ""

    @property
    def sizes(self) -> Mapping[str, int]:
        """The size of each file, oldest first."""
        return self.logs.sizes

    @property
    def until(self) -> datetime:
        """The server's time when the files were listed."""
        return datetime.fromtimestamp(self.logs.now, UTC)

    @property
    def branch(self) -> BranchPosition | None:
        """The server's GTIDs."""
        return self.logs.look.branch

    @property
    def boot(self) -> str:
        """The word that changes when the server restarts."""
        return self.logs.look.boot

    def position_of(self, backup: RestoreSource) -> LogPosition:
        """Return the backup's position in these logs. Raise Refused if they do not continue it."""
        manifest = backup.manifest
        if reason := why_unfit(manifest, RecoveryTarget()) or self.logs.why_not_continued(manifest):
            raise Refused(reason, hint="back up the whole server", code="recovery.no_base")
        position = position_of(catalog_of(manifest))
        return LogPosition(position["file"], int(position["offset"]))

    def check(self, saved: LogRange, until: datetime) -> LogBreak | None:
        """Return None if the server's logs still have the saved range's end, or provably go on from it."""
        return find_break(self.logs, saved, until)

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        """Write the file's events from `start` into `into`, up to its size or about `limit` bytes."""
        file, offset = start
        size = self.sizes[file]
        at = max(offset, len(MAGIC))
        count = min(size - at, limit) + _MARGIN
        saved_end = last.end if last and last.file == file else 0
        wait = SyncWait(self.logs, file)
        while True:
            into.seek(0)
            into.truncate()
            self.logs.fetch(file, at, into.write, limit=count)
            is_cut_by_us = into.tell() == count
            scan = _scan(into, file, at, size, saved_end)
            if scan.end == size or scan.end - offset >= limit:
                break
            if is_cut_by_us and scan.needed > count:
                count = scan.needed + _MARGIN
            else:
                wait.sleep(scan.end)
        into.truncate(scan.stored)

        earlier_seam = _Seam.of_range(last) if last else None
        seam = scan.seam or earlier_seam
        details = {
            CREATED: str(scan.created),
            NOW: str(self.logs.now),
            **self._settings_of(file, last).details,
        }
        if self.logs.state and (file, scan.end) == list(self.sizes.items())[-1]:
            details[_STATE] = _state_digest(self.logs, self.logs.state.gtids)
        # Without a seam, the previous file has ended right after a backup. A server closes it with an event.
        was_closed = earlier_seam is not None and earlier_seam.kind in {ROTATE, STOP}
        # A file that is purged is only continued if the server has not restarted.
        follows_crash = last is not None and last.file != file and last.file in self.sizes and not was_closed
        return LogRange(file, offset, scan.end, str(seam or ""), details, follows_crash, swap=scan.swap)

    def _settings_of(self, file: str, last: LogRange | None) -> ReplaySettings:
        """Return the settings to save with a file. One that was begun before an upgrade keeps its own."""
        settings = self.logs.replay_settings()
        saved = ReplaySettings.of(last.details) if last and last.file == file else settings
        return settings if saved.version == settings.version else saved

    def databases(self) -> Collection[str]:
        """Return the user's schemas. Raise Refused if the server hides some, because its log does not."""
        server = self.logs.server
        privileges = server.privileges
        may_read_all = privileges.has_any(["SELECT"]) and not privileges.revoked()
        if not (may_read_all or privileges.has_any(["SHOW DATABASES"])):
            raise Refused(
                f"the logs have the changes of every schema, but user {server.user} cannot list them all",
                hint=grant_sql(server, ["SHOW DATABASES"]),
                code="logs.unlisted",
            )
        return [name for name in read_schemas(self.logs.context, server) if not is_ours(name)]

    def restores(self) -> Collection[str]:
        """Return the restores whose data is all live."""
        from hasteward_sql.mysql.collect.history import finished_restores

        return finished_restores(self.logs.context, self.logs.server)

    def require_current(self) -> None:
        """Raise Refused for a stale replica. A member of a cluster was judged when it was chosen."""
        if self.member:
            return
        server = self.logs.server
        for found in server_staleness(server, self.logs.look):
            if found.cause != "delay":
                raise Refused(
                    f"the server's log is saved, but may lack recent commits: {found.why}",
                    hint=f"{found.remedy}; or save the logs of the primary",
                    code="logs.stale",
                )

    def checks(self, keep_for: timedelta) -> Iterable[Check]:
        """Check the log's format, expiry and durability, and that a backup can get its position."""
        from hasteward_sql.mysql.recovery.log_checks import log_checks

        return log_checks(self.logs, keep_for, self.settings_in)

    def wanted_options(self) -> Mapping[str, str]:
        """Return ``binlog_lock`` for MySQL."""
        from hasteward_sql.mysql.recovery.log_checks import wanted_options

        return wanted_options(self.logs)


def _scan(stream: BinaryIO, file: str, at: int, size: int, saved_end: int) -> _Scan:
    """Check the events that were fetched from offset `at` of a file, and find the last whole one.

    Those up to `saved_end` were searched for restores and undos when they were first saved.
    """
    stream.seek(0)
    created = None
    last = None
    swap = None
    stored = 0
    for event in parse_events(stream, file, at, size):
        stored += len(event.data)
        if event.kind == FORMAT and created is None:
            created = event.time
        elif event.kind == INCIDENT:
            raise incomplete_logs_error(f"the server notes in {file} that it could not log a change")
        # The opening events are sent for any offset, and then do not advance it.
        if event.end > at:
            last = event
        if event.end > saved_end:
            swap = with_event(swap, event)
    if created is None:
        raise incomplete_logs_error(f"{file} has no opening event")
    stored += len(MAGIC)
    stream.seek(stored)
    header = stream.read(HEADER.size)
    next_length = HEADER.unpack(header)[3] if len(header) == HEADER.size else HEADER.size
    end, seam = (last.end, _Seam.of(last)) if last else (at, None)
    return _Scan(created, end, seam, stored, stored + next_length, swap)


def find_break(logs: BinaryLogs, saved: LogRange, until: datetime) -> LogBreak | None:
    """Return why the server's logs do not continue a range that was saved at `until`, or None if they do."""
    is_long_enough = logs.sizes.get(saved.file, 0) >= saved.end
    if is_long_enough and _has_seam(logs, saved):
        return None
    oldest = next(name for name, size in logs.sizes.items() if size)
    if _was_purged_without_loss(logs, saved):
        return None
    if _has_lost_saved_events(logs, saved, oldest=oldest, saved_at=until):
        cause = "as after a crash without sync_binlog, or on another server or an older copy of its volume"
        return LogBreak(f"the server's logs lack what was saved of {saved.file}, {cause}", has_data=False)
    reason = _why_file_is_gone(logs, saved.file, oldest=oldest)
    # GTIDs are issued again after a reset or a rollback, but not if the log begins after the saved ones.
    if saved.branch is not None and was_issued_before(saved.branch, logs.opening_gtids(oldest)):
        return LogBreak(reason, has_data=True)
    return LogBreak(reason, has_data=None)


def _state_digest(logs: BinaryLogs, gtids: str) -> str:
    """Return a digest of MariaDB's `gtids` that changes with a restart or a reset; "" if none is known."""
    if not (logs.state and logs.look.boot):
        return ""
    words = [logs.look.boot, logs.state.resets, *sorted(re.findall(r"\d+-\d+-\d+", gtids))]
    return hashlib.sha256(" ".join(words).encode()).hexdigest()[:16]


def _was_purged_without_loss(logs: BinaryLogs, saved: LogRange) -> bool:
    """Return whether the saved file is purged, and the next one opens with exactly the saved GTIDs.

    The rest of the saved file then had no transaction. A later file is no proof: its GTIDs lack a domain that
    was deleted with ``FLUSH BINARY LOGS DELETE_DOMAIN_ID``, which takes a purge and another file.
    """
    state = saved.details.get(_STATE)
    if not state or saved.file in logs.sizes:
        return False
    first, size = next(iter(logs.sizes.items()))
    is_next = file_number(first) == file_number(saved.file) + 1
    return is_next and size > 0 and _state_digest(logs, logs.opening_gtids(first)) == state


def _has_lost_saved_events(logs: BinaryLogs, saved: LogRange, *, oldest: str, saved_at: datetime) -> bool:
    """Return whether the logs, which lack the `saved` events, cannot have been rid of them on purpose.

    A purge removes the oldest files first, and RESET MASTER and a state transfer remove all. None of them
    leaves the saved file itself, or an `oldest` file that already existed when the events were saved.
    """
    has_file = bool(logs.sizes.get(saved.file))
    if has_file and logs.created_at(saved.file) == int(saved.details[CREATED]):
        return True
    return logs.created_at(oldest) < int(saved_at.timestamp())


def _why_file_is_gone(logs: BinaryLogs, file: str, *, oldest: str) -> str:
    """Say what has become of the saved `file`, judging by the names of the server's files."""
    if _base_name(oldest) != _base_name(file):
        return f"the server's log has another name: {oldest} instead of {file}"
    has_restarted_numbers = file in logs.sizes or file_number(oldest) < file_number(file)
    if has_restarted_numbers:
        return f"{file} was replaced, as by RESET MASTER, a state transfer, older files or a new server"
    return f"{file} was purged before its end was saved"


def _base_name(file: str) -> str:
    return file.rpartition(".")[0]


def _has_seam(logs: BinaryLogs, saved: LogRange) -> bool:
    """Return whether the server's file is the one that was saved, and has the same last event."""
    seam = _Seam.of_range(saved)
    at = seam.offset if seam else saved.end
    fetched = io.BytesIO()
    # The server may fail at an event after the seam, as after a switch to GTIDs. That is no loss of data.
    with suppress(Refused):
        logs.fetch(saved.file, at, fetched.write, limit=saved.end - at + _SEAM_BYTES)
    try:
        scan = _scan(fetched, saved.file, at, saved.end, saved.end)
    except Refused:  # in another file, no event need begin at that offset
        return False
    return (scan.created, scan.seam) == (int(saved.details[CREATED]), seam)
