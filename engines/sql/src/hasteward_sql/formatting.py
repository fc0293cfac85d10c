"""Formats numbers for people. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal

from hasteward import rounded_size

_QUANTITY = re.compile(r"(\d+(?:\.\d+)?)([A-Za-z]*)")
_POWERS = {"m": -1, "": 0, "k": 1, "K": 1, "M": 2, "G": 3, "T": 4, "P": 5}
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
    match = _QUANTITY.fullmatch(quantity)
    return "" if match is None else f"{(Decimal(match[1]) * 2).normalize():f}{match[2]}"


def size_of(quantity: str) -> float:
    """Return the bytes of a Kubernetes quantity such as ``1.5Gi``, or 0 if it cannot be parsed."""
    match = re.fullmatch(r"(\d+(?:\.\d+)?(?:[eE]\d+)?)([mkKMGTP]?)(i?)", quantity)
    if match is None:
        return 0
    number, prefix, binary_suffix = match.groups()
    base = 1024.0 if binary_suffix else 1000.0
    return float(number) * base ** _POWERS[prefix]
