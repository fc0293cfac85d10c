"""How two states of a cluster's data are related: one continues the other, they fork, or it is unknown.

Backups, saved logs and live servers are all compared by `relate`. Only four things are evidence that a later
state has the commits of an earlier one: a position that contains them, an intact seam, a server that has not
restarted, and a recorded restore. File names, ages, addresses and equal server ids are not.

Narrower questions about two positions are answered here too. Callers do not compare positions themselves.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import Enum, auto

from hasteward.domain.reading import Known
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.identity import Identity, IdentityMatch, match_identity, may_be_same
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.domain.snapshots.tags import Snapshot, tag_text

#: the time of a live server's state, which follows everything that was saved, whatever the clocks say
NOW = datetime.max.replace(tzinfo=UTC)
_NO_ORIGIN = DataOrigin()


class Relation(Enum):
    """How a later state relates to an earlier state."""

    #: there is evidence that it has the earlier commits
    CONTINUES = auto()
    #: there is no evidence, but no sign of a break either
    FOLLOWS = auto()
    #: they share a history, and have gone different ways
    FORK = auto()
    #: there is a sign of a break, and no evidence either way
    UNKNOWN = auto()
    #: it is of another server that was saved at the same time, and nothing links the two
    NAMESAKE = auto()

    @property
    def is_unbroken(self) -> bool:
        """Whether the later state counts as having the earlier commits."""
        return self in {Relation.CONTINUES, Relation.FOLLOWS}


@dataclass(frozen=True, slots=True)
class DataState:
    """A server's data at one `time`: in a backup, at the end of saved logs, or live.

    `name` identifies a saved state, also in a copy. For `identifiers`, `position` and `boot` see `Identity`.
    `has` names the states whose commits it is known to have, by a recorded restore or an intact seam. For
    `refilled` see `DataOrigin`.

    `first_saved` is when its server was first saved, or None if this state is the first. `is_broken` means
    that the saved logs broke after this state, so that a later state needs evidence.
    """

    name: str
    time: datetime
    identifiers: Mapping[str, str] = field(default_factory=dict, hash=False)
    position: BranchPosition | None = field(default=None, hash=False)
    boot: str = ""
    has: frozenset[str] = frozenset()
    refilled: datetime | None = None
    first_saved: datetime | None = None
    is_broken: bool = False

    @classmethod
    def of_backup(cls, backup: Snapshot, first_saved: datetime | None = None) -> DataState:
        """Return the state that a backup holds. An empty server has no position."""
        tags = backup.tags
        origin = DataOrigin.of([tags.restored]) if tags.restored else _NO_ORIGIN
        return cls(
            name=tags.run,
            time=backup.made or backup.time,
            identifiers=backup.identifiers,
            position=None if backup.empty else BranchPosition.of(tags.branch),
            boot=tag_text(tags.boot),
            has=origin.states,
            refilled=origin.refilled,
            first_saved=first_saved,
        )

    @classmethod
    def of_server(cls, live: Identity, first_saved: datetime | None = None) -> DataState:
        """Return the state of a live server. An empty server has no position."""
        origin = DataOrigin.of(live.origins)
        return cls(
            name="",
            time=NOW,
            identifiers=live.identifiers,
            position=None if live.empty else live.branch,
            boot=live.boot,
            has=origin.states,
            refilled=origin.refilled,
            first_saved=first_saved,
        )


def relate(earlier: DataState, later: DataState) -> Relation:
    """Return how the `later` state relates to the `earlier` state."""
    if _has_evidence(earlier, later):
        return Relation.CONTINUES
    if _has_forked(earlier, later):
        return Relation.FORK
    is_namesake = _is_other_server(earlier, later) and _was_saved_before(later, earlier)
    if is_namesake and not _share_commits(earlier, later):
        return Relation.NAMESAKE
    if earlier.is_broken or shows_break(earlier, later):
        return Relation.UNKNOWN
    return Relation.FOLLOWS


def shows_break(earlier: DataState, later: DataState) -> bool:
    """Return whether the positions of two states disagree. States without positions never show a break."""
    if not (earlier.position and are_comparable(earlier, later)):
        return False
    if _was_refilled(earlier, later):
        return True
    return bool(earlier.position.position) and not _share_commits(earlier, later)


def starts_history(earlier: DataState, later: DataState) -> bool:
    """Return whether numbers are issued anew after `earlier`, so that no later state can fork from it.

    That is so where a server has gone back on the line that it writes itself, or was refilled by a restore.
    """
    if not shows_break(earlier, later):
        return False
    has_gone_back = _have_same_writer(earlier, later) and not _is_other_server(earlier, later)
    return has_gone_back or _was_refilled(earlier, later)


def is_ahead(state: DataState, other: DataState) -> bool:
    """Return whether `other` is of a server that lags behind `state`, and so lacks some of its commits."""
    if not (state.position and other.position and _share_commits(state, other)):
        return False
    return not other.position.contains(state.position)


def may_lack_commits(state: DataState, *, of: DataState) -> bool:
    """Return whether there is any sign that `state` lacks commits `of` an earlier state.

    This is stricter than `relate`: lower numbers count even if the server has not restarted, because the
    snapshot of a virtual machine takes a server back without a restart.
    """
    before, after = of.position, state.position
    is_behind = bool(before and after and after.is_behind(before) and not after.contains(before))
    return is_behind or is_ahead(of, state) or not relate(of, state).is_unbroken


def are_comparable(first: DataState, second: DataState) -> bool:
    """Return whether both states have a position, and in the same history."""
    return bool(first.position and second.position and first.position.history == second.position.history)


def may_contain(state: DataState, other: DataState) -> bool:
    """Return whether the position of `state` has, or may have, every number of `other`. It is no proof."""
    return bool(state.position and other.position and state.position.contains(other.position))


def has_reached(state: DataState, other: DataState) -> bool:
    """Return whether the server of `state` remembers every number of `other`. It is no proof either."""
    return bool(state.position and other.position and state.position.has_reached(other.position))


def could_look_forked(earlier: BranchPosition, later: BranchPosition) -> bool:
    """Return whether two positions share a line but not their writer, as those of two branches do."""
    later_lines = {*later.position, *later.past, *(later.writes or ())}
    return not earlier.writes_like(later) and not later_lines.isdisjoint({*earlier.position, *earlier.past})


def has_changed(earlier: Identity, later: Identity) -> bool:
    """Return whether two readings of a cluster contradict each other. The unknown contradicts nothing."""
    if not may_be_same(later.identifiers, earlier.identifiers):
        return True
    if earlier.empty and isinstance(later.data, Known) and not later.empty:
        return True
    if earlier.branch and later.branch:
        return later.branch.has_left(earlier.branch)
    return False


def is_same_server(first: Mapping[str, str], second: Mapping[str, str]) -> bool:
    """Return whether two servers under one name have the same identifiers, or both have none."""
    return first == second or match_identity(first, second) is IdentityMatch.SAME


def _has_evidence(earlier: DataState, later: DataState) -> bool:
    is_still_running = bool(earlier.boot) and earlier.boot == later.boot
    return is_still_running or earlier.name in later.has or _has_received(earlier, later)


def _has_received(earlier: DataState, later: DataState) -> bool:
    """Return whether the position of `later` proves that it has the commits of `earlier`.

    A server's own numbers prove nothing, because it issues them again after a reset or a rollback, and so
    does a replacement with the same server id. They count only beside a sign that the two servers replicate.
    """
    before, after = earlier.position, later.position
    if not (before and after and before.position) or after.writes is None or not after.has_reached(before):
        return False
    if earlier.is_broken and any(after.reached_on(line) < number for line, number in before.own_past.items()):
        return False
    if set(after.writes).isdisjoint(before.position):
        return True
    if before.writes is None or _have_same_writer(earlier, later):
        return False
    has_replicated_from_it = not set(before.writes).isdisjoint(before.position)
    return has_replicated_from_it or _was_saved_before(later, earlier)


def _has_forked(earlier: DataState, later: DataState) -> bool:
    """Return whether two servers have a common past, and the later one lacks commits of the earlier one."""
    if not (earlier.position and later.position) or not later.position.has_left(earlier.position):
        return False
    if _have_same_writer(earlier, later) or _was_refilled(earlier, later):
        return False
    # A promoted replica whose log was reset still reports the position of its former primary. Its own
    # replicas never had that.
    own_past = earlier.position.own_past
    return not any(later.position.reached_on(line) >= number > 0 for line, number in own_past.items())


def _share_commits(earlier: DataState, later: DataState) -> bool:
    """Return whether the positions agree: `later` is ahead, or is another server that is merely behind."""
    before, after = earlier.position, later.position
    if not (before and after and before.position):
        return False
    if _have_same_writer(earlier, later):
        is_other_promotion = before.promoted and after.promoted and before.promoted != after.promoted
        return after.contains(before) and not (is_other_promotion or _is_other_server(earlier, later))
    return after.contains(before) or (after.is_behind(before) and not _is_behind_on_own_line(before, after))


def _have_same_writer(earlier: DataState, later: DataState) -> bool:
    """Return whether both servers write the same line. Two members of one cluster never do."""
    before, after = earlier.position, later.position
    if not (before and after and after.writes) or after.reuses_line_of(before):
        return False
    if before.writes is not None:
        return not set(before.writes).isdisjoint(after.writes)
    return _is_behind_on_own_line(before, after)  # `earlier` is of a standby, or of an earlier release.


def _is_behind_on_own_line(before: BranchPosition, after: BranchPosition) -> bool:
    """Return whether a server has gone back. It cannot lag, because nobody is ahead of a line's writer."""
    return any(before.position.get(line, 0) > after.reached_on(line) for line in after.writes or ())


def _is_other_server(earlier: DataState, later: DataState) -> bool:
    return match_identity(earlier.identifiers, later.identifiers) is IdentityMatch.OTHER


def _was_saved_before(later: DataState, earlier: DataState) -> bool:
    return later.first_saved is not None and later.first_saved < earlier.time


def _was_refilled(earlier: DataState, later: DataState) -> bool:
    """Return whether a restore has filled the empty server of `later` since the state `earlier`."""
    return later.refilled is not None and later.refilled != earlier.refilled and earlier.time < later.refilled
