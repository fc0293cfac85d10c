"""The branch of a cluster's history that a server is on.

After a failover, the old and the new primary have the same name and often the same identifiers. Only their
positions in the history show that one of them lacks the other's commits.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from urllib.parse import parse_qsl, urlencode

_POSITION = "at:"
_PAST = "left:"
_START = "from:"
_WRITES = "writes"
#: A command decodes the listing several times, and a large repository has some thousand backups.
_CACHED_TAGS = 8192


@dataclass(frozen=True, slots=True)
class BranchPosition:
    """Where a server stands in a history that can fork.

    A history consists of lines, each written by one primary and numbered upwards: timelines, or the origins
    of transaction ids. Messages show their names. Lines are compared only within the same `history`.

    `position` has the last number on each line that the server is on. `past` has the number at which it left
    each earlier line, or an upper bound if that is not known. A server that does not remember all its earlier
    lines gives `forgotten_until`: any commit up to that number may be part of its past.

    `writes` are the lines on which this very server issues the numbers; None if that is not known. A position
    is evidence that a server has another's commits only if they are given.

    Two promotions can give their lines the same name. `starts` says where each line began, if that is known:
    a line with another start is another line. Both can have the same start too, so the writer of a line gives
    the time at which it was `promoted`. A copy of its files may give another, so that proves no fork.
    """

    history: str
    position: Mapping[str, int]
    past: Mapping[str, int] = field(default_factory=dict)
    forgotten_until: int = 0
    writes: tuple[str, ...] | None = None
    starts: Mapping[str, str] = field(default_factory=dict)
    promoted: str = ""

    @property
    def name(self) -> str:
        """The lines that the server is on, for a message: ``timeline 2 from 0/3000148``."""
        starts = {line: f" from {start}" for line, start in self.starts.items()}
        return ", ".join(line + starts.get(line, "") for line in sorted(self.position))

    @property
    def own_past(self) -> dict[str, int]:
        """The numbers that the server has issued itself, on lines that are not in its `position`.

        They need not be older than that: a promoted replica whose log was reset still reports the position
        of its former primary, until its own numbers have passed it.
        """
        return {line: self.past[line] for line in self.writes or () if line in self.past}

    def seen_after(self, earlier: BranchPosition) -> BranchPosition:
        """Return the server's true position, given an `earlier` one from the same unbroken log."""
        issued = {
            line: number for line, number in self.own_past.items() if number > earlier.past.get(line, 0)
        }
        if not issued or self.position != earlier.position:
            return self
        left = {line: number for line, number in self.past.items() if line not in issued}
        return replace(self, position=issued, past={**left, **self.position})

    def reached_on(self, line: str) -> int:
        """Return the last number of a line that the server remembers; 0 if there is none."""
        return self.position.get(line, self.past.get(line, 0))

    def contains(self, other: BranchPosition) -> bool:
        """Return whether a server on this branch has, or may have, every commit of `other`."""
        return self._covers(other, self.forgotten_until)

    def has_reached(self, other: BranchPosition) -> bool:
        """Return whether the numbers of `other` are reached on lines that this server remembers."""
        return self._covers(other, 0)

    def _covers(self, other: BranchPosition, on_other_lines: int) -> bool:
        reached = {**self.past, **self.position}
        is_comparable = self.history == other.history and not self.reuses_line_of(other)
        return is_comparable and all(
            reached.get(line, on_other_lines) >= number for line, number in other.position.items()
        )

    def reuses_line_of(self, other: BranchPosition) -> bool:
        """Return whether the two are known to mean different lines by one name."""
        return any(other.starts.get(line, start) != start for line, start in self.starts.items())

    def has_lines_of(self, other: BranchPosition) -> bool:
        """Return whether the two are on the same lines, as far as that is known."""
        return self.position.keys() == other.position.keys() and not self.reuses_line_of(other)

    def writes_like(self, other: BranchPosition) -> bool:
        """Return whether the two servers write the same lines, as far as that is known."""
        return self.writes == other.writes and not self.reuses_line_of(other)

    def is_behind(self, other: BranchPosition) -> bool:
        """Return whether this position is on the same lines as `other`, and not ahead on any of them."""
        return self.has_lines_of(other) and other.contains(self)

    def has_left(self, other: BranchPosition) -> bool:
        """Return whether the two have a common past, but this position lacks more of `other` than by lag."""
        if self.history != other.history or self.contains(other) or self.is_behind(other):
            return False
        return not {*self.position, *self.past}.isdisjoint({*other.position, *other.past})

    @property
    def tag(self) -> str:
        """The value of a snapshot's tag ``branch``."""
        pairs: list[tuple[str, object]] = [("history", self.history)]
        pairs += [(_POSITION + line, number) for line, number in self.position.items()]
        pairs += [(_PAST + line, number) for line, number in self.past.items()]
        pairs += [(_START + line, start) for line, start in self.starts.items()]
        if self.promoted:
            pairs.append(("promoted", self.promoted))
        if self.forgotten_until:
            pairs.append(("forgotten", self.forgotten_until))
        if self.writes is not None:
            pairs += [(_WRITES, line) for line in self.writes or [""]]
        return urlencode(pairs, safe=":")

    @classmethod
    def of(cls, tag: str) -> BranchPosition | None:
        """Decode the value of a tag ``branch``. Return None if it is empty or invalid."""
        return _decode(tag) if tag else None


@functools.lru_cache(maxsize=_CACHED_TAGS)
def _decode(tag: str) -> BranchPosition | None:
    pairs = parse_qsl(tag, keep_blank_values=True)
    values = dict(pairs)
    writes = tuple(line for key, line in pairs if key == _WRITES and line) if _WRITES in values else None
    try:
        branch = BranchPosition(
            history=values["history"],
            position=_by_line(values, _POSITION, int),
            past=_by_line(values, _PAST, int),
            forgotten_until=int(values.get("forgotten", 0)),
            writes=writes,
            starts=_by_line(values, _START, str),
            promoted=values.get("promoted", ""),
        )
    except KeyError, ValueError:
        return None
    # A server that has issued no number yet has a position too: it shows that a log was reset.
    return branch if branch.position or writes else None


def _by_line[T](values: Mapping[str, str], prefix: str, parse: Callable[[str], T]) -> dict[str, T]:
    return {key.removeprefix(prefix): parse(value) for key, value in values.items() if key.startswith(prefix)}
