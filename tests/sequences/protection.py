"""What the schedule has promised, and the rules for that. They know the world's moves, not our gaps.

Rule 5: if ``get status`` ends with 0, all scheduled data that existed at the last due backup can be restored,
unless it was excluded or accepted. Rule 6: while a gap is open, the status is not 0, and a prune keeps the
last backup without it.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field

from .model import DATABASES, require_none, values, within
from .targets import Row, State

#: the table that has most of the bytes
BULK = Row("shop", "added_bulk")
WIPED = "shrunk"


@dataclass
class Loss:
    """A gap. The backups in a row that have it share one."""

    last_without: str
    accepted: bool = False


@dataclass(frozen=True)
class Saved:
    """A backup. `losses` are by the word that a plan has for them: a database, or `WIPED`."""

    scope: tuple[str, ...]
    held: set[Row]
    losses: dict[str, Loss]


@dataclass
class Protection:
    #: the databases that the job does not exclude
    scope: tuple[str, ...] = DATABASES
    #: what existed at the last due backup, and was not excluded then
    due: set[Row] = field(default_factory=set)
    #: the job's backups, oldest first
    backups: dict[str, Saved] = field(default_factory=dict)
    #: every backup so far has had `BULK`, so that its size is the usual one by any measure
    is_bulk_usual: bool = True

    @property
    def losses(self) -> dict[str, Loss]:
        """Those of the newest backup, as far as they are not excluded."""
        newest = next(reversed(self.backups.values()), None)
        losses = newest.losses if newest else {}
        return {word: loss for word, loss in losses.items() if word in {*self.scope, WIPED}}

    def would_miss(self, database: str) -> bool:
        """Whether the newest backup has the folder's files, or misses them. Only then is a symlink or a bare
        mount point in its place a gap.
        """
        newest = next(reversed(self.backups.values()), None)
        if newest is None or newest.scope != self.scope:
            return False
        return Row(database, "notes") in newest.held or database in newest.losses

    def saved(self, name: str, state: State, hidden: str) -> None:
        """The job has made a backup while it could not read the database `hidden`."""
        last, previous = next(reversed(self.backups.items()), ("", Saved((), set(), {})))
        held, losses = within(state, set(self.scope) - {hidden}), {}
        if hidden in self.scope and Row(hidden) in state:
            losses[hidden] = previous.losses.get(hidden) or Loss(last if Row(hidden) in previous.held else "")
        if BULK not in state and WIPED in previous.losses:
            losses[WIPED] = previous.losses[WIPED]
        elif BULK not in state and self.is_bulk_usual and previous.scope == self.scope:
            losses[WIPED] = Loss(last)
        self.is_bulk_usual &= BULK in held
        self.backups[name] = Saved(self.scope, held, losses)

    def accepted(self, plan: str) -> None:
        for word, loss in self.losses.items():
            loss.accepted |= word in plan

    def pruned(self, left: Collection[str]) -> None:
        for word, loss in self.losses.items():
            is_gone = loss.last_without in self.backups and loss.last_without not in left
            assert loss.accepted or not is_gone, f"rule 6: the last backup without the gap '{word}' has gone"
        self.backups = {name: backup for name, backup in self.backups.items() if name in left}

    def require_protected(self, exported: Callable[[str], set[str]]) -> None:
        """The status is 0. `exported` reads the values in a backup."""
        accepted = {word for word, loss in self.losses.items() if loss.accepted}
        owed = {row for row in within(self.due, set(self.scope) - accepted) if values([row])}
        for name in reversed(self.backups):
            if owed:
                found = exported(name)
                owed = {row for row in owed if row.value not in found}
        require_none(owed, "rule 5: the status is 0, but no backup has")
        assert self.losses.keys() == accepted, f"rule 6: the status is 0 with the gaps {list(self.losses)}"
