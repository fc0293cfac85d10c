"""What the repository has of a cluster when a run that saves logs begins."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property

from hasteward.domain.recovery.timeline import Timeline
from hasteward.domain.snapshots.gaps import UNREAD_TABLE
from hasteward.domain.snapshots.identity import may_be_same
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, SnapshotType
from hasteward.domain.snapshots.log_chains import LogChain, StoredBreak
from hasteward.domain.snapshots.log_pieces import ChainBase
from hasteward.domain.snapshots.selection import Selection


class NeedsListing(Exception):
    """The repository has listed only the last piece, and the run has met something that needs more."""


@dataclass(frozen=True)
class StoredLogs:
    """The `chains` under a cluster's name and the repository's `listing`, both newest first.

    `wanted` matches the backups under that name. Unless the listing `is_whole`, it had only the last piece.
    Several servers may share the name, so the methods take the identifiers of one. For `has_base_backups` see
    `DumpLayout`.
    """

    chains: Sequence[LogChain]
    listing: Sequence[SnapshotEntry]
    wanted: SnapshotFilter
    is_whole: bool
    has_base_backups: bool = False

    @cached_property
    def timeline(self) -> Timeline:
        """All that was saved under the cluster's name."""
        backups = [entry for entry in self.listing if entry.proven and self.wanted.matches(entry.snapshot)]
        return Timeline(backups, self.chains)

    def require_whole(self) -> None:
        """Raise NeedsListing if only the last piece was listed."""
        if not self.is_whole:
            raise NeedsListing

    def lacks_tables(self, base: ChainBase, databases: Collection[str]) -> bool:
        """Return whether a backup has left out any of the databases, or a table of theirs as unreadable."""
        self.require_whole()
        backups = (entry for entry in self.timeline.backups if entry.snapshot.tags.run == base.run)
        for entry in backups:
            selection = Selection.of(entry.snapshot.selection)
            unread = [gap.subject for gap in entry.gaps if gap.code == UNREAD_TABLE]
            for name in databases:
                if not selection.holds(name) or any(table.startswith(f"{name}.") for table in unread):
                    return True
        return False

    def chains_of(self, identifiers: Mapping[str, str]) -> list[LogChain]:
        """Return the server's chains, newest first."""
        return [chain for chain in self.chains if chain.is_of(identifiers)]

    def backups_of(self, identifiers: Mapping[str, str]) -> list[SnapshotEntry]:
        """Return the server's intact backups of the kind that its logs continue, newest first."""
        if not self.has_base_backups:
            return self.dumps_of(identifiers)
        return self._intact(replace(self.wanted, type=SnapshotType.BASE, path=""), identifiers)

    def dumps_of(self, identifiers: Mapping[str, str]) -> list[SnapshotEntry]:
        """Return the server's intact dumps, newest first."""
        return self._intact(self.wanted, identifiers)

    def dumps_after(self, chain: LogChain, identifiers: Mapping[str, str]) -> list[SnapshotEntry]:
        """Return the server's dumps with data that were begun after the chain's end, newest first."""
        dumps = self.dumps_of(identifiers)
        return [dump for dump in dumps if chain.precedes(dump.snapshot) and not dump.snapshot.empty]

    def _intact(self, wanted: SnapshotFilter, identifiers: Mapping[str, str]) -> list[SnapshotEntry]:
        return [
            entry
            for entry in self.listing
            if entry.proven and not entry.damaged
            if wanted.matches(entry.snapshot) and may_be_same(identifiers, entry.snapshot.identifiers)
        ]

    def breaks_found_on(self, identifiers: Mapping[str, str]) -> list[StoredBreak]:
        """Return the breaks that runs have found on the server, in its own chains or in another's."""
        return [
            found
            for chain in self.chains
            for found in chain.breaks
            if may_be_same(identifiers, found.snapshot.identifiers)
        ]
