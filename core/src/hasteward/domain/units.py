"""Format counts, sizes and durations."""

from __future__ import annotations

from collections.abc import Sequence

_NAMES_SHOWN = 5
_UNIT_FACTOR = 1024
_SECONDS_PER_MINUTE = 60
_MINUTES_PER_HOUR = 60
_SECONDS_PER_DAY = 86400


def counted(number: int, noun: str) -> str:
    """Format a number with its noun in the singular or plural: ``1 backup``, ``2 backups``."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def size(count: int | None) -> str:
    """Format a number of bytes, such as ``1.4 GiB``; ``?`` if it is unknown."""
    if count is None:
        return "?"
    if count < _UNIT_FACTOR:
        return f"{count} B"
    amount = float(count)
    for unit in ("KiB", "MiB", "GiB"):
        amount /= _UNIT_FACTOR
        if amount < _UNIT_FACTOR:
            return f"{amount:.1f} {unit}"
    return f"{amount / _UNIT_FACTOR:.1f} TiB"


def duration(seconds: float) -> str:
    """Format a duration: ``1.3 s``, ``4 min 05 s``, ``2 h 04 min``."""
    if seconds < _SECONDS_PER_MINUTE:
        return f"{seconds:.1f} s"
    minutes, rest = divmod(round(seconds), _SECONDS_PER_MINUTE)
    if minutes < _MINUTES_PER_HOUR:
        return f"{minutes} min {rest:02d} s"
    hours, minutes = divmod(minutes, _MINUTES_PER_HOUR)
    return f"{hours} h {minutes:02d} min"


def age(seconds: float) -> str:
    """Format an age: from two days on as ``12 days``, otherwise as a `duration`."""
    days = int(seconds / _SECONDS_PER_DAY)
    return f"{days} days" if days > 1 else duration(max(seconds, 0))


def some_of(names: Sequence[str], separator: str = ", ") -> str:
    """Join the first five names of a list that may be long, and add the number of the others."""
    more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    return separator.join(names[:_NAMES_SHOWN]) + more
