"""The WAL of a live server, as ``backup --method logs`` saves it. For the stored form see `wal_pieces`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, BinaryIO

from hasteward import (
    BranchPosition,
    Check,
    DumpProof,
    DumpSink,
    EngineContext,
    Hint,
    LogBreak,
    LogPosition,
    LogRange,
    Refused,
    RestoreSource,
    ServerLook,
    Suggestion,
    Warned,
    capture,
    some_of,
)
from hasteward_sql.postgresql.collect.look import parse_look, read_facts
from hasteward_sql.postgresql.collect.server import TRANSACTIONS_FIELD, Server, transactions_word
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, NEW_PREFIX, OLD_PREFIX
from hasteward_sql.postgresql.recovery import wal_pieces
from hasteward_sql.postgresql.recovery.collations import COLLATIONS
from hasteward_sql.postgresql.recovery.history import Stretch, WalHistory, format_lsn, in_utc
from hasteward_sql.postgresql.recovery.stanza import archive_name
from hasteward_sql.postgresql.recovery.wal_files import read_wal
from hasteward_sql.postgresql.recovery.wal_pieces import SavedBase, Seam, digest_of, file_of, timeline_of

if TYPE_CHECKING:
    from hasteward_sql.postgresql.recovery.wal_checks import WalKeepChange

#: the first version with wal_keep_size, and with a manifest in each base backup
_OLDEST = 13
#: `now` precedes the reading of the position. A standby has the primary's last word, if it has
#: replayed all that was sent, and otherwise its last commit.
_FIELDS = f"""'segment', pg_size_bytes(current_setting('wal_segment_size')),
 'level', current_setting('wal_level'),
 'until', CASE WHEN pg_is_in_recovery() THEN greatest(pg_last_xact_replay_timestamp(),
   (pg_control_checkpoint()).checkpoint_time,
   (SELECT last_msg_send_time FROM pg_stat_wal_receiver WHERE latest_end_lsn <= pg_last_wal_replay_lsn()))
  ELSE now() END,
 {TRANSACTIONS_FIELD}, 'collations', {COLLATIONS},
 'archive', CASE WHEN current_setting('archive_mode') <> 'off' THEN current_setting('archive_command') END,
 'tablespaces', array(SELECT spcname FROM pg_tablespace WHERE spcname NOT IN ('pg_default', 'pg_global')),
 'tablespaces_changed', (pg_stat_file('pg_tblspc')).modification,
 'programs', (SELECT setting FROM pg_config WHERE name = 'BINDIR'),
 'databases', array(SELECT datname FROM pg_database)"""  # noqa: S608  constants
#: the detail that has the time at which a tablespace was last created or dropped
_TABLESPACES = "tablespaces"
#: $1 is the folder of the programs, $2 the data directory, $3 a timeline, and $4 and $5 are positions.
_MINIMAL_LEVEL = """export LC_ALL=C PATH="$1:$PATH"
pg_waldump -p "$2/pg_wal" -t "$3" -s "$4" -e "$5" -r XLOG | grep 'PARAMETER_CHANGE.*wal_level=minimal'"""
_ONLY_DUMPS = "without an archive of the WAL, a lost server costs all writes since the last backup"


def find_wal(context: EngineContext, server: Server) -> WalSource:
    """Look at the server's WAL. Raises Refused if that cannot be saved, or could not be replayed."""
    _require_readable(server)
    facts = read_facts(context, server.login, _FIELDS)
    server = replace(server, transactions=transactions_word(facts))
    if facts["level"] == "minimal":
        raise Refused(
            "with wal_level = minimal, the server's WAL lacks changes",
            hint="ALTER SYSTEM SET wal_level = replica; and restart the server",
            code="recovery.off",
        )
    if facts["tablespaces"]:
        raise Refused(
            f"the WAL of a server with tablespaces is not saved: it has {some_of(facts['tablespaces'])}",
            hint=f"use pgBackRest for this server; {_ONLY_DUMPS}",
            code="logs.unavailable",
        )
    wal = facts["wal"]
    history = WalHistory(wal["timeline"], wal["history"] or "", facts["segment"])
    return WalSource(context, server, parse_look(server.login, facts), history, int(wal["lsn"]), facts)


