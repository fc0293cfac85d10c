"""The oplog at the end of an archive: the writes during the dump, which bring it to one moment."""

from __future__ import annotations

import contextlib
import itertools
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import IO, Any, Final

import bson
from bson.codec_options import CodecOptions, DatetimeConversion
from bson.raw_bson import RawBSONDocument

from hasteward_standalone.mongo.collect.archive import (
    OPLOG,
    Collection,
    CollectionName,
    Documents,
    End,
    Piece,
    Prelude,
)

#: nested documents stay bytes, so that they are written back as they were
RAW: Final[CodecOptions[Any]] = CodecOptions(
    RawBSONDocument,
    datetime_conversion=DatetimeConversion.DATETIME_MS,
    unicode_decode_error_handler="replace",
)
_ALL_ONES = 2**64 - 1


def _crc_of_byte(value: int) -> int:
    """Return a byte's entry in the lookup table for CRC-64 (ECMA), the checksum of an archive."""
    for _ in range(8):
        value = value >> 1 ^ (0xC96C5795D7870F42 if value & 1 else 0)
    return value


_CRC_TABLE = [_crc_of_byte(value) for value in range(256)]


@dataclass(frozen=True, slots=True)
class Operation:
    """A write. `verb` is ``i``, ``u`` or ``d`` for the document with the `key`, or the name of a command."""

    name: CollectionName
    verb: str
    key: bytes | None
    body: Mapping[str, Any]


def key_of(document: Mapping[str, Any]) -> bytes:
    """Return the ``_id`` of a document as BSON bytes, which can be compared and hashed."""
    return bson.encode({"": document.get("_id")}, codec_options=RAW)


def _nested_entries(entry: Mapping[str, Any]) -> list[Mapping[str, Any]] | None:
    """Return the oplog entries inside the entry of a transaction or a batch; None for any other entry."""
    return entry["o"].get("applyOps") if entry["op"] == "c" else None


def _parse_operation(entry: Mapping[str, Any]) -> Operation | None:
    """Parse an oplog entry. Return None if it changes no collection."""
    name = CollectionName.of(entry.get("ns", ""))
    verb = entry["op"]
    body = entry.get("o", {})
    if verb in {"i", "u", "d"}:
        document = entry["o2"] if verb == "u" else body
        return Operation(name, verb, key_of(document), body)
    if verb != "c":
        return None
    # The first field of a command names it and its collection: {"drop": "orders"}.
    command, collection = next(iter(body.items()))
    if not isinstance(collection, str):
        return None
    return Operation(CollectionName(name.database, collection), command, None, body)


def operations(entries: Iterable[Mapping[str, Any]]) -> Iterator[Operation]:
    """Yield the writes in these oplog entries in order, including the writes inside transactions."""
    for entry in entries:
        nested = _nested_entries(entry)
        if nested is not None:
            yield from operations(nested)
        elif operation := _parse_operation(entry):
            yield operation


def entries_of(piece: Documents) -> Iterator[Mapping[str, Any]]:
    """Return the documents of a piece as mappings, which are decoded only when they are read."""
    return (RawBSONDocument(document, RAW) for document in piece.documents)


def as_pieces(entries: Iterable[Mapping[str, Any]]) -> Iterator[Piece]:
    """Encode entries as the oplog of an archive."""
    return as_collection(OPLOG, (bson.encode(entry, codec_options=RAW) for entry in entries))


def as_collection(name: CollectionName, documents: Iterable[bytes]) -> Iterator[Piece]:
    """Yield a few documents as a collection of an archive, followed by its end marker with the CRC-64."""
    crc = _ALL_ONES
    table = _CRC_TABLE
    for data in documents:
        for byte in data:
            crc = table[crc & 0xFF ^ byte] ^ crc >> 8
        yield Documents(name, [data])
    yield End(name, int.from_bytes((crc ^ _ALL_ONES).to_bytes(8), signed=True))


def _redirected(entry: Mapping[str, Any], operation: Operation, name: CollectionName) -> Mapping[str, Any]:
    """Return a copy of an oplog entry that applies its `operation` to the collection `name`."""
    # Only a write to a document has a key; anything else is a command.
    if operation.key is not None:
        return {**entry, "ns": str(name)}
    # In a command, o2 names the files of a new collection, and a server that has these files aborts.
    rest = {field: value for field, value in entry.items() if field != "o2"}
    body = {**operation.body, operation.verb: name.collection}
    return rest | {"ns": f"{name.database}.$cmd", "o": body}


