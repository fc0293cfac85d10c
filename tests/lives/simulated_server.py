"""A server that imitates only what hasteward can see of it: identifiers, GTIDs, log files and restarts."""

from __future__ import annotations

import copy
import itertools
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime
from enum import Enum, auto
from typing import NamedTuple

from hasteward import BranchPosition, Identity, Known, Selection
from hasteward.domain.snapshots.log_pieces import LogPosition
from hasteward_sql.mysql.facts.branch import mariadb_branch, mysql_branch
from hasteward_testing.clock import VirtualClock

from .moves import Variant
from .sites import DATABASES, WIKI, Commit

#: about how many transactions a real server logs for them
_CREATE_TRANSACTIONS = 5
_RESTORE_TRANSACTIONS = 40
_UNDO_TRANSACTIONS = 20

_serials = itertools.count(1)


class Notes(Enum):
    """The state of the table `shop.notes`."""

    PRESENT = auto()
    UNREADABLE = auto()
    EMPTY = auto()
    #: the server has no databases
    ABSENT = auto()


@dataclass(frozen=True)
class Tables:
    commits: frozenset[Commit] = frozenset()
    notes: Notes = Notes.ABSENT

    @property
    def databases(self) -> tuple[str, ...]:
        written = {commit.database for commit in self.commits}
        has_first = self.notes is not Notes.ABSENT
        return tuple(name for name in DATABASES if name in written or (has_first and name != WIKI))

    def only(self, selection: Selection) -> Tables:
        commits = frozenset(commit for commit in self.commits if selection.holds(commit.database))
        return Tables(commits, self.notes if selection.holds("shop") else Notes.EMPTY)


@dataclass(frozen=True)
class Event:
    """An event of a log: a commit, the replacement of all tables, or neither. Its size is 1."""

    commit: Commit | None = None
    tables: Tables | None = None
    origin: str = ""
    number: int = 0
    closes_file: bool = False
    is_undo: bool = False
    serial: int = field(default_factory=lambda: next(_serials))


class Record(NamedTuple):
    """An event in PostgreSQL's WAL."""

    event: Event
    time: datetime


def replayed(tables: Tables, events: Iterable[Event]) -> Tables:
    for event in events:
        if event.commit:
            tables = replace(tables, commits=tables.commits | {event.commit})
        tables = event.tables or tables
    return tables


@dataclass(frozen=True)
class LogFile:
    """`opening` are the GTIDs that were logged before. The first event stands for the file's header."""

    number: int
    created: int
    opening: str
    events: tuple[Event, ...]

    @property
    def name(self) -> str:
        return f"bin.{self.number:06}"


@dataclass
class DataDirectory:
    """`origins` is what the restores have recorded, newest first, and `kept` what an undo brings back.

    `logged` has the last GTID of each origin that the logs remember. `in_table` has those that outlast the
    logs: MySQL's ``gtid_executed``, or MariaDB's ``gtid_slave_pos``.
    """

    tables: Tables = field(default_factory=Tables)
    kept: Tables | None = None
    origins: tuple[str, ...] = ()
    files: tuple[LogFile, ...] = ()
    logged: dict[str, int] = field(default_factory=dict)
    in_table: dict[str, int] = field(default_factory=dict)

    def copy(self) -> DataDirectory:
        return replace(self, logged=copy.copy(self.logged), in_table=copy.copy(self.in_table))


