"""Reads binary logs, wherever they come from, and proves that nothing is missing.

``mariadb-binlog`` and ``mysqlbinlog`` exit with 0 for a file that is cut, so the chain is proven here.
"""

from __future__ import annotations

import contextlib
import zlib
from abc import ABC, abstractmethod
from collections.abc import Generator, Iterable, Iterator, Mapping
from typing import BinaryIO

from hasteward import EngineContext, Manifest, Refused, Untried, Wait
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.recovery.binlog.log_events import (
    ENCRYPTION,
    FORMAT,
    GTID,
    GTID_LIST,
    HEADER,
    MAGIC,
    ROTATE,
    LogEvent,
    gtids_by_domain,
)
from hasteward_sql.mysql.recovery.binlog.mariadb_events import BrokenFragmentsError, as_ordinary_events
from hasteward_sql.mysql.recovery.binlog.mysql_events import as_mariadb_events, file_number
from hasteward_sql.mysql.recovery.replay_settings import ReplaySettings

#: Event headers and the requests of a replica have positions of 32 bits. A file can be larger, because the
#: server never rotates it within a transaction.
POSITION_LIMIT = 2**32
#: the CRC-32 of anything that ends with its own
_CRC_RESIDUE = 0x2144DF1C
#: the byte of a FORMAT event that is 1 if the file has checksums
_CHECKSUM_KIND = -5
#: The pauses of a `SyncWait` double, until they add up to this time.
_FIRST_PAUSE_SECONDS = 0.25
_SYNC_SECONDS = 30


def incomplete_logs_error(what: str) -> Refused:
    """Return the error for binary logs that are incomplete; `what` describes the damage."""
    hint = "recover to an earlier moment; a new backup makes later ones possible"
    return Refused(f"the binary logs are not complete: {what}", hint=hint, code="recovery.log_broken")


def parse_events(stream: BinaryIO, file: str, at: int, size: int) -> Iterator[LogEvent]:
    """Yield a file's opening events and its events from offset `at` to `size`, as a server sends them.

    Raise Refused at a wrong position or checksum. If the stream ends early, so do the events.
    """
    has_checksums = None  # unknown until the FORMAT event is read
    stream.read(len(MAGIC))
    while at < size or has_checksums is None:
        data = stream.read(HEADER.size)
        if len(data) != HEADER.size:
            return
        time, kind, _, length, end, _ = HEADER.unpack(data)
        data += stream.read(max(0, length - HEADER.size))
        if len(data) != length:
            return
        if kind == FORMAT:
            has_checksums = data[_CHECKSUM_KIND] == 1
        # the opening events are sent for any offset; newer servers may leave positions out
        if end or kind not in {FORMAT, ENCRYPTION}:
            at += length
        # An event's header has its end position in 32 bits, or 0.
        is_misplaced = end and end != at % POSITION_LIMIT
        if is_misplaced or (has_checksums and zlib.crc32(data) != _CRC_RESIDUE):
            raise incomplete_logs_error(f"{file} is damaged before position {at}")
        body_end = -4 if has_checksums else None
        yield LogEvent(kind, time, data, data[HEADER.size : body_end], file, at)


def skip_to(events: Iterable[LogEvent], at: int) -> Iterator[LogEvent]:
    """Yield the opening events and those from offset `at`, of events that were sent from an earlier offset.

    Raise Refused if no event begins at that offset.
    """
    for event in events:
        if event.end <= at:
            if event.kind in {FORMAT, ENCRYPTION}:
                yield event._replace(end=at)
        elif event.end - len(event.data) < at:
            raise incomplete_logs_error(f"no event of {event.file} begins at position {at}")
        else:
            yield event


