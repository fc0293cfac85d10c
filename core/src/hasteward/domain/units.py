"""Format counts, sizes and durations."""

from __future__ import annotations

from collections.abc import Sequence

_NAMES_SHOWN = 5
_UNIT_FACTOR = 1024
_SECONDS_PER_MINUTE = 60
_MINUTES_PER_HOUR = 60
_SECONDS_PER_HOUR = 3600
_SECONDS_PER_DAY = 86400
_NO_DECIMAL_FROM = 10


def counted(number: int, noun: str) -> str:
    """Format a number with its noun in the singular or plural: ``1 backup``, ``2 backups``."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def size(count: int | None) -> str:
    """Format a number of bytes, such as ``1.4 GiB``; ``?`` if it is unknown."""
    if count is None:
        return "?"
    amount, unit = _in_largest_unit(count, ("KiB", "MiB", "GiB", "TiB"))
    if unit == "B":
        return f"{count} B"
    return f"{amount:.1f} {unit}"


def rounded_size(size: float) -> str:
    """Format bytes for a plan or a finding, with a decimal only below ten: ``1.5 MiB``, ``12 GiB``."""
    amount, unit = _in_largest_unit(size, ("KiB", "MiB", "GiB"))
    if unit == "B" or amount >= _NO_DECIMAL_FROM:
        return f"{amount:.0f} {unit}"
    return f"{amount:.1f} {unit}"


def _in_largest_unit(amount: float, larger_units: Sequence[str]) -> tuple[float, str]:
    """Convert an amount of bytes to the largest unit of which it has at least one."""
    unit = "B"
    for larger_unit in larger_units:
        if amount < _UNIT_FACTOR:
            break
        amount /= _UNIT_FACTOR
        unit = larger_unit
    return amount, unit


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


def short_age(seconds: float, units: Sequence[str] = ("s", "m", "h", "d")) -> str:
    """Format an age in one unit, as kubectl does: ``45s``, ``12m``, ``9h``, ``3d``.

    Hours and days start at two. `units` are the suffixes for seconds, minutes, hours and days.
    """
    second, minute, hour, day = units
    if seconds >= 2 * _SECONDS_PER_DAY:
        return f"{seconds // _SECONDS_PER_DAY:.0f}{day}"
    if seconds >= 2 * _SECONDS_PER_HOUR:
        return f"{seconds // _SECONDS_PER_HOUR:.0f}{hour}"
    if seconds >= _SECONDS_PER_MINUTE:
        return f"{seconds // _SECONDS_PER_MINUTE:.0f}{minute}"
    return f"{max(0.0, seconds):.0f}{second}"


def some_of(names: Sequence[str], separator: str = ", ") -> str:
    """Join the first five names of a list that may be long, and add the number of the others."""
    more = f" and {len(names) - _NAMES_SHOWN} more" if len(names) > _NAMES_SHOWN else ""
    return separator.join(names[:_NAMES_SHOWN]) + more
