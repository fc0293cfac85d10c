"""Pins: after data is lost, the last backup that has it is protected from pruning for a while.

An alert has to guess whether a loss was intended. A pin is set either way, so a wrong guess costs no data.
The backup that detects the loss writes the pin as a separate record, which outlives that backup. The whole
pin is stored in a tag, so listing the snapshots is enough to read it.

A loss that recurs, such as that of a queue, keeps only its two most recent backups.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Container, Hashable, Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import NamedTuple
from urllib.parse import parse_qsl, urlencode

from hasteward.domain.snapshots.series import SHRINK_RATIO
from hasteward.domain.snapshots.tags import Snapshot

#: for how many days a pin keeps its backup, unless the retention says otherwise
DEFAULT_DAYS = 30
#: a longer period would be beyond the last date that can be written
_LONGEST_DAYS = 365_000
#: the number of backups that a recurring loss keeps
_RECURRING_BACKUPS = 2


class PinnedPart(NamedTuple):
    """A lost part for which a backup is kept: a digest of its name, its size, and whether its loss recurs."""

    key: str
    size: int
    recurs: bool


@dataclass(frozen=True, slots=True)
class Pin:
    """A temporary protection of one backup from pruning.

    The backup is identified by `path`, `run` and `time`, which stay the same in a copy. The protection begins
    at `since`. If `gaps` account for the whole loss, accepting them releases the backup. If the lost
    `parts` are named, later pins for these can take its place.

    `left_by` is set if the data may have been lost in a break. It is the identity tag of the backup that
    may lack this backup's commits.

    `is_total` means that hardly any of the backup's data is left, in a cluster without identifiers. It may
    have been created anew, so later backups must not displace the earlier ones.
    """

    path: str
    run: str
    time: datetime
    identity: str
    selection: str
    since: datetime
    reason: str
    gaps: tuple[str, ...] = ()
    parts: tuple[PinnedPart, ...] = ()
    left_by: str | None = None
    is_total: bool = False

    @classmethod
    def on(
        cls,
        backup: Snapshot,
        now: datetime,
        reason: str,
        gaps: Iterable[str] = (),
        parts: Iterable[PinnedPart] = (),
    ) -> Pin:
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
            parts=tuple(parts),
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
                parts=tuple(map(_parse_part, values.get("parts", "").split())),
                left_by=values.get("left_by"),
                is_total="total" in values,
            )
        except KeyError, ValueError, OverflowError:
            return None

    @property
    def tag(self) -> str:
        """The value of the record's tag ``pin``."""
        after_break = {} if self.left_by is None else {"left_by": self.left_by}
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
                "parts": " ".join(f"{key}.{size}.{recurs:d}" for key, size, recurs in self.parts),
                **after_break,
                **({"total": 1} if self.is_total else {}),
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


def _parse_part(text: str) -> PinnedPart:
    key, size, recurs = text.split(".")
    return PinnedPart(key, int(size), recurs=recurs == "1")


def standing_pins(snapshots: Iterable[Snapshot], accepted: Container[str]) -> dict[str, Pin]:
    """Return the pins that protect a backup until they expire, by the id of their record in `snapshots`.

    Left out are those whose gaps are `accepted`, and those whose every loss has recurred often enough since.
    So are the holds of ``keep``, which have a `reason`.
    """
    decoded = {
        record.id: Pin.of(record) for record in snapshots if record.tags.pin and not record.tags.reason
    }
    pins = {record: pin for record, pin in decoded.items() if pin and not pin.is_released(accepted)}
    by_part: dict[Hashable, list[tuple[Pin, PinnedPart]]] = defaultdict(list)
    for pin in pins.values():
        for part in pin.parts:
            by_part[pin.path, pin.identity, pin.selection, part.key].append((pin, part))

    def is_displaced(pin: Pin, part: PinnedPart) -> bool:
        """Return whether the part grew back and was lost again, and enough later backups are kept for it."""
        same_part = by_part[pin.path, pin.identity, pin.selection, part.key]
        later = [(other, loss) for other, loss in same_part if other.time > pin.time]
        has_recurred = any(loss.recurs and loss.size >= part.size * SHRINK_RATIO for _, loss in later)
        return has_recurred and len({other.run for other, _ in later}) >= _RECURRING_BACKUPS

    return {
        record: pin
        for record, pin in pins.items()
        if not pin.parts or not all(is_displaced(pin, part) for part in pin.parts)
    }


def unexpired_pins(pins: Iterable[Pin], days: int, now: datetime) -> list[Pin]:
    """Return the pins that have not expired, if pins last for `days`. With 0 days, pins are disabled."""
    return [pin for pin in pins if days > 0 and now < pin.until(days)]
