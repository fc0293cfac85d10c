"""Find the backup from which a chain of logs starts or goes on."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice, takewhile
from typing import NamedTuple

from hasteward.domain.backups.history import has_ended
from hasteward.domain.errors import Refused
from hasteward.domain.recovery.current_series import is_extra
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.log_chains import LogChain, made_at
from hasteward.domain.snapshots.log_pieces import ChainBase
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.ports.context import EngineContext
from hasteward.ports.logs import LogSource
from hasteward.ports.repository import Repository
from hasteward_pitr.domain.break_verdict import BreakVerdict
from hasteward_pitr.logs.exclusions import exclusion_error, unallowed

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
    logs may contain although a backup leaves it out. `spoiled` are those of the server's `BreakRecord`s.
    `follows_chain` means that logs were saved under the cluster's name before.

    After a search, `reason` says why the newest backup that was examined cannot serve.
    """

    context: EngineContext
    repository: Repository
    backups: Sequence[SnapshotEntry]
    source_of: Callable[[str], LogSource]
    allowed: Collection[str]
    spoiled: Collection[str]
    follows_chain: bool
    reason: str = ""

    def first_base(self, source: LogSource, *, inherits_series: bool = False) -> FoundBase | None:
        """Return the newest backup from which a server without a chain can start one.

        Raise Refused if all backups leave out what the logs would contain, unless the server
        `inherits_series`: it continues another's chain, so a backup with that chain's selection may follow.
        """
        if not inherits_series:
            self._require_fit(self.backups, source)
        return self._newest_base(self.backups, source)

    def next_base(self, source: LogSource, chain: LogChain, verdict: BreakVerdict | None) -> FoundBase | None:
        """Return the newest backup that can serve, and that the server's `chain` does not name yet.

        `verdict` is None unless the chain is broken. Raise Refused if the backups have come to leave out what
        the logs would contain.
        """
        candidates = _after_base(self.backups, chain)
        if has_left_series(self.backups, chain):
            self._require_fit(candidates, source)
        last_run = made_at(chain.last_snapshot)
        if verdict is None:
            unseen = _newer_than(self.backups, {chain.last.seen})
            candidates = [entry for entry in candidates if entry in unseen and not self._is_extra(entry)]
            candidates.sort(key=lambda entry: bool(Selection.of(entry.snapshot.selection).databases))
        elif not verdict.has_data and chain.last_snapshot.time <= self.context.clock.now():
            # An earlier backup may fit what is left of the log. Its chain would hide the lost transactions.
            candidates = [entry for entry in candidates if made_at(entry.snapshot) > last_run]
        return self._newest_base(candidates, source)

    def _require_fit(self, candidates: Sequence[SnapshotEntry], source: LogSource) -> None:
        if candidates and all(self._unallowed(entry, source) for entry in candidates):
            raise exclusion_error(self._unallowed(candidates[0], source))

    def _newest_base(self, candidates: Sequence[SnapshotEntry], source: LogSource) -> FoundBase | None:
        unspoiled = _newer_than(self.backups, self.spoiled)
        ordered = sorted(candidates, key=self._is_extra)
        fit = (entry for entry in ordered if entry in unspoiled and not self._unallowed(entry, source))
        for entry in islice(fit, _MAX_EXAMINED):
            flaw = self._flaw(entry)
            if not flaw:
                try:
                    return self._locate(entry)
                except Refused as refusal:
                    flaw = refusal.message
            self.reason = self.reason or f"backup {entry.snapshot.short_id} {flaw}"
        return None

    def _is_extra(self, entry: SnapshotEntry) -> bool:
        """Return whether a backup is a base only as a last resort, because it selects no new database."""
        return is_extra(entry, self.backups)

    def _unallowed(self, entry: SnapshotEntry, source: LogSource) -> list[str]:
        return unallowed(Selection.of(entry.snapshot.selection), self.allowed, source.databases)

    def _flaw(self, entry: SnapshotEntry) -> str:
        """Return why the backup's data cannot be a base, as the rest of a sentence; "" if it can."""
        if entry.snapshot.incomplete:
            return "may be incomplete"
        if entry.snapshot.empty and entry.predecessor and self.follows_chain:
            # Its chain would take the place of the one that has the data.
            return "is of a server without data"
        return ""

    def _locate(self, entry: SnapshotEntry) -> FoundBase:
        """Find the backup in the log. Raise Refused, with the rest of a sentence, if it is not there."""
        snapshot = entry.snapshot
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
        return _newer_than(backups, {base.run})
    return [entry for entry in backups if entry.snapshot.time >= base.time]


def _newer_than(backups: Sequence[SnapshotEntry], runs: Collection[str]) -> list[SnapshotEntry]:
    """Return the backups that are newer than those of the `runs`; all, if none of these is among them."""
    return list(takewhile(lambda entry: entry.snapshot.tags.run not in runs, backups))


def has_left_series(backups: Sequence[SnapshotEntry], chain: LogChain) -> bool:
    """Return whether the jobs no longer make backups with the selection of the chain's base."""
    selections = {
        entry.snapshot.tags.selection for entry in backups if entry.snapshot.tags.run == chain.last.base.run
    }
    series = [entry for entry in backups if entry.snapshot.tags.selection in selections]
    return bool(series) and has_ended(series, backups)
