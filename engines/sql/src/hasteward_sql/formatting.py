"""Formats numbers for people. Pure."""

from __future__ import annotations

import re
from collections.abc import Sequence
from decimal import Decimal

_QUANTITY = re.compile(r"(\d+(?:\.\d+)?)([A-Za-z]*)")
_STEP = 1024
_WHOLE_FROM = 10
_SHOWN = 8


def human(size: float) -> str:
    """Bytes in binary units: ``1.5 MiB``, ``12 GiB``."""
    for unit in ("B", "KiB", "MiB"):
        if size < _STEP:
            return _sized(size, unit)
        size /= _STEP
    return _sized(size, "GiB")


def _sized(size: float, unit: str) -> str:
    return f"{size:.0f} {unit}" if unit == "B" or size >= _WHOLE_FROM else f"{size:.1f} {unit}"


def unseen_space(needed: int) -> str:
    """The note in the plan of a restore over the network."""
    return (
        f"free space cannot be read over the network: the server needs {human(needed)} beside the live data"
    )


def counted(number: int, noun: str) -> str:
    """``1 schema``, ``2 schemas``."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def some(names: Sequence[str]) -> str:
    """The first names, and how many more there are."""
    more = len(names) - _SHOWN
    return "; ".join(names[:_SHOWN]) + (f"; and {more} more" if more > 0 else "")


def doubled(quantity: str) -> str:
    """Twice a Kubernetes quantity such as ``1.5Gi``; "" if it is none."""
    match = _QUANTITY.fullmatch(quantity)
    return "" if match is None else f"{(Decimal(match[1]) * 2).normalize():f}{match[2]}"


def size_of(quantity: str) -> float:
    """The bytes of a Kubernetes quantity such as ``1.5Gi``; 0 if it is none."""
    found = re.fullmatch(r"(\d+(?:\.\d+)?(?:[eE]\d+)?)([mkKMGTP]?)(i?)", quantity)
    if found is None:
        return 0
    power = ("m", "", *"KMGTP").index(found[2].replace("k", "K")) - 1
    return float(found[1]) * (1024.0 if found[3] else 1000.0) ** power
