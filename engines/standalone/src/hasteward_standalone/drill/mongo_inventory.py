"""What an archive of mongodump holds, for the comparison in ``hasteward verify``."""

from __future__ import annotations

import json
import struct
import tempfile
import weakref
from collections.abc import Mapping
from dataclasses import dataclass, field

from hasteward import DumpObject
from hasteward_standalone.collect.mongo.archive import ACCOUNTS, OPLOG, Documents, Name, Prelude, Reader
from hasteward_standalone.collect.mongo.journal import is_live
from hasteward_standalone.collect.mongo.oplog import Operation, entries_of, key_of, operations

#: the number of a document's collection, the hash of its key, and its own
_ROW = struct.Struct("Iqq")
_ROWS_AT_ONCE = 65536
#: fields of an index that say nothing about it
_INCIDENTAL = {"v", "ns", "background"}


@dataclass(slots=True)
class Changes:
    """What was written during the dump. The replay of the oplog changes it, so it cannot be compared with
    the documents that were dumped.
    """

    expected: bool = False
    documents: set[tuple[Name, int]] = field(default_factory=set)
    collections: set[Name] = field(default_factory=set)

    def note(self, operation: Operation) -> None:
        """Add a write."""
        if operation.key is None:
            self.collections.add(operation.name.owner)
        elif operation.name.collection == "system.views":
            self.collections.add(Name.of(operation.body.get("_id", "")))
        else:
            self.documents.add((operation.name.owner, hash(operation.key)))


class ArchiveInventory:
    """Implements `hasteward.Inventory`. The oplog comes last, so until it is known, the hashes of all
    documents wait in a temporary file.
    """

    def __init__(self, changes: Changes) -> None:
        self._changes = changes
        self._reader = Reader()
        self._definitions: dict[Name, dict[str, DumpObject]] = {}
        self._numbers: dict[Name, int] = {}
        self._rows = tempfile.TemporaryFile()  # noqa: SIM115  closed with this object
        weakref.finalize(self, self._rows.close)

    def begin(self, kind: str, name: str) -> None:
        """An archive is one section."""

    def write(self, data: bytes | memoryview) -> None:
        """Read the next bytes."""
        for piece in self._reader.feed(data):
            if isinstance(piece, Prelude):
                self._changes.expected |= piece.has_oplog
                self._define(piece)
            elif isinstance(piece, Documents) and piece.name == OPLOG:
                for operation in operations(entries_of(piece)):
                    self._changes.note(operation)
            elif isinstance(piece, Documents) and (is_live(piece.name) or piece.name in ACCOUNTS):
                number = self._numbers.setdefault(piece.name.owner, len(self._numbers))
                keys = map(key_of, entries_of(piece)) if self._changes.expected else piece.each
                rows = zip(keys, piece.each, strict=True)
                self._rows.writelines(_ROW.pack(number, hash(key), hash(one)) for key, one in rows)

    def things(self) -> Mapping[str, DumpObject]:
        """Definitions, indexes and documents, without those that the oplog changes."""
        changes, names = self._changes, list(self._numbers)
        found = {
            label: thing
            for name, things in self._definitions.items()
            if name not in changes.collections
            for label, thing in things.items()
        }
        self._rows.seek(0)
        while data := self._rows.read(_ROW.size * _ROWS_AT_ONCE):
            for number, key, digest in _ROW.iter_unpack(data):
                name = names[number]
                if name not in changes.collections and (name, key) not in changes.documents:
                    thing = found.setdefault(f"documents of {name}", DumpObject(rows=0))
                    thing.digest, thing.rows = thing.digest + digest, (thing.rows or 0) + 1
        return found

    def _define(self, prelude: Prelude) -> None:
        for one in prelude.collections:
            if is_live(one.name):
                things = {f"{one.kind} {one.name}": _thing(one.options)}
                for index in one.metadata.get("indexes", ()):
                    things[f"index {index['name']} of {one.name}"] = _thing(index)
                self._definitions[one.name] = things


def _thing(definition: Mapping[str, object]) -> DumpObject:
    """The order of a definition's own fields does not matter; that of an index's keys does."""
    return DumpObject(sum(hash(json.dumps(one)) for one in definition.items() if one[0] not in _INCIDENTAL))
