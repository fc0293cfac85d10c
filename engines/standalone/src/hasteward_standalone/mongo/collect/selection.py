"""Cuts an archive down to a selection, for backups and exports."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase

from hasteward import InvalidInput, Manifest
from hasteward_standalone.mongo.collect.archive import CollectionName, Documents, End, Piece, Prelude
from hasteward_standalone.mongo.collect.journal import databases_of, is_live, is_ours
from hasteward_standalone.mongo.collect.oplog import Operation, Renamer

#: set in the catalog of a backup without an oplog if writes during its dump would have been noticed
READ_TWICE = "read_twice"


def saved_databases(manifest: Manifest, stored: Prelude, wanted: Sequence[str]) -> set[str]:
    """Return the names of a snapshot's databases. Raise InvalidInput if it lacks a `wanted` database.

    `stored` is the archive's list of collections. The catalog adds databases that were created during the
    dump.
    """
    saved = {*databases_of(stored), *manifest.catalog.get("databases", ())}
    if unknown := sorted(set(wanted) - saved):
        raise InvalidInput(
            f"the snapshot has no database {', '.join(unknown)}; it has {', '.join(sorted(saved))}",
            code="restore.database",
        )
    return saved


def matches(name: CollectionName, pattern: str) -> bool:
    """Return whether a shell pattern matches a user's collection, as COLLECTION or as DATABASE.COLLECTION."""
    if not is_live(name) or name.collection.startswith("system."):
        return False
    return any(text == pattern or fnmatchcase(text, pattern) for text in (name.collection, str(name)))


class Selector:
    """Filters an archive down to the `wanted` collections.

    Collections that match `patterns`, or are `unread`, keep their definitions, but lose their documents.
    """

    def __init__(
        self,
        wanted: Callable[[CollectionName], bool],
        patterns: Sequence[str] = (),
        unread: Collection[CollectionName] = (),
    ) -> None:
        """Keep the collections for which `wanted` is true. `patterns` are from ``--exclude-table-data``."""
        self._wanted = wanted
        self._patterns = patterns
        self._unread = unread
        self._renamer = Renamer(self._stored, self._written)

    def select(self, piece: Piece) -> Iterator[Piece]:
        """Yield what the selection keeps of the archive's next piece.

        If a collection is saved without its documents, its end marker gets the CRC of no data, which is 0.
        """
        if isinstance(piece, Documents) and self.empties(piece.name):
            return
        if isinstance(piece, End) and self.empties(piece.name):
            piece = replace(piece, crc=0)
        yield from self._renamer.rename(piece)

    def empties(self, name: CollectionName) -> bool:
        """Return whether the collection is saved without its documents."""
        # `owner` turns system.buckets.X into its time series X, the name that users know.
        return name.owner in self._unread or any(matches(name.owner, pattern) for pattern in self._patterns)

    def close(self) -> None:
        """Remove the temporary file."""
        self._renamer.close()

    def _stored(self, name: CollectionName) -> CollectionName | None:
        """Return `name` if the collection is selected and is not hasteward's own; None leaves it out."""
        # `owner` turns system.buckets.X into its time series X, so that both are selected together.
        return name if self._wanted(name.owner) and not is_ours(name) else None

    def _written(self, operation: Operation) -> CollectionName | None:
        """Return the collection of an oplog write, or None to leave the write out.

        Of an emptied collection, only commands are kept, and no writes to documents.
        """
        return None if operation.key and self.empties(operation.name) else self._stored(operation.name)
