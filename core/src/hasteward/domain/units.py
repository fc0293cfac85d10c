"""Format counts, sizes and durations."""

from __future__ import annotations

from collections.abc import Sequence

_NAMED = 5
_STEP = 1024
_SIXTY = 60
_DAY = 86400


def counted(number: int, noun: str) -> str:
    """``1 backup``, ``2 backups``."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def size(count: int | None) -> str:
    """A number of bytes for people, such as ``1.4 GiB``; ``?`` if it is unknown."""
    if count is None:
        return "?"
    if count < _STEP:
        return f"{count} B"
    amount = float(count)
    for unit in ("KiB", "MiB", "GiB"):
        amount /= _STEP
        if amount < _STEP:
            return f"{amount:.1f} {unit}"
    return f"{amount / _STEP:.1f} TiB"


def duration(seconds: float) -> str:
    """``1.3 s``, ``4 min 05 s``, ``2 h 04 min``."""
    if seconds < _SIXTY:
        return f"{seconds:.1f} s"
    minutes, rest = divmod(round(seconds), _SIXTY)
    if minutes < _SIXTY:
        return f"{minutes} min {rest:02d} s"
    return f"{minutes // _SIXTY} h {minutes % _SIXTY:02d} min"


def age(seconds: float) -> str:
    """A `duration`, or ``12 days``."""
    days = int(seconds / _DAY)
    return f"{days} days" if days > 1 else duration(max(seconds, 0))


def some_of(names: Sequence[str], separator: str = ", ") -> str:
    """The first five of a list that may be long, and the number of the others."""
    more = f" and {len(names) - _NAMED} more" if len(names) > _NAMED else ""
    return separator.join(names[:_NAMED]) + more