class Renamer:
    """Gives the collections of an archive other names, also in its oplog, which mongorestore cannot do.

    `stored` and `written` return the new name of a collection and of a write's target; None leaves it out.
    Writes to what is deleted later are left out too: the dump may lack it, and the server would reject them.
    For that the oplog is read twice, from a temporary file. Without `written`, all of it is left out.
    """

    def __init__(
        self,
        stored: Callable[[CollectionName], CollectionName | None],
        written: Callable[[Operation], CollectionName | None] | None,
        command_body: Callable[[Operation], Mapping[str, Any]] | None = None,
    ) -> None:
        """Take the functions that give the new name of a `stored` collection, and of a `written` one.

        `written` is called for the writes in the oplog. Either function returns None to leave its argument
        out. If `written` itself is None, the whole oplog is left out. `command_body` may change a command.
        """
        self._stored = stored
        self._written = written
        self._command_body = command_body
        self._spool: IO[bytes] | None = None
        #: the position of the last deletion of a document; of a collection under the key None
        self._deleted: dict[tuple[CollectionName, bytes | None], int] = {}
        self._positions = itertools.count()

    def rename_all(self, pieces: Iterable[Piece]) -> Iterator[Piece]:
        """Yield the pieces of a whole archive under their new names, then remove the temporary file."""
        with contextlib.closing(self):
            for piece in pieces:
                yield from self.rename(piece)

    def rename(self, piece: Piece) -> Iterator[Piece]:
        """Yield the next piece under its new name, or nothing if it is left out.

        The oplog is held back in a temporary file until its end arrives. Only then is it known which writes
        go to data that is deleted later, and have to be left out.
        """
        if isinstance(piece, Prelude):
            yield self._renamed_prelude(piece)
        elif piece.name != OPLOG:
            if name := self._stored(piece.name):
                yield replace(piece, name=name)
        elif self._written is None:  # the whole oplog is left out
            return
        elif isinstance(piece, Documents):
            self._spool_oplog(piece)
        elif self._spool is None:  # the end of an empty oplog
            yield piece
        else:  # the end of the oplog: read it again from the start
            self._positions = itertools.count()
            self._spool.seek(0)
            yield from as_pieces(self._renamed_entries(bson.decode_file_iter(self._spool, RAW)))
            self.close()

    def _renamed_prelude(self, prelude: Prelude) -> Prelude:
        """Return the prelude with the new names, and without the collections that are left out."""
        collections = []
        for collection in prelude.collections:
            if collection.name == OPLOG:
                name = OPLOG if self._written else None
            else:
                name = self._stored(collection.name)
            if name:
                collections.append(Collection(name, collection.entry))
        return replace(prelude, collections=tuple(collections))

    def _spool_oplog(self, piece: Documents) -> None:
        """Save oplog entries in the temporary file for the second pass, and note where data is deleted."""
        self._spool = self._spool or tempfile.TemporaryFile()  # noqa: SIM115  closed at the oplog's end
        self._spool.writelines(piece.documents)
        for operation in operations(entries_of(piece)):
            position = next(self._positions)
            if operation.verb in {"d", "drop"}:
                self._deleted[operation.name, operation.key] = position

    def close(self) -> None:
        """Remove the temporary file."""
        if self._spool is not None:
            self._spool.close()

    def _renamed_entries(self, entries: Iterable[Mapping[str, Any]]) -> Iterator[Mapping[str, Any]]:
        """Yield oplog entries directed at the new names, without the writes that are left out or obsolete."""
        for entry in entries:
            nested = _nested_entries(entry)
            if nested is not None:
                yield {**entry, "o": {**entry["o"], "applyOps": list(self._renamed_entries(nested))}}
                continue
            operation = _parse_operation(entry)
            if operation is None:
                # dropDatabase would hit the live collections. Each collection has its own drop before it.
                if entry["op"] == "c" and "dropDatabase" not in entry["o"]:
                    yield entry
            elif self._written and not self._is_deleted_later(operation):
                name = self._written(operation)
                if name and self._command_body and operation.key is None:
                    operation = replace(operation, body=self._command_body(operation))
                if name:
                    yield _redirected(entry, operation, name)

    def _is_deleted_later(self, operation: Operation) -> bool:
        """Return whether the oplog later deletes the document or drops the collection of this write.

        Such a write is not replayed: the dump may lack its target, and the server would reject it. Each call
        advances the position in the oplog, so call it once for every operation, in order.
        """
        position = next(self._positions)
        # The key None stands for a drop of the whole collection.
        return any(position < self._deleted.get((operation.name, key), 0) for key in (operation.key, None))
