"""Tells which collections differ between two reads of a server that has no oplog. Pure.

If two reads, one after the other, find the same, then that is what the server held between them. Unlike the
server's counters, this needs no privilege, and ignores writes that change nothing or go elsewhere.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

from hasteward_standalone.mongo.collect.archive import CollectionName, Documents, Piece, Prelude


@dataclass(slots=True)
class _Fingerprint:
    """A collection as one read has found it. `hashes` is a sum, because shards answer in any order."""

    definition: Mapping[str, Any] | None = None
    documents: int = 0
    hashes: int = 0


class Fingerprints:
    """One read of the collections for which `is_saved` is true. It is comparable only within a process."""

    def __init__(self, is_saved: Callable[[CollectionName], bool]) -> None:
        self._is_saved = is_saved
        self._collections: dict[CollectionName, _Fingerprint] = defaultdict(_Fingerprint)

    def note(self, piece: Piece) -> None:
        """Take the next piece of the archive."""
        if isinstance(piece, Prelude):
            for collection in piece.collections:
                if self._is_saved(collection.name):
                    self._collections[collection.name].definition = collection.metadata
        elif isinstance(piece, Documents) and piece.name.owner in self._collections:
            fingerprint = self._collections[piece.name.owner]
            fingerprint.documents += len(piece.documents)
            fingerprint.hashes += sum(map(hash, piece.documents))

    def differences(self, other: Fingerprints) -> list[CollectionName]:
        """Return the collections that only one of the reads has, or that are not the same in both."""
        ours, theirs = self._collections, other._collections
        return sorted(name for name in ours.keys() | theirs.keys() if ours.get(name) != theirs.get(name))
