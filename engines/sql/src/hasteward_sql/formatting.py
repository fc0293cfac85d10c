"""Formats numbers for people. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import parse_quantity, rounded_size, scale_quantity

_SHOWN = 8


def unseen_space(needed: int) -> str:
    """Return the note for a restore's plan that a remote server's free space cannot be checked."""
    return (
        "free space cannot be read over the network:"
        f" the server needs {rounded_size(needed)} beside the live data"
    )


def some(names: Sequence[str]) -> str:
    """Join the first eight names, and say how many more there are."""
    more = len(names) - _SHOWN
    return "; ".join(names[:_SHOWN]) + (f"; and {more} more" if more > 0 else "")


def doubled(quantity: str) -> str:
    """Return twice a Kubernetes quantity such as ``1.5Gi``, or "" if it cannot be parsed."""
    try:
        return scale_quantity(quantity, 2)
    except ValueError:
        return ""


def size_of(quantity: str) -> float:
    """Return the bytes of a Kubernetes quantity such as ``1.5Gi``, or 0 if it cannot be parsed."""
    try:
        return float(parse_quantity(quantity))
    except ValueError:
        return 0
