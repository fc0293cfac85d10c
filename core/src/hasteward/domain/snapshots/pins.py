"""Pins: after data is lost, the last backup that has it is protected from pruning for a while.

An alert has to guess whether a loss was intended. A pin is set either way, so a wrong guess costs no data.
The backup that detects the loss writes the pin as a separate record, which outlives that backup. The whole
pin is stored in a tag, so listing the snapshots is enough to read it.
"""

from __future__ import annotations

from collections.abc import Container, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from urllib.parse import parse_qsl, urlencode

from hasteward.domain.snapshots.tags import Snapshot

#: for how many days a pin keeps its backup, unless the retention says otherwise
DEFAULT_DAYS = 30
#: a longer period would be beyond the last date that can be written
_LONGEST_DAYS = 365_000


@dataclass(frozen=True, slots=True)
class Pin:
    """A temporary protection of one backup from pruning.

    The backup is identified by `path`, `run` and `time`, which stay the same in a copy. The protection begins
    at `since`. If `gaps` account for the whole loss, accepting them releases the backup.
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
        """Return a new pin, which protects `backup` from pruning because later backups have lost data.

        Accepting all the `gaps` (ids) releases it early. Its period never begins before the backup's time, so
        that a clock that is behind does not shorten it.
        """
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
        """Decode the pin in a record's tag. Return None if the snapshot has no valid ``pin`` tag."""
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
        """Return whether this pin protects `backup`."""
        return (backup.path, backup.tags.run) == (self.path, self.run)

    def is_released(self, accepted: Container[str]) -> bool:
        """Return whether a person has accepted all of the pin's gaps. A pin without gaps only expires."""
        return bool(self.gaps) and all(gap in accepted for gap in self.gaps)

    def until(self, days: int) -> datetime:
        """Return the time at which the pin expires, if pins last for `days`."""
        return self.since + timedelta(days=min(days, _LONGEST_DAYS))


def unexpired_pins(pins: Iterable[Pin], days: int, now: datetime) -> list[Pin]:
    """Return the pins that have not expired, if pins last for `days`. With 0 days, pins are disabled."""
    return [pin for pin in pins if days > 0 and now < pin.until(days)]
