"""Pins: the last backup that has some data is kept for a while after that data was lost.

An alert has to guess whether a loss was intended. A pin does not guess, so a wrong guess costs no data. The
backup that sees the loss writes the pin as a record of its own, which outlives that backup. All of the pin is
in a tag, so a listing has it.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl, urlencode

from hasteward.domain.tags import Snapshot

#: for how many days a pin keeps its backup, unless the retention says otherwise
DEFAULT_DAYS = 30
#: a longer period would be beyond the last date that can be written
_LONGEST_DAYS = 365_000


@dataclass(frozen=True, slots=True)
class Pin:
    """Keeps the backup at `path` that the run `run` made at `time`; a copy has the same three.

    The period begins at `since`. If `gaps` account for the whole loss, accepting them releases the backup.
    """

    path: str
    run: str
    time: datetime
    identity: str
    selection: str
    since: datetime
    reason: str
    gaps: tuple[str, ...] = ()

    @classmethod
    def on(cls, backup: Snapshot, now: datetime, reason: str, gaps: Iterable[str] = ()) -> Pin:
        """A new pin. A clock that is behind does not shorten its period."""
        return cls(
            path=backup.path,
            run=backup.tags.run,
            time=backup.time,
            identity=backup.tags.identity,
            selection=backup.tags.selection,
            since=max(now, backup.time),
            reason=reason,
            gaps=tuple(sorted(gaps)),
        )

    @classmethod
    def of(cls, record: Snapshot) -> Pin | None:
        """The pin in a record; None for any other snapshot."""
        if not record.tags.pin:
            return None
        values = dict(parse_qsl(record.tags.pin, keep_blank_values=True))
        try:
            return cls(
                path=values["path"],
                run=values["run"],
                time=datetime.fromtimestamp(float(values["time"]), UTC),
                identity=values["identity"],
                selection=values["selection"],
                since=datetime.fromtimestamp(float(values["since"]), UTC),
                reason=values["reason"],
                gaps=tuple(values["gaps"].split()),
            )
        except (KeyError, ValueError, OverflowError):
            return None

    @property
    def tag(self) -> str:
        """The value of the record's tag ``pin``."""
        return urlencode(
            {
                "path": self.path,
                "run": self.run,
                "time": self.time.timestamp(),
                "identity": self.identity,
                "selection": self.selection,
                "since": self.since.timestamp(),
                "reason": self.reason,
                "gaps": " ".join(self.gaps),
            }
        )

    def names(self, backup: Snapshot) -> bool:
        """Whether this is the backup that was pinned."""
        return (backup.path, backup.tags.run) == (self.path, self.run)

    def is_released(self, accepted: Container[str]) -> bool:
        """Whether a person has accepted the loss."""
        return bool(self.gaps) and all(gap in accepted for gap in self.gaps)

    def until(self, days: int) -> datetime:
        """The end of its period."""
        return self.since + timedelta(days=min(days, _LONGEST_DAYS))


def in_force(pins: Iterable[Pin], days: int, now: datetime) -> list[Pin]:
    """The pins that still keep their backup, if the period is `days`. 0 turns the rule off."""
    return [pin for pin in pins if days > 0 and now < pin.until(days)]
