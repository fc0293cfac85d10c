"""Measures the documents of each collection while an archive passes. Pure."""

from __future__ import annotations

from collections import defaultdict

from hasteward_sql import SmallTables, TableRows
from hasteward_standalone.mongo.collect.archive import CollectionName, Documents

#: In BSON, a document has its length, and then the type, name and value of its first field.
_TYPE_AT = 4
_VALUE_AT = 9
#: the bytes of a value, by type: double, ObjectId, date, 32-bit, timestamp, 64-bit and decimal
_FIXED_LENGTHS = {0x01: 8, 0x07: 12, 0x09: 8, 0x10: 4, 0x11: 8, 0x12: 8, 0x13: 16}
#: the bytes that a value has besides those that it states, by type: string, document and binary
_UNSTATED_LENGTHS = {0x02: 4, 0x03: 0, 0x05: 5}


class DocumentSizes:
    """Collects each collection's size, its number of documents, and samples of these and of their ids."""

    def __init__(self) -> None:
        self._measured: dict[CollectionName, TableRows] = defaultdict(TableRows)
        self._small_collections: dict[str, SmallTables] = defaultdict(SmallTables)

    def add(self, piece: Documents) -> int:
        """Measure a batch of documents, and return its bytes."""
        owner = piece.name.owner
        earlier = self._measured[owner]
        self._measured[owner] = earlier.extended(piece.documents)
        self._small_collections[owner.database].add(owner, piece.documents)
        return self._measured[owner].size - earlier.size

    def end(self, name: CollectionName) -> None:
        """Note that all documents of a collection have passed."""
        owner = name.owner
        documents = self._small_collections[owner.database].end(owner) or []
        ids = list(filter(None, map(_id_of, documents)))
        if len(ids) == self._measured[owner].count:
            self._measured[owner] = self._measured[owner].with_keys(ids)

    def of(self, name: CollectionName) -> TableRows:
        """Return the measurement of a collection."""
        return self._measured[name.owner]


def _id_of(document: bytes) -> bytes | None:
    """Return the raw ``_id`` of a document, or None if it is not the first field or is of an unusual type."""
    if not document.startswith(b"_id\0", _TYPE_AT + 1):
        return None
    kind = document[_TYPE_AT]
    if kind in _FIXED_LENGTHS:
        return document[_VALUE_AT : _VALUE_AT + _FIXED_LENGTHS[kind]]
    if kind in _UNSTATED_LENGTHS:
        stated = int.from_bytes(document[_VALUE_AT : _VALUE_AT + 4], "little")
        return document[_VALUE_AT : _VALUE_AT + stated + _UNSTATED_LENGTHS[kind]]
    return None
