"""The place where a life is played: its servers, its repositories, and what hasteward answers there.

An answer has no ids and no wording, so that the answers of a real and a simulated site can be compared.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import NamedTuple, Protocol

from .moves import Variant

FIRST_DATABASES = ("shop", "blog")
#: it exists only while it has a commit
WIKI = "wiki"
DATABASES = (*FIRST_DATABASES, WIKI)
#: the code of the refusal to drop the commits of saved logs
NEWER_LOGS = "snapshot.newer_logs"
#: the table of `shop` that can be damaged; it has one row, which never changes
NOTES = "notes"
#: the exit status of a command that did its work, but not all of it
INCOMPLETE = 5


class Commit(NamedTuple):
    """A commit inserts one row with its number. No number is used twice in a life."""

    number: int
    database: str

    def __repr__(self) -> str:
        return f"{self.database}{self.number}"


@dataclass(frozen=True)
class Restore:
    """A ``hasteward restore``. `snapshot` counts the backups of the life from 1, with the base backups.

    `moment` counts the times that answers have printed for ``--at``.
    """

    at_latest: bool = False
    snapshot: int | None = None
    databases: tuple[str, ...] = ()
    table: str = ""
    force: bool = False
    from_copy: bool = False
    moment: int | None = None

    def __repr__(self) -> str:
        words = ["restore"]
        if self.at_latest:
            words.append("--at latest")
        if self.moment:
            words.append(f"--at #{self.moment}")
        if self.snapshot:
            words.append(f"--snapshot #{self.snapshot}")
        words += [f"--database {database}" for database in self.databases]
        if self.table:
            words.append(f"--table {self.table}")
        if self.force:
            words.append("--force")
        if self.from_copy:
            words.append("--backups-path COPY")
        return f"`{' '.join(words)}`"


@dataclass(frozen=True)
class Offer:
    """A restore that an answer names. It `is_routine` if it is a note and no warning."""

    restore: Restore
    is_routine: bool = False
    time: datetime | None = field(default=None, compare=False, repr=False)
    reason: str = field(default="", compare=False)


@dataclass(frozen=True)
class BackupAnswer:
    is_saved: bool
    reports_fork: bool = False


@dataclass(frozen=True)
class LogsAnswer:
    """`is_saved` is the job's word that the repository now has all commits of the server.

    `has_backed_up` is about a dump.
    """

    is_saved: bool
    reports_break: bool = False
    has_backed_up: bool = False
    offers: tuple[Offer, ...] = ()
    is_refused: bool = False
    has_base_backup: bool = False


@dataclass(frozen=True)
class RestoreAnswer:
    """`commits` and `has_notes` are what the server has afterwards.

    `passed_over` are the lines of that name and the warnings of a fork. `advice` is what errors name.
    `must_choose` means that it is refused because the saved logs have more than the backup.
    """

    commits: frozenset[Commit]
    has_notes: bool
    is_refused: bool = False
    is_incomplete: bool = False
    must_choose: bool = False
    passed_over: tuple[Offer, ...] = ()
    advice: tuple[Offer, ...] = ()
    error: str = field(default="", compare=False)


@dataclass(frozen=True)
class StatusAnswer:
    alerts: tuple[str, ...] = ()
    offers: tuple[Offer, ...] = ()


class Server(Protocol):
    """A database server with a log. It has only the methods for the moves of its variant."""

    def gtids(self) -> Mapping[str, int]:
        """Return the highest number that the server knows of each origin of transactions."""

    def create_tables(self) -> None: ...

    def write_notes(self) -> None: ...

    def write(self, commit: Commit) -> None: ...

    def damage_notes(self) -> None: ...

    def restart(self) -> None: ...

    def crash(self) -> None: ...

    def reset_log(self) -> None: ...

    def purge_log(self) -> None: ...

    def cut_off_replica(self) -> None: ...

    def save_files(self) -> None: ...

    def put_files_back(self, *, with_logs: bool) -> None: ...


class Site(Protocol):
    """Commands go to the `primary`."""

    variant: Variant

    @property
    def primary(self) -> Server: ...

    def now(self) -> datetime: ...

    def wait(self, period: timedelta) -> None: ...

    def fail_over(self, *, is_behind: bool = False) -> None: ...

    def fail_back(self) -> None: ...

    def swap_servers(self) -> None:
        """Take the standby for the primary as it is, and the primary for the standby."""

    def replace_servers(self) -> None:
        """Lose the primary and the standby, and start an empty server with the first one's server id."""

    def exclude_notes(self) -> None: ...

    def back_up(self, databases: tuple[str, ...] = (), job: str = "") -> BackupAnswer: ...

    def save_logs(self) -> LogsAnswer: ...

    def restore(self, restore: Restore) -> RestoreAnswer: ...

    def undo(self) -> None: ...

    def status(self) -> StatusAnswer: ...

    def copy(self) -> None: ...

    def use_copy(self) -> None: ...

    def prune(self) -> None: ...

    def trial(self) -> AbstractContextManager[None]:
        """Forget afterwards what commands write into the repository during the block."""