class SimulatedServer:
    """Implements `Server`."""

    def __init__(self, variant: Variant, clock: VirtualClock, *, server_id: int) -> None:
        self.variant = variant
        self.server_id = server_id
        self.directory = DataDirectory()
        self._clock = clock
        self._uuid = f"{next(_serials):08x}-0000-0000-0000-000000000000"
        self._origin = self._uuid if variant.is_mysql else f"0-{server_id}"
        self._saved_files = DataDirectory()
        self._replicated_until = LogPosition("", 0)
        #: MariaDB counts the transactions of all servers together
        self._sequence = 0
        self.boot = ""
        self._start()

    @property
    def identifiers(self) -> dict[str, str]:
        kind = "server-uuid" if self.variant.is_mysql else "aria-uuid"
        return {kind: self._uuid} if self.variant.has_identifier else {}

    @property
    def end_of_log(self) -> LogPosition:
        file = self.directory.files[-1]
        return LogPosition(file.name, len(file.events))

    def identity(self) -> Identity:
        has_data = Known(bool(self.directory.tables.commits), "the tables")
        return Identity(self.identifiers, has_data, self.branch(), self.boot, self.directory.origins)

    def branch(self) -> BranchPosition | None:
        if self.variant.is_mysql:
            return mysql_branch(self._text_of(self.gtids()), self._origin if self.variant.has_gtids else "")
        logged, replicated = self.directory.logged, self.directory.in_table
        last_logged = dict(list(logged.items())[-1:])
        # gtid_current_pos takes the last logged GTID only if it is the server's own, and the higher one.
        is_own_ahead = last_logged.get(self._origin, 0) > max(replicated.values(), default=0)
        return mariadb_branch(
            current=self._text_of(last_logged if is_own_ahead else replicated),
            logged=self._text_of(logged),
            replicated=self._text_of(replicated),
            logs_replicated=True,
            writer=self._origin,
        )

    def gtids(self) -> dict[str, int]:
        numbers = dict(self.directory.in_table)
        for origin, number in self.directory.logged.items():
            numbers[origin] = max(number, numbers.get(origin, 0))
        return numbers

    def events_from(self, position: LogPosition) -> list[Event]:
        later_files = [file for file in self.directory.files if file.name >= position.file]
        return [event for file in later_files for event in file.events][position.offset :]

    def create_tables(self) -> None:
        self._commit(Event(tables=Tables(notes=Notes.EMPTY)), transactions=_CREATE_TRANSACTIONS)

    def write_notes(self) -> None:
        self._commit(Event(tables=Tables(notes=Notes.PRESENT)))

    def write(self, commit: Commit) -> None:
        self._commit(Event(commit=commit))

    def load(self, tables: Tables, origin: str) -> None:
        """Do what a restore does in the server."""
        self.directory.kept = self.directory.tables
        self.directory.origins = (origin, *self.directory.origins)
        self._commit(Event(tables=tables), transactions=_RESTORE_TRANSACTIONS)

    def undo(self) -> None:
        self.directory.origins = ()
        self._commit(Event(tables=self.directory.kept, is_undo=True), transactions=_UNDO_TRANSACTIONS)

    def damage_notes(self) -> None:
        self.directory.tables = replace(self.directory.tables, notes=Notes.UNREADABLE)

    def restart(self) -> None:
        self._close_file()
        self._start()

    def crash(self) -> None:
        self._start()

    def reset_log(self) -> None:
        self.directory.files = ()
        self.directory.logged = {}
        self._sequence = 0
        if self.variant.is_mysql:
            self.directory.in_table = {}
        self._open_file()

    def purge_log(self) -> None:
        self._close_file()
        self._open_file()
        self.directory.files = self.directory.files[-1:]

    def save_files(self) -> None:
        self._close_file()
        self._saved_files = self.directory.copy()
        self._start()

    def put_files_back(self, *, with_logs: bool) -> None:
        self.directory = self._saved_files.copy()
        if not with_logs:
            if self.variant.is_mysql:
                self.directory.in_table = self.gtids()
            self.directory.files = ()
            self.directory.logged = {}
        self._start()

    def load_from(self, primary: SimulatedServer) -> None:
        theirs = primary.directory
        self.directory = DataDirectory(theirs.tables, origins=theirs.origins)
        if self.variant.is_mysql:
            self.directory.in_table = primary.gtids()
        else:
            self.directory.logged = dict(theirs.logged)
            self.directory.in_table = dict(list(theirs.logged.items())[-1:])
            self._sequence = max(theirs.logged.values(), default=0)
        self._open_file()

    def step_down_for(self, promoted: SimulatedServer) -> None:
        self._replicated_until = promoted.end_of_log

    def catch_up_with(self, primary: SimulatedServer) -> None:
        for event in primary.events_from(self._replicated_until):
            if event.commit or event.tables:
                self._apply(replace(event, serial=next(_serials)))
                if not self.variant.is_mysql:
                    self.directory.in_table = {event.origin: event.number}
        self.directory.origins = primary.directory.origins

    def _commit(self, event: Event, transactions: int = 1) -> None:
        last = self.gtids().get(self._origin, 0) if self.variant.is_mysql else self._sequence
        self._apply(replace(event, origin=self._origin, number=last + transactions))

    def _apply(self, event: Event) -> None:
        self._clock.sleep(1)
        directory = self.directory
        directory.tables = replayed(directory.tables, [event])
        self._append(event)
        if self.variant.has_gtids:
            # The origin of the last transaction comes last.
            directory.logged.pop(event.origin, None)
            directory.logged[event.origin] = event.number
            self._sequence = max(self._sequence, event.number)

    def _append(self, event: Event) -> None:
        *earlier, last = self.directory.files
        self.directory.files = (*earlier, replace(last, events=(*last.events, event)))

    def _close_file(self) -> None:
        self._append(Event(closes_file=True))

    def _open_file(self) -> None:
        self._clock.sleep(2)
        files = self.directory.files
        number = files[-1].number + 1 if files else 1
        created = int(self._clock.now().timestamp())
        file = LogFile(number, created, self._text_of(self.directory.logged), (Event(),))
        self.directory.files = (*files, file)

    def _start(self) -> None:
        self.boot = f"boot{next(_serials)}"
        self._sequence = max(self.gtids().values(), default=0)
        self._open_file()

    def _text_of(self, gtids: dict[str, int]) -> str:
        separator = ":1-" if self.variant.is_mysql else "-"
        return ",".join(f"{origin}{separator}{number}" for origin, number in gtids.items())
