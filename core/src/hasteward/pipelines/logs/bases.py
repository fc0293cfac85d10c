"""Find the backup from which a chain of logs starts or goes on."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from hasteward.domain.backups.history import has_ended
from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.log_chains import LogChain
from hasteward.domain.snapshots.log_pieces import ChainBase
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.logs.exclusions import exclusion_error, unallowed
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.ports.context import EngineContext
from hasteward.ports.logs import LogSource
from hasteward.ports.repository import Repository

#: how many backups a run examines; each costs a read of the repository
_MAX_EXAMINED = 3


class FoundBase(NamedTuple):
    """A backup, and the log that continues it."""

    base: ChainBase
    source: LogSource


@dataclass(slots=True)
class BaseSearch:
    """Looks for a base among `backups`, the intact backups of a server, newest first.

    `source_of` returns the log of a member, or of the member that has taken its place. `allowed` is what the
    logs may contain although a backup leaves it out. `follows_chain` means that logs were saved under the
    cluster's name before. After `find`, `reason` says why the newest backup that was examined cannot serve.
    """

    context: EngineContext
    repository: Repository
    backups: Sequence[SnapshotEntry]
    source_of: Callable[[str], LogSource]
    allowed: Collection[str]
    follows_chain: bool
    reason: str = ""

    def find(self, source: LogSource, chain: LogChain | None, *, is_broken: bool) -> FoundBase | None:
        """Return the newest backup that can serve, and that the server's `chain` does not name yet.

        Raise Refused if the backups have come to leave out what the logs would contain.
        """
        candidates = _after_base(self.backups, chain) if chain else self.backups
        fit = [entry for entry in candidates if not self._unallowed(entry, source)]
        if candidates and not fit and (chain is None or is_broken or _has_left_series(self.backups, chain)):
            raise exclusion_error(self._unallowed(candidates[0], source))
        if chain and not is_broken:
            unseen = _newer_than(self.backups, chain.last.seen)
            fit = [entry for entry in fit if entry in unseen]
        for entry in fit[:_MAX_EXAMINED]:
            try:
                return self._examine(entry)
            except Refused as refusal:
                self.reason = self.reason or f"backup {entry.snapshot.short_id} {refusal.message}"
        return None

    def _unallowed(self, entry: SnapshotEntry, source: LogSource) -> list[str]:
        return unallowed(Selection.of(entry.snapshot.selection), self.allowed, source.databases)

    def _examine(self, entry: SnapshotEntry) -> FoundBase:
        """Return the backup as a base. Raise Refused, with the rest of a sentence, if it cannot be one."""
        snapshot = entry.snapshot
        if snapshot.incomplete:
            raise Refused("may be incomplete", hint="make a backup", code="logs.no_base")
        if snapshot.empty and entry.predecessor and self.follows_chain:
            # Its chain would take the place of the one that has the data.
            raise Refused("is of a server without data", hint="restore the server", code="logs.no_base")
        backup = StoredSections(
            self.context, self.repository, snapshot, partial(manifest_of, self.repository, entry)
        )
        source = self.source_of(backup.manifest.member)
        return FoundBase(ChainBase(snapshot.tags.run, snapshot.time, source.position_of(backup)), source)


def _after_base(backups: Sequence[SnapshotEntry], chain: LogChain) -> list[SnapshotEntry]:
    """Return the backups that were made after the chain's last base.

    An earlier one may seem to fit a log that was cut or replaced. The order of the listing decides, which
    corrects wrong clocks; the time decides only if the base is not among the `backups`.
    """
    base = chain.last.base
    if any(entry.snapshot.tags.run == base.run for entry in backups):
        return _newer_than(backups, base.run)
    return [entry for entry in backups if entry.snapshot.time >= base.time]


def _newer_than(backups: Sequence[SnapshotEntry], run: str) -> list[SnapshotEntry]:
    """Return the backups that are newer than the one of `run`; all, if that is not among them."""
    runs = [entry.snapshot.tags.run for entry in backups]
    return list(backups[: runs.index(run)] if run in runs else backups)


def _has_left_series(backups: Sequence[SnapshotEntry], chain: LogChain) -> bool:
    """Return whether the jobs no longer make backups with the selection of the chain's base."""
    selections = {
        entry.snapshot.tags.selection for entry in backups if entry.snapshot.tags.run == chain.last.base.run
    }
    series = [entry for entry in backups if entry.snapshot.tags.selection in selections]
    return bool(series) and has_ended(series, backups)
