"""Cuts an archive down to a selection, for backups and exports."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from hasteward import InvalidInput, Manifest
from hasteward_standalone.collect.mongo.archive import Documents, End, Name, Piece, Prelude
from hasteward_standalone.collect.mongo.journal import databases_of, is_live, is_ours
from hasteward_standalone.collect.mongo.oplog import Operation, Renamer


def saved_databases(manifest: Manifest, stored: Prelude, wanted: Sequence[str]) -> set[str]:
    """Those of a snapshot. Raises InvalidInput if it lacks a `wanted` one."""
    saved = {*databases_of(stored), *manifest.catalog.get("databases", ())}
    if unknown := sorted(set(wanted) - saved):
        raise InvalidInput(
            f"the snapshot has no database {', '.join(unknown)}; it has {', '.join(sorted(saved))}",
            code="restore.database",
        )
    return saved


def matches(name: Name, pattern: str) -> bool:
    """Whether a shell pattern matches a user's collection, as COLLECTION or as DATABASE.COLLECTION."""
    if not is_live(name) or name.collection.startswith("system."):
        return False
    return any(text == pattern or fnmatchcase(text, pattern) for text in (name.collection, str(name)))


class Selector:
    """Passes the `wanted` collections, and those that match one of the `patterns` without their documents."""

    def __init__(self, wanted: Callable[[Name], bool], patterns: Sequence[str] = ()) -> None:
        self._wanted, self._patterns = wanted, patterns
        self._renamer = Renamer(self._stored, self._written)

    def select(self, piece: Piece) -> Iterator[Piece]:
        """What is left of the next piece."""
        if isinstance(piece, Documents) and self.empties(piece.name):
            return
        if isinstance(piece, End) and self.empties(piece.name):
            piece = replace(piece, crc=0)
        yield from self._renamer.rename(piece)

    def empties(self, name: Name) -> bool:
        """Whether its documents are left out."""
        return any(matches(name.owner, pattern) for pattern in self._patterns)

    def close(self) -> None:
        """Remove the temporary file."""
        self._renamer.close()

    def _stored(self, name: Name) -> Name | None:
        return name if self._wanted(name.owner) and not is_ours(name) else None

    def _written(self, operation: Operation) -> Name | None:
        return None if operation.key and self.empties(operation.name) else self._stored(operation.name)
