"""The WAL on a member's volume, and what retains it."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward_cnpg.evidence.lsn import Lsn


@dataclass(frozen=True, slots=True)
class WalSlot:
    """A replication slot as stored in the data directory. `restart` is None if it retains no WAL."""

    name: str
    logical: bool
    restart: Lsn | None


@dataclass(frozen=True, slots=True)
class WalFacts:
    """The WAL segments on a member's volume, and what retains them.

    `unarchived` are the segments that archive_command has not saved yet. `special` are files that change how
    the server starts (``backup_label``, ``standby.signal``, ``recovery.signal``). `keep` is wal_keep_size in
    MB, None if the server does not run.
    """

    segments: tuple[str, ...]
    unarchived: frozenset[str]
    slots: tuple[WalSlot, ...]
    special: tuple[str, ...] = ()
    keep: int | None = None


@dataclass(frozen=True, slots=True)
class Archiver:
    """pg_stat_archiver, and the `waiting` files of archive_status.

    `failing` is set if the last attempt failed. `stalled` are the seconds for which files have waited
    without any of them being archived.
    """

    waiting: int
    failing: bool
    stalled: float