class LogReader(ABC):
    """The binary log files of one server.

    `sizes` lists them oldest first. Up to these sizes, they hold all commits before the server's time `now`.
    `ahead` is how many seconds the server's clock is ahead of ours. `live` is the server, if it answers.
    `successor` is the version of a newer server whose programs must replay them, or "".
    """

    context: EngineContext
    flavour: Flavour
    sizes: Mapping[str, int]
    now: int
    ahead: int = 0
    live: Server | None = None
    successor: str = ""

    @abstractmethod
    def created_at(self, file: str) -> int:
        """Return the Unix time at which the server created this file."""

    @abstractmethod
    def why_not_continued(self, manifest: Manifest) -> str:
        """Return why the logs do not continue a backup that has a position, or "" if they do."""

    @abstractmethod
    def replay_settings(self) -> ReplaySettings:
        """Return the settings of the server that wrote the logs."""

    @abstractmethod
    def stored_events(self, file: str, at: int) -> Generator[LogEvent]:
        """Yield a file's opening events and its events from offset `at`, as `parse_events` does."""

    def known_settings(self) -> list[ReplaySettings]:
        """Return all settings that the server is known to have had, the oldest first."""
        return [self.replay_settings()]

    @property
    def scratch_version(self) -> str:
        """The version of the scratch server that replays these logs."""
        return self.successor or self.replay_settings().version

    def begins_at(self, file: str) -> int:
        """Return the Unix time from which the events of this file can be read."""
        return self.created_at(file)

    def first_offset(self, file: str) -> int:
        """Return the offset of the first event that can be read of this file."""
        del file
        return len(MAGIC)

    def since(self, file: str) -> list[str]:
        """Return the names of this log file and of all later ones."""
        files = list(self.sizes)
        return files[files.index(file) :]

    def newest_first(self) -> Iterator[str]:
        """Yield the names of the files, for a reader that goes back through their beginnings."""
        return reversed(list(self.sizes))

    def chain(self, first: str, offset: int, position: str) -> Generator[LogEvent]:
        """Yield all events from `offset` in the file `first`, where the GTIDs are `position`.

        Raise Refused unless each file begins where the previous one ended, or transactions would be lost
        silently.
        """
        last_gtids = gtids_by_domain(position)
        previous = None
        for file in self.since(first):
            with contextlib.closing(self.read(file, offset if file == first else len(MAGIC))) as events:
                for event in events:
                    if self.flavour is Flavour.MYSQL:
                        if previous and event.kind == FORMAT:
                            _check_succession(previous, event)
                        previous = event
                    elif event.kind == GTID:
                        gtid = event.gtid
                        last_gtids[gtid.partition("-")[0]] = gtid
                    elif event.kind == GTID_LIST:
                        _check_gtid_list(event, last_gtids)
                    yield event

    def read(self, file: str, at: int = len(MAGIC)) -> Generator[LogEvent]:
        """Yield a file's FORMAT event and its events from offset `at`, verified and in MariaDB's shape."""
        with contextlib.closing(self._read(file, at)) as events:
            if self.flavour is Flavour.MYSQL:
                yield from as_mariadb_events(events)
                return
            try:
                yield from as_ordinary_events(events)
            except BrokenFragmentsError as error:
                raise incomplete_logs_error(f"{file} lacks a part of a row before position {error}") from None

    def _read(self, file: str, at: int) -> Generator[LogEvent]:
        """Yield a file's `stored_events`. Raise Refused unless they reach its size."""
        reached: int | None = None
        wait = SyncWait(self, file)
        while True:
            begun = reached
            with contextlib.closing(self.stored_events(file, begun or at)) as events:
                for event in events:
                    # The opening events are sent again after a wait.
                    if begun is None or event.end > begun:
                        reached = event.end
                        yield event
            if reached == self.sizes[file]:
                return
            wait.sleep(reached or at)


class SyncWait:
    """Waits for the rest of a log `file`. MySQL lists what it has written, but sends only what is synced."""

    def __init__(self, logs: LogReader, file: str) -> None:
        self._logs = logs
        self._file = file
        self._wait: Wait | None = None

    def sleep(self, reached: int) -> None:
        """Pause before the file is read again, which has ended at the offset `reached`.

        Raise Refused if it is a closed or a saved file, or one of MariaDB, which lists only what it can send:
        those have lost their end. Raise Untried if the wait is in vain, because nothing shows a loss.
        """
        logs, file = self._logs, self._file
        is_active = logs.live is not None and file == next(reversed(list(logs.sizes)))
        if not is_active or logs.flavour is Flavour.MARIADB:
            raise incomplete_logs_error(f"{file} is truncated at position {reached}")
        # The time counts from the first pause, because reading the file may have taken long.
        self._wait = self._wait or Wait(logs.context, "logs", f"the server to sync {file}", _SYNC_SECONDS)
        if self._wait.is_over:
            raise Untried(
                f"the server has written {logs.sizes[file]} bytes of {file}, but sends only {reached}",
                hint="its disk may be slow or full; repeat the command, and if that does not help,"
                " run FLUSH BINARY LOGS",
                code="logs.unsynced",
            )
        self._wait.sleep(max(_FIRST_PAUSE_SECONDS, self._wait.waited))


def _check_gtid_list(event: LogEvent, last_gtids: Mapping[str, str]) -> None:
    """Raise Refused if a MariaDB log file opens by listing an earlier transaction that was never read."""
    lost = event.earlier_gtids.items() - last_gtids.items()
    if lost:
        _domain, gtid = min(lost)
        raise incomplete_logs_error(
            f"a file before {event.file} is missing or truncated, with transaction {gtid}"
        )


def _check_succession(last: LogEvent, first: LogEvent) -> None:
    """Raise Refused if events are missing between the `last` of a MySQL log and the `first` of the next.

    MySQL may have no GTIDs. But it numbers its files, and a running server ends each with a ROTATE.
    """
    if file_number(first.file) != file_number(last.file) + 1:
        raise incomplete_logs_error(f"a file between {last.file} and {first.file} is missing")
    if last.kind != ROTATE and not first.at_startup:
        raise incomplete_logs_error(f"{last.file} is truncated at position {last.end}")
