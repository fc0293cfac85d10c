"""Formats names and numbers for people. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable

from hasteward_sql.formatting import counted, human

__all__ = ["counted", "human", "listed", "size_of"]

_QUANTITY = re.compile(r"(\d+(?:\.\d+)?)(?:([kKMGTP])(i?))?")


def size_of(quantity: str) -> float:
    """The bytes of a Kubernetes quantity such as ``1.5Gi``; 0 if it is none."""
    found = _QUANTITY.fullmatch(quantity)
    if found is None:
        return 0
    power = "KMGTP".index(found[2].upper()) + 1 if found[2] else 0
    return float(found[1]) * (1024.0 if found[3] else 1000.0) ** power


def listed(names: Iterable[str]) -> str:
    """``a, b`` in order; ``nobody`` for an empty list."""
    return ", ".join(sorted(names)) or "nobody"
