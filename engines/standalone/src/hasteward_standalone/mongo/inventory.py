"""What an archive of mongodump holds, for the comparison in ``hasteward verify``."""

from __future__ import annotations

import json
import struct
import tempfile
import weakref
from collections.abc import Mapping
from dataclasses import dataclass, field

from hasteward import DumpObject
from hasteward_standalone.mongo.collect.archive import (
    ACCOUNTS,
    OPLOG,
    ArchiveReader,
    CollectionName,
    Documents,
    Prelude,
)
from hasteward_standalone.mongo.collect.journal import is_restorable
from hasteward_standalone.mongo.collect.oplog import Operation, entries_of, key_of, operations

#: the number of a document's collection, the hash of its key, and the hash of the document
_ROW = struct.Struct("Iqq")
_ROWS_AT_ONCE = 65536
#: fields of an index that say nothing about it
_INCIDENTAL = {"v", "ns", "background"}


@dataclass(slots=True)
class Changes:
    """The documents and collections that were written during the dump.

    Replaying the oplog changes them, so they cannot be compared with the dump. `expected` says whether the
    backup has an oplog.
    """

    expected: bool = False
    documents: set[tuple[CollectionName, int]] = field(default_factory=set)
    collections: set[CollectionName] = field(default_factory=set)

    def note(self, operation: Operation) -> None:
        """Record the collection, view or document that an oplog write changes, so that it is not compared."""
        if operation.key is None:
            self.collections.add(operation.name.owner)
        elif operation.name.collection == "system.views":
            self.collections.add(CollectionName.of(operation.body.get("_id", "")))
        else:
            self.documents.add((operation.name.owner, hash(operation.key)))


class ArchiveInventory:
    """Implements `hasteward.Inventory`. The oplog comes last, so until it is known, the hashes of all
    documents wait in a temporary file.
    """

    def __init__(self, changes: Changes) -> None:
        """Start an empty inventory.

        `changes` is shared by the inventories of the backup and of the scratch server, so that both skip what
        was written during the backup.
        """
        self._changes = changes
        self._reader = ArchiveReader()
        self._definitions: dict[CollectionName, dict[str, DumpObject]] = {}
        self._numbers: dict[CollectionName, int] = {}
        self._rows = tempfile.TemporaryFile()  # noqa: SIM115  closed with this object
        # Closing the raw file drops the buffer, which a full disk would not take.
        weakref.finalize(self, self._rows.raw.close)

    def begin(self, kind: str, name: str) -> None:
        """Do nothing at the start of a section, because an archive has only one."""

    def write(self, data: bytes | memoryview) -> None:
        """Parse the next bytes of the archive, and record definitions, oplog writes and document hashes."""
        for piece in self._reader.feed(data):
            if isinstance(piece, Prelude):
                self._changes.expected |= piece.has_oplog
                self._record_definitions(piece)
            elif isinstance(piece, Documents) and piece.name == OPLOG:
                for operation in operations(entries_of(piece)):
                    self._changes.note(operation)
            elif isinstance(piece, Documents) and (is_restorable(piece.name) or piece.name in ACCOUNTS):
                number = self._numbers.setdefault(piece.name.owner, len(self._numbers))
                # A key only serves to skip documents that the oplog changes. Without an oplog, none is
                # decoded.
                keys = map(key_of, entries_of(piece)) if self._changes.expected else piece.documents
                rows = zip(keys, piece.documents, strict=True)
                self._rows.writelines(_ROW.pack(number, hash(key), hash(document)) for key, document in rows)

    def things(self) -> Mapping[str, DumpObject]:
        """Return the digests of definitions, indexes and documents by label, except what the oplog changes.

        The hashes of a collection's documents are summed, so their order does not matter.
        """
        changes = self._changes
        names = list(self._numbers)
        objects: dict[str, DumpObject] = {}
        for name, definitions in self._definitions.items():
            if name not in changes.collections:
                objects |= definitions
        self._rows.seek(0)
        while data := self._rows.read(_ROW.size * _ROWS_AT_ONCE):
            for number, key, digest in _ROW.iter_unpack(data):
                name = names[number]
                if name not in changes.collections and (name, key) not in changes.documents:
                    documents = objects.setdefault(f"documents of {name}", DumpObject(rows=0))
                    documents.digest += digest
                    documents.rows = (documents.rows or 0) + 1
        return objects

    def _record_definitions(self, prelude: Prelude) -> None:
        """Record a digest for the options and for each index of every user collection."""
        for collection in prelude.collections:
            if is_restorable(collection.name):
                definitions = {f"{collection.kind} {collection.name}": _definition_digest(collection.options)}
                for index in collection.metadata.get("indexes", ()):
                    definitions[f"index {index['name']} of {collection.name}"] = _definition_digest(index)
                self._definitions[collection.name] = definitions


def _definition_digest(definition: Mapping[str, object]) -> DumpObject:
    """Return the digest of a collection's options or of an index.

    The order of the top-level fields does not matter, but the order of an index's keys does.
    """
    fields = [(name, value) for name, value in definition.items() if name not in _INCIDENTAL]
    return DumpObject(sum(hash(json.dumps(pair)) for pair in fields))
