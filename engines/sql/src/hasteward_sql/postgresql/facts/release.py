"""The version of a PostgreSQL server."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Release:
    """A PostgreSQL version, as `text` (``15.19 (Debian ...)``) and as `number` (150019)."""

    text: str
    number: int

    @property
    def major(self) -> int:
        """The major version."""
        return self.number // 10000
