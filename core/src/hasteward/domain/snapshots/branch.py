"""The branch of a cluster's history that a server is on.

After a failover, the old and the new primary have the same name and often the same identifiers. Only their
positions in the history show that one of them lacks the other's commits.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from urllib.parse import parse_qsl, urlencode

_POSITION = "at:"
_PAST = "left:"


@dataclass(frozen=True, slots=True)
class BranchPosition:
    """Where a server stands in a history that can fork.

    A history consists of lines, each written by one primary and numbered upwards: timelines, or the origins
    of transaction ids. Messages show their names. Lines are compared only within the same `history`.

    `position` has the last number on each line that the server is on. `past` has the number at which it left
    each earlier line, or an upper bound if that is not known. A server that does not remember all its earlier
    lines gives `forgotten_until`: any commit up to that number may be part of its past.
    """

    history: str
    position: Mapping[str, int]
    past: Mapping[str, int] = field(default_factory=dict)
    forgotten_until: int = 0

    @property
    def name(self) -> str:
        """The lines that the server is on, for a message: ``timeline 2``."""
        return ", ".join(sorted(self.position))

    def contains(self, other: BranchPosition) -> bool:
        """Return whether a server on this branch has, or may have, every commit of `other`."""
        reached = {**self.past, **self.position}
        return self.history == other.history and all(
            reached.get(line, self.forgotten_until) >= number for line, number in other.position.items()
        )

    @property
    def tag(self) -> str:
        """The value of a snapshot's tag ``branch``."""
        pairs: list[tuple[str, object]] = [("history", self.history)]
        pairs += [(_POSITION + line, number) for line, number in self.position.items()]
        pairs += [(_PAST + line, number) for line, number in self.past.items()]
        if self.forgotten_until:
            pairs.append(("forgotten", self.forgotten_until))
        return urlencode(pairs, safe=":")

    @classmethod
    def of(cls, tag: str) -> BranchPosition | None:
        """Decode the value of a tag ``branch``. Return None if it is empty or invalid."""
        values = dict(parse_qsl(tag))
        try:
            position = _numbers_by_line(values, _POSITION)
            past = _numbers_by_line(values, _PAST)
            branch = cls(values["history"], position, past, int(values.get("forgotten", 0)))
        except (KeyError, ValueError):
            return None
        return branch if position else None


def _numbers_by_line(values: Mapping[str, str], prefix: str) -> dict[str, int]:
    return {key.removeprefix(prefix): int(value) for key, value in values.items() if key.startswith(prefix)}


class BranchMatch(Enum):
    """How a later reading of a branch relates to an earlier reading."""

    #: the later reading continues the earlier reading
    SAME = auto()
    #: they have a common past, but the later reading lacks commits of the earlier reading
    OTHER = auto()
    #: no common past is known
    UNRELATED = auto()


def match_branch(earlier: BranchPosition, later: BranchPosition) -> BranchMatch:
    """Return whether `later` continues `earlier`.

    Being behind on the same lines is no fork: a replica lags, and a log that is reset counts from the start.
    """
    is_behind = earlier.position.keys() == later.position.keys() and earlier.contains(later)
    if is_behind or later.contains(earlier):
        return BranchMatch.SAME
    common_lines = {*earlier.position, *earlier.past} & {*later.position, *later.past}
    if earlier.history == later.history and common_lines:
        return BranchMatch.OTHER
    return BranchMatch.UNRELATED