def _require_readable(server: Server) -> None:
    login = server.login
    if server.release.major < _OLDEST:
        why, remedy = f"that needs PostgreSQL {_OLDEST} or newer", "upgrade the server, or use pgBackRest"
    elif login.pooled:
        why, remedy = f"{login} is a pooler", "name the server itself in --db-host and --db-port"
    elif not server.superuser:
        why = f"{login.user} is not a superuser"
        remedy = "give one with --db-user; a provider allows none, so use its own point-in-time recovery"
    else:
        return
    raise Refused(f"the WAL cannot be saved: {why}", hint=f"{remedy}; {_ONLY_DUMPS}", code="logs.unavailable")


@dataclass(frozen=True, slots=True)
class WalSource:
    """The WAL up to `end`. Implements `LogSource`, `LogEvidence`, `LogAdvice` and `BaseBackupSource`."""

    context: EngineContext
    server: Server
    look: ServerLook
    history: WalHistory
    end: int
    facts: Mapping[str, Any]
    #: Every member of a cluster has the same WAL.
    member: str = ""

    @property
    def identifiers(self) -> Mapping[str, str]:
        """The system identifier."""
        return self.look.identifiers

    @property
    def stretches(self) -> dict[str, Stretch]:
        """The timelines that have led to the server, oldest first, by their names as log files."""
        return {file_of(stretch.timeline): stretch for stretch in self.history.stretches(self.end)}

    @property
    def sizes(self) -> Mapping[str, int]:
        """The position at which each timeline ends."""
        return {file: stretch.end for file, stretch in self.stretches.items()}

    @property
    def until(self) -> datetime:
        """The primary's time before which every commit lies before `end`."""
        return datetime.fromisoformat(self.facts["until"]).replace(microsecond=0)

    @property
    def branch(self) -> BranchPosition | None:
        """The server's timeline and position."""
        return self.look.branch

    @property
    def boot(self) -> str:
        """The word that changes when the server restarts."""
        return self.look.boot

    def position_of(self, backup: RestoreSource) -> LogPosition:
        """Return the end of a base backup. Raise Refused if that is not in the server's history."""
        base = SavedBase.of(backup.manifest, backup.snapshot_id)
        own = base.history.stretches(base.backup.stop)[-1]
        live = self.stretches.get(file_of(own.timeline))
        hint = "make a new base backup with --new-base"
        if live is None or live.start != own.start or live.end < own.end:
            raise Refused("is not in the server's history", hint=hint, code="recovery.no_base")
        if not self._has_wal_at(own.end):
            raise Refused(
                "is followed by WAL that the server has recycled", hint=hint, code="recovery.no_base"
            )
        return LogPosition(file_of(own.timeline), own.end)

    def check(self, saved: LogRange, until: datetime) -> LogBreak | None:
        """Return None if the server's WAL continues the range, and a replay can follow it."""
        return self._find_hole(saved) or self._find_obstacle(saved, until)

    def _find_obstacle(self, saved: LogRange, until: datetime) -> LogBreak | None:
        """Return what has come and gone since the range was saved, and would stop a replay."""
        if self.stretches[saved.file].end != self.end or saved.end == self.end:
            return None  # The files of a promoted standby have their own times.
        changed = self.facts["tablespaces_changed"]
        if changed != saved.details.get(_TABLESPACES) and datetime.fromisoformat(changed) >= until:
            return LogBreak(
                "a tablespace has existed since, whose creation cannot be replayed", has_data=True
            )
        if saved.details.get("boot") != self.boot and self._had_minimal_level(saved):
            return LogBreak("the server has run with wal_level = minimal since", has_data=True)
        return None

    def _had_minimal_level(self, saved: LogRange) -> bool:
        """Return whether pg_waldump finds that after the range. Elsewhere, only a replay shows it."""
        login = self.server.login
        if login.address.remote:
            return False
        span = (str(timeline_of(saved)), format_lsn(saved.end), format_lsn(self.end))
        argv = ["sh", "-c", _MINIMAL_LEVEL, "sh", self.facts["programs"], self.server.directory, *span]
        return capture(self.context, login.place, argv).exit_status == 0

    def _find_hole(self, saved: LogRange) -> LogBreak | None:
        """Return None if the server's history has the end of the range, or has forked off before that."""
        live = self.stretches.get(saved.file)
        is_current = live is not None and live.end == self.end
        if self._is_behind(saved):
            raise Refused(
                f"the standby has not yet replayed the saved WAL, which ends at {format_lsn(saved.end)}",
                hint="let it catch up, or save the logs of the primary",
                code="logs.stale",
            )
        if live is None or live.start != wal_pieces.stretch_of(saved).start:
            return LogBreak(f"the server's history lacks their {saved.file}", has_data=False)
        if live.end < saved.end:
            return _went_back(saved) if is_current else None
        seam = Seam.of_range(saved)
        found: list[bytes] = []
        if seam and self._read(
            range(seam.start, seam.start + seam.length), lambda _, data: found.append(data)
        ):
            return None if digest_of(b"".join(found)) == seam.digest else _went_back(saved)
        # Without a seam, the next bytes are taken only from a server that has not been replaced meanwhile.
        is_same_start = saved.details.get("boot") == self.boot
        if (is_same_start or not seam) and self._has_wal_at(saved.end):
            return None
        return LogBreak(_recycled(saved.end), has_data=True)

    def _is_behind(self, saved: LogRange) -> bool:
        """Return whether the server is a standby that may yet replay the end of the range."""
        is_on_its_way = self.history.timeline_at(saved.end - 1) == timeline_of(saved)
        return bool(self.facts["recovery"]) and self.end < saved.end and is_on_its_way

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        """Write a timeline's WAL from `start` into `into`, up to its end or `limit` bytes."""
        stretch = self.stretches[start.file]
        is_same_file = last is not None and last.file == start.file
        if last and not is_same_file and last.end > stretch.start:
            self._warn_of_tail(last, stretch)
        # The start of the last piece may be recycled by now.
        for offset in dict.fromkeys(
            [start.offset or stretch.start, *([last.end] if last and is_same_file else [])]
        ):
            span = range(offset, min(stretch.end, offset + limit))
            into.seek(0)
            into.truncate()
            is_whole, seam = self.write_piece(span, into)
            if is_whole:
                seam = self._widened(seam)
                earlier_seam = last.seam if last and is_same_file else ""
                details = self.details_of(stretch, span.stop)
                return LogRange(start.file, span.start, span.stop, str(seam or earlier_seam), details)
        hint = "raise wal_keep_size, or save the logs more often"
        raise Refused(_recycled(offset), hint=hint, code="recovery.log_broken")

    def _widened(self, seam: Seam | None) -> Seam | None:
        """Extend a short seam backwards. Two servers can end a base backup with the very same record."""
        if seam is None:
            return None
        end = seam.start + seam.length
        start = max(end - wal_pieces.SEAM_BYTES, seam.start - seam.start % self.history.segment_size)
        found: list[bytes] = []
        if start < seam.start and self._read(range(start, end), lambda _, data: found.append(data)):
            return Seam.of_bytes(start, b"".join(found))
        return seam

    def write_piece(self, span: range, into: BinaryIO) -> tuple[bool, Seam | None]:
        """Write these positions as a piece. Return whether the server still had them all, and their seam."""
        seams: list[Seam | None] = [None]

        def take(position: int, data: bytes) -> None:
            into.write(data)
            seams[0] = Seam.of_bytes(position, data) or seams[0]

        into.write(wal_pieces.HEADER)
        return self._read(span, take), seams[0]

    def details_of(self, stretch: Stretch, end: int) -> dict[str, str]:
        """Return the details of a range of this timeline that goes up to `end`."""
        is_up_to_date = end == self.end
        until = datetime.fromisoformat(self.facts["until"])
        details = wal_pieces.details_of(stretch, until if is_up_to_date else None)
        details |= {"boot": self.boot, _TABLESPACES: self.facts["tablespaces_changed"]}
        for provider, version in self.facts["collations"].items():
            details[wal_pieces.COLLATION + provider] = version or ""
        if is_up_to_date:
            details[wal_pieces.TRANSACTIONS] = self.server.transactions
        if self.facts["archive"]:
            details[wal_pieces.ARCHIVE] = archive_name(self.facts["archive"])
        return details

    def _has_wal_at(self, position: int) -> bool:
        return self._read(range(position, min(position + 1, self.end)), lambda _position, _data: None)

    def _read(self, span: range, take: Callable[[int, bytes], None]) -> bool:
        return read_wal(self.context, self.server.login, self.history, span, take)

    def _warn_of_tail(self, last: LogRange, stretch: Stretch) -> None:
        text = (
            f"the server has left {last.file} at {format_lsn(stretch.start)}, and lacks the WAL that was"
            f" saved from there to {format_lsn(last.end)}; the logs go on from the fork"
        )
        if until := wal_pieces.after_tail(last):
            restore = Suggestion("restore", at=in_utc(until), keep_server=True)
            text = Hint(f"{text}; to look at the data of the former primary: ", restore)
        self.context.reporter.emit(Warned("logs.fork", text))

    def databases(self) -> Collection[str]:
        """Return the user's databases."""
        ours = (NEW_PREFIX, OLD_PREFIX)
        names = [name for name in self.facts["databases"] if not name.startswith(ours)]
        return [name for name in names if name not in {*BUILTIN_DATABASES, "template0"}]

    def restores(self) -> Collection[str]:
        """Return nothing, because the server's identity has the origins of its restores."""
        return ()

    def require_current(self) -> None:
        """Raise Refused for a standby that lacks recent commits."""
        if not self.facts["recovery"]:
            return
        from hasteward_sql.postgresql.collect.replica import read_replay
        from hasteward_sql.postgresql.dump.gaps import staleness

        replay = read_replay(self.context, self.server.login)
        for gap in staleness({**replay, "age": replay["age"] - replay["delay"], "delay": 0}):
            raise Refused(
                f"the server's WAL may lack recent commits: {gap.text}",
                hint="let it catch up, or save the logs of the primary",
                code="logs.stale",
            )

    def back_up(self, sink: DumpSink, key: str) -> DumpProof:
        """Write a base backup."""
        from hasteward_sql.postgresql.recovery.base_backup import write_base_backup

        return write_base_backup(self.context, self.server, sink, key)

    def disk_sizes(self) -> Collection[int]:
        """Return the sizes of the file systems of the data and of the WAL."""
        from hasteward_sql.postgresql.recovery.wal_slot import server_volumes

        return [volume.total for volume in server_volumes(self.context, self.server)]

    def checks(self, keep_for: timedelta) -> Iterable[Check]:
        """Check that the server keeps enough WAL, and allows a base backup."""
        from hasteward_sql.postgresql.recovery.wal_checks import wal_checks

        return wal_checks(self.context, self.server, keep_for)

    def setting_change(self, keep_for: timedelta) -> WalKeepChange | None:
        """Offer to raise wal_keep_size."""
        from hasteward_sql.postgresql.recovery.wal_checks import wal_keep_change

        return wal_keep_change(self.context, self.server, keep_for)

    def wanted_options(self) -> Mapping[str, str]:
        """Return nothing: no option of the backups matters."""
        return {}


def _went_back(saved: LogRange) -> LogBreak:
    cause = "as on an older copy of its volume"
    return LogBreak(
        f"the server lacks the WAL that was saved up to {format_lsn(saved.end)}, {cause}", has_data=False
    )


def _recycled(position: int) -> str:
    return (
        f"the server has recycled its WAL at {format_lsn(position)} before it was saved, beyond wal_keep_size"
    )
