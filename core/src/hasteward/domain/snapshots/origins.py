"""Where a server's data has come from, as the restores have recorded it in the server.

The record is in the server, because the repository of a recovery may be a copy or read-only, and the next
command may run on another machine. An engine stores it as text that it does not read.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from urllib.parse import parse_qsl, urlencode

from hasteward.domain.snapshots.identity import from_tag, to_tag


@dataclass(frozen=True, slots=True)
class DataOrigin:
    """What one or several restores have put into a server.

    `states` are the names of the saved states (`DataState.name`) that were restored with all their databases
    under their own names. `clusters` are the identifiers of the servers whose data was restored, even if only
    a part. `refilled` is when data was last restored into the server while it was empty.
    """

    states: frozenset[str] = frozenset()
    clusters: tuple[Mapping[str, str], ...] = field(default=(), hash=False)
    refilled: datetime | None = None

    @property
    def text(self) -> str:
        """The stored form, which is also the value of the tag ``restored``."""
        pairs = [("state", name) for name in sorted(self.states)]
        pairs += [("cluster", to_tag(identifiers)) for identifiers in self.clusters if identifiers]
        if self.refilled:
            pairs.append(("refilled", f"{self.refilled.timestamp():.6f}"))
        return urlencode(pairs)

    @classmethod
    def of(cls, texts: Iterable[str]) -> DataOrigin:
        """Decode and combine the records of several restores, newest first. Damaged values are ignored."""
        pairs = [pair for text in texts for pair in parse_qsl(text)]
        times = [parse_time(value) for key, value in pairs if key == "refilled"]
        return cls(
            states=frozenset(value for key, value in pairs if key == "state"),
            clusters=tuple(from_tag(value) for key, value in pairs if key == "cluster"),
            refilled=max(filter(None, times), default=None),
        )


def parse_time(seconds: str) -> datetime | None:
    """Decode a time that a tag has as seconds since 1970. Return None if it is empty or invalid."""
    try:
        return datetime.fromtimestamp(float(seconds), UTC)
    except ValueError, OverflowError, OSError:
        return None
