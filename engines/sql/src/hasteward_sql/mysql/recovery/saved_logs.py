"""Reads the binary logs that ``backup --method logs`` has saved, alone or with the server's own."""

from __future__ import annotations

from collections.abc import Generator, Iterable
from contextlib import closing
from datetime import datetime
from functools import cached_property

from hasteward import EngineContext, Manifest, Refused, SavedChain, SavedRange
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.facts.manifest import catalog_of, position_of
from hasteward_sql.mysql.recovery.binlog.log_events import FORMAT, MAGIC, LogEvent
from hasteward_sql.mysql.recovery.binlog.logs import BinaryLogs
from hasteward_sql.mysql.recovery.binlog.mysql_events import file_number
from hasteward_sql.mysql.recovery.binlog.reader import LogReader, incomplete_logs_error, parse_events
from hasteward_sql.mysql.recovery.log_source import CREATED, NOW
from hasteward_sql.mysql.recovery.replay_settings import ReplaySettings
from hasteward_sql.mysql.recovery.route import format_utc


class SavedLogs(LogReader):
    """The binary logs in the repository. They need no server."""

    def __init__(self, context: EngineContext, chain: SavedChain) -> None:
        self.context = context
        self.saved = chain
        self._ranges: dict[str, list[SavedRange]] = {}
        for saved in chain.ranges:
            self._ranges.setdefault(saved.range.file, []).append(saved)
        self.sizes = {file: ranges[-1].range.end for file, ranges in self._ranges.items()}
        details = chain.ranges[-1].range.details
        self.now = int(details[NOW])
        self._settings = ReplaySettings.of(details)
        self.flavour = Flavour.MARIADB if Flavour.MARIADB in self._settings.version else Flavour.MYSQL

    def require_reaching(self, moment: datetime | None, earlier: Iterable[SavedLogs]) -> None:
        """Raise Refused unless a backup and these logs lead to `moment`; None means their end.

        `earlier` are the saved logs before a hole.
        """
        if not any(True for _ in self.saved.backups()):
            text = "the repository has lost a piece of them, or the backup that they start from"
            ends = (logs.saved.until for logs in earlier if any(True for _ in logs.saved.backups()))
            if end := next(ends, None):
                text += f"; the last moment that can be recovered is {format_utc(end.timestamp())}"
            raise incomplete_logs_error(text)
        if moment and moment > self.saved.until:
            raise Refused(
                f"the saved logs end at {format_utc(self.saved.until.timestamp())}, before that moment",
                hint="give that time, one after the next backup, or --at latest for the newest data",
                code="recovery.logs_end",
            )

    def created_at(self, file: str) -> int:
        """Return the Unix time at which the server created this file."""
        return int(self._ranges[file][0].range.details[CREATED])

    def begins_at(self, file: str) -> int:
        """Return the Unix time from which the file was saved. A chain starts in the middle of a file."""
        is_whole = self.first_offset(file) == len(MAGIC)
        return self.created_at(file) if is_whole else int(self.saved.since.timestamp())

    def first_offset(self, file: str) -> int:
        """Return the offset of the first saved event of this file."""
        return max(self._ranges[file][0].range.start, len(MAGIC))

    def why_not_continued(self, manifest: Manifest) -> str:
        """Return why the backup's position is not in these logs, or "". Core offers only the server's own."""
        position = position_of(catalog_of(manifest))
        file = position["file"]
        if file in self.sizes and self.first_offset(file) <= int(position["offset"]) <= self.sizes[file]:
            return ""
        return "has a position that the saved logs lack"

    def replay_settings(self) -> ReplaySettings:
        """Return the settings that the server had when the last piece was saved."""
        return self._settings

    def known_settings(self) -> list[ReplaySettings]:
        """Return the settings that the server had when each piece was saved."""
        return self._history

    @cached_property
    def _history(self) -> list[ReplaySettings]:
        return [ReplaySettings.of(saved.range.details) for saved in self.saved.ranges]

    def stored_events(self, file: str, at: int) -> Generator[LogEvent]:
        """Yield the file's opening events, and its events from offset `at`.

        Each piece repeats the opening events, and two pieces may overlap. No event is yielded twice.
        """
        ranges = self._ranges[file]
        needed = [saved for saved in ranges if saved.range.end > at] or ranges[-1:]
        for saved in needed:
            if saved is not needed[0] and saved.range.end <= at:
                continue
            with closing(_events_of(saved)) as events:
                for event in events:
                    if event.end > at:
                        if event.end - len(event.data) != at:
                            raise incomplete_logs_error(f"no saved event of {file} begins at position {at}")
                        at = event.end
                        yield event
                    elif saved is needed[0] and event.kind == FORMAT:
                        yield event._replace(end=at)


def _events_of(saved: SavedRange) -> Generator[LogEvent]:
    file, start, end = saved.range.file, saved.range.start, saved.range.end
    with saved.open() as stream:
        yield from parse_events(stream, file, max(start, len(MAGIC)), end)


class ContinuedLogs(BinaryLogs):
    """The logs of a live server that continues a saved chain. The files that it has purged are read there."""

    def __init__(self, live: BinaryLogs, saved: SavedLogs) -> None:
        self._saved = saved
        self._purged = {file: size for file, size in saved.sizes.items() if not live.sizes.get(file)}
        present = {file: size for file, size in live.sizes.items() if file not in self._purged}
        sizes = dict(sorted({**self._purged, **present}.items(), key=lambda item: file_number(item[0])))
        super().__init__(live.context, live.server, live.now, sizes, live.ahead)
        self.read_ahead = live.read_ahead  # It must not ask the server for purged files.

    def created_at(self, file: str) -> int:
        """Return the Unix time at which the server created this file."""
        return self._saved.created_at(file) if file in self._purged else super().created_at(file)

    def begins_at(self, file: str) -> int:
        """Return the Unix time from which the events of this file can be read."""
        return self._saved.begins_at(file) if file in self._purged else super().begins_at(file)

    def first_offset(self, file: str) -> int:
        """Return the offset of the first event that can be read of this file."""
        return self._saved.first_offset(file) if file in self._purged else super().first_offset(file)

    def known_settings(self) -> list[ReplaySettings]:
        """Return the settings of the saved pieces, and those that the server has now."""
        return [*self._saved.known_settings(), self.replay_settings()]

    def has_position(self, file: str, offset: int, gtids: str) -> bool:
        """Return whether a dump's position lies in the server's file, or in what was saved of it."""
        if file in self._purged:
            return self.first_offset(file) <= offset <= self.sizes[file]
        return super().has_position(file, offset, gtids)

    def stored_events(self, file: str, at: int) -> Generator[LogEvent]:
        """Yield a file's events from offset `at`, from the server if it still has the file."""
        return (
            self._saved.stored_events(file, at) if file in self._purged else super().stored_events(file, at)
        )


def describe_logs(logs: LogReader) -> str:
    """Return what a message calls these logs."""
    return "the saved binary logs" if isinstance(logs, SavedLogs) else "the binary logs"
