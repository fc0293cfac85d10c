"""The hidden truth: which commits each server, backup and piece really holds.

It follows the moves of a life, and uses none of hasteward's rules.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import Enum, auto

from .sites import FIRST_DATABASES, Commit

#: how long `prune` keeps the last backup or chain that has data which later ones lack
KEPT_AFTER_LOSS = timedelta(days=30)
_LONGEST_RUN = timedelta(minutes=5)


@dataclass(frozen=True)
class Data:
    """What a server holds. `discarded` are commits that a person has removed by a restore or an undo."""

    commits: frozenset[Commit] = frozenset()
    discarded: frozenset[Commit] = frozenset()

    def lacks(self, commits: frozenset[Commit]) -> frozenset[Commit]:
        """Return those of `commits` that are missing although nobody has wanted that."""
        return commits - self.commits - self.discarded

    def is_within(self, commits: frozenset[Commit]) -> bool:
        """Return whether `commits` are this state or a later one, and not a state from before a restore."""
        return self.commits <= commits and self.discarded.isdisjoint(commits)

    def only(self, databases: tuple[str, ...]) -> Data:
        """Return the data of these databases; all of it if none is named."""
        return Data(of_databases(self.commits, databases), of_databases(self.discarded, databases))

    def replaced_by(self, commits: frozenset[Commit]) -> Data:
        return Data(commits, (self.discarded | self.commits) - commits)


class Kind(Enum):
    WHOLE_BACKUP = auto()
    PARTIAL_BACKUP = auto()
    LOGS = auto()


@dataclass(eq=False)
class Saved:
    """A state that a backup or a run of the log job has put into the repository.

    It `is_missed` once hasteward has looked at a server that lacks its commits. It `is_excused` if nothing
    could show the lack at that look, or if it may have expired.
    """

    kind: Kind
    time: datetime
    data: Data
    gtids: Mapping[str, int]
    server: int
    #: the GTIDs when it was saved; `gtids` follow a reset
    first_gtids: Mapping[str, int]
    #: whether it is a backup that names every database which its server had
    names_all: bool = False
    is_missed: bool = False
    is_excused: bool = False
    #: whether it is a piece that `prune` was free to remove
    may_be_pruned: bool = False


@dataclass
class Truth:
    """`saved` is what the repository has, oldest first, and `copied` what its copy has."""

    has_identifier: bool
    #: whether its positions are those of one installation, and say nothing about another
    has_timelines: bool = False
    saved: list[Saved] = field(default_factory=list)
    copied: list[Saved] = field(default_factory=list)
    #: the number of the server at which the jobs look
    server: int = 0

    def note_saved(
        self, kind: Kind, time: datetime, data: Data, gtids: Mapping[str, int], databases: tuple[str, ...]
    ) -> None:
        saved = data.only(databases)
        # Without an identifier, nothing shows that earlier backups of these databases are another server's.
        passes_for_all = databases == FIRST_DATABASES and not self.has_identifier
        names_all = passes_for_all or (bool(databases) and saved.commits == data.commits)
        if saved.commits:
            self.saved.append(Saved(kind, time, saved, gtids, self.server, gtids, names_all))

    def note_look(self, data: Data, gtids: Mapping[str, int], by: Kind | None) -> None:
        """Note that a job has looked at a server, and has saved a state of the kind `by`, or a break."""
        if by and not data.commits:
            return  # The backup of an empty server hides nothing yet.
        for saved in self.saved:
            if saved.is_missed:
                # Once a restore has brought the commits back, a later loss is judged anew.
                saved.is_missed = not saved.data.commits <= data.commits
                continue
            if data.lacks(saved.data.commits):
                saved.is_missed = True
                saved.is_excused |= bool(data.commits) and self._hides_loss(saved, gtids, by)
            elif not _has_reached(gtids, saved.gtids):
                # After a reset, these lower GTIDs stand for the same commits.
                saved.gtids = gtids

    def _hides_loss(self, saved: Saved, gtids: Mapping[str, int], by: Kind | None) -> bool:
        """Return whether that look can find no evidence that the server lacks commits of `saved`."""
        if by is Kind.LOGS and saved.kind is Kind.PARTIAL_BACKUP:
            # The log job compares the log with its bases, and a partial backup cannot be one.
            return True
        if any(numbers and _has_reached(gtids, numbers) for numbers in (saved.gtids, saved.first_gtids)):
            # The server has given the same GTIDs to other commits before anything looked.
            return True
        if self.has_timelines and saved.gtids.keys().isdisjoint(gtids):
            # An upgrade gives another system identifier too. Only logs that end there are a sign of a break.
            # Without them, it is another cluster, whose backups neither push out nor stand for these.
            *_, holder = (other for other in self.saved if saved.data.commits <= other.data.commits)
            logs = (other for other in self.saved if other.kind is Kind.LOGS)
            return all(holder.first_gtids.keys().isdisjoint(other.first_gtids) for other in logs)
        if saved.gtids:
            return False
        if saved.kind is not Kind.LOGS or self._was_backed_up_elsewhere(saved):
            # A backup without GTIDs has nothing to compare.
            return True
        # A piece has a seam, but a backup does not look at that. It could only notice another identifier.
        has_other_identifier = self.has_identifier and saved.server != self.server
        return by in {Kind.WHOLE_BACKUP, Kind.PARTIAL_BACKUP} and not has_other_identifier

    def _was_backed_up_elsewhere(self, logs: Saved) -> bool:
        """Return whether a later server's backup has taken over the commits of these logs."""
        later = self.saved[self.saved.index(logs) :]
        backups = (
            saved for saved in later if saved.kind is Kind.WHOLE_BACKUP and saved.server != logs.server
        )
        return any(logs.data.commits <= backup.data.commits for backup in backups)

    def note_promotion(self, gtids: Mapping[str, int]) -> None:
        """A doubt is recorded of one server. Its replica inherits the reissued GTIDs, but not that record."""
        for saved in self.saved:
            if saved.is_missed and saved.gtids and _has_reached(gtids, saved.gtids):
                saved.is_excused = True

    def note_copy(self) -> None:
        self.copied += [saved for saved in self.saved if saved not in self.copied]

    def note_use_of_copy(self) -> None:
        self.saved, self.copied = self.copied, []

    def note_expiry(self, now: datetime) -> None:
        """Forget what may have expired. The newest backup and the newest state never do."""
        lasting = (self.newest(Kind.WHOLE_BACKUP), self.newest(Kind.WHOLE_BACKUP, Kind.LOGS))
        expired = [saved for saved in self.saved if now - saved.time >= KEPT_AFTER_LOSS]
        for saved in expired:
            if saved not in lasting:
                saved.is_excused = True

    def note_prune(self, now: datetime) -> None:
        """Logs that have ended stay only until a backup with their commits is that much newer."""
        self.note_expiry(now)
        backup = self.newest(Kind.WHOLE_BACKUP)
        logs = self.newest(Kind.LOGS)
        if backup and logs and backup.time - logs.time >= KEPT_AFTER_LOSS:
            logs.may_be_pruned |= not backup.data.lacks(logs.data.commits)

    def must_have_logs(self) -> bool:
        logs = self.newest(Kind.LOGS)
        return logs is not None and not logs.may_be_pruned

    def newest(self, *kinds: Kind) -> Saved | None:
        return next((saved for saved in reversed(self.saved) if saved.kind in kinds), None)

    def as_new_as(self, state: Saved) -> list[Data]:
        """Return a state's data, and that of the later backups by name which have all of their server."""
        later = self.saved[self.saved.index(state) + 1 :]
        return [state.data, *(saved.data for saved in later if saved.names_all)]

    def was_saved(self, commits: frozenset[Commit], time: datetime, databases: tuple[str, ...]) -> bool:
        """Return whether a state with just these commits in the `databases` was saved at about this time."""
        states = (*self.saved, *self.copied)
        return any(
            saved.data.only(databases).commits == commits and abs(saved.time - time) < _LONGEST_RUN
            for saved in states
        )

    def owed(self) -> frozenset[Commit]:
        """Return the saved commits that a restore must bring back or lead to."""
        owed: frozenset[Commit] = frozenset()
        for saved in self.saved:
            owed -= saved.data.discarded
            if not saved.is_excused:
                owed |= saved.data.commits
        return owed

    def after_restore(self, before: Data, commits: frozenset[Commit]) -> Data:
        """Return what a server holds after a restore that has given it `commits`."""
        after = before.replaced_by(commits)
        for saved in (*self.saved, *self.copied):
            if saved.data.commits == commits:
                after = replace(after, discarded=after.discarded | saved.data.discarded)
        return after


def _has_reached(gtids: Mapping[str, int], others: Mapping[str, int]) -> bool:
    return all(gtids.get(origin, 0) >= number for origin, number in others.items())


def of_databases(commits: frozenset[Commit], databases: tuple[str, ...]) -> frozenset[Commit]:
    return frozenset(commit for commit in commits if not databases or commit.database in databases)
