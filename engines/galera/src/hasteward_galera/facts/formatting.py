"""Formats names and numbers for people. Pure."""

from __future__ import annotations

from collections.abc import Iterable

from hasteward_sql import size_of

__all__ = ["listed", "size_of"]


def listed(names: Iterable[str]) -> str:
    """Return the names sorted and separated by commas, or "nobody" if there are none."""
    return ", ".join(sorted(names)) or "nobody"
