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

from hasteward_standalone.collect.mongo.archive import OPLOG, Collection, Documents, End, Name, Piece, Prelude

#: nested documents stay bytes, so that they are written back as they were
RAW: Final[CodecOptions[Any]] = CodecOptions(
    RawBSONDocument,
    datetime_conversion=DatetimeConversion.DATETIME_MS,
    unicode_decode_error_handler="replace",
)
_ALL_ONES = 2**64 - 1


def _crc_of_byte(value: int) -> int:
    for _ in range(8):
        value = value >> 1 ^ (0xC96C5795D7870F42 if value & 1 else 0)
    return value


_CRC_TABLE = [_crc_of_byte(value) for value in range(256)]


@dataclass(frozen=True, slots=True)
class Operation:
    """A write. `verb` is ``i``, ``u`` or ``d`` for the document with the `key`, or the name of a command."""

    name: Name
    verb: str
    key: bytes | None
    body: Mapping[str, Any]


def key_of(document: Mapping[str, Any]) -> bytes:
    """The ``_id`` of a document, as a value that can be compared."""
    return bson.encode({"": document.get("_id")}, codec_options=RAW)


def _nested(entry: Mapping[str, Any]) -> list[Mapping[str, Any]] | None:
    """The entries in that of a transaction or of a batch."""
    return entry["o"].get("applyOps") if entry["op"] == "c" else None


def _operation(entry: Mapping[str, Any]) -> Operation | None:
    """None for an entry that changes no collection."""
    name, verb, body = Name.of(entry.get("ns", "")), entry["op"], entry.get("o", {})
    if verb in {"i", "u", "d"}:
        return Operation(name, verb, key_of(entry["o2"] if verb == "u" else body), body)
    verb, target = next(iter(body.items())) if verb == "c" else ("", None)
    return Operation(Name(name.database, target), verb, None, body) if isinstance(target, str) else None


def operations(entries: Iterable[Mapping[str, Any]]) -> Iterator[Operation]:
    """The writes in these entries, in their order."""
    for entry in entries:
        if (nested := _nested(entry)) is not None:
            yield from operations(nested)
        elif operation := _operation(entry):
            yield operation


def entries_of(piece: Documents) -> Iterator[Mapping[str, Any]]:
    """The documents of a piece."""
    return (RawBSONDocument(one, RAW) for one in piece.each)


def as_pieces(entries: Iterable[Mapping[str, Any]]) -> Iterator[Piece]:
    """These entries as the oplog of an archive."""
    crc, table = _ALL_ONES, _CRC_TABLE
    for entry in entries:
        data = bson.encode(entry, codec_options=RAW)
        for byte in data:
            crc = table[crc & 0xFF ^ byte] ^ crc >> 8
        yield Documents(OPLOG, [data])
    yield End(OPLOG, int.from_bytes((crc ^ _ALL_ONES).to_bytes(8), signed=True))


class Renamer:
    """Gives the collections of an archive other names, also in its oplog, which mongorestore cannot do.

    `stored` and `written` return the new name of a collection and of a write's target; None leaves it out.
    Writes to what is deleted later are left out too: the dump may lack it, and the server would reject them.
    For that the oplog is read twice, from a temporary file. Without `written`, all of it is left out.
    """

    def __init__(
        self, stored: Callable[[Name], Name | None], written: Callable[[Operation], Name | None] | None
    ) -> None:
        self._stored, self._written = stored, written
        self._spool: IO[bytes] | None = None
        #: the position of the last deletion of a document; of a collection under the key None
        self._deleted: dict[tuple[Name, bytes | None], int] = {}
        self._positions = itertools.count()

    def rename_all(self, pieces: Iterable[Piece]) -> Iterator[Piece]:
        """What becomes of a whole archive."""
        with contextlib.closing(self):
            for piece in pieces:
                yield from self.rename(piece)

    def rename(self, piece: Piece) -> Iterator[Piece]:
        """What becomes of the next piece."""
        if isinstance(piece, Prelude):
            oplog = OPLOG if self._written else None
            names = (
                (oplog if one.name == OPLOG else self._stored(one.name), one) for one in piece.collections
            )
            yield replace(
                piece, collections=tuple(Collection(name, one.entry) for name, one in names if name)
            )
        elif piece.name != OPLOG:
            if name := self._stored(piece.name):
                yield replace(piece, name=name)
        elif self._written is None:
            return
        elif isinstance(piece, Documents):
            self._spool = self._spool or tempfile.TemporaryFile()  # noqa: SIM115  closed at the oplog's end
            self._spool.writelines(piece.each)
            for operation, position in zip(operations(entries_of(piece)), self._positions, strict=False):
                if operation.verb in {"d", "drop"}:
                    self._deleted[operation.name, operation.key] = position
        elif self._spool is None:
            yield piece
        else:
            self._positions = itertools.count()
            self._spool.seek(0)
            yield from as_pieces(self._renamed(bson.decode_file_iter(self._spool, RAW)))
            self.close()

    def close(self) -> None:
        """Remove the temporary file."""
        if self._spool is not None:
            self._spool.close()

    def _renamed(self, entries: Iterable[Mapping[str, Any]]) -> Iterator[Mapping[str, Any]]:
        for entry in entries:
            if (nested := _nested(entry)) is not None:
                yield {**entry, "o": {**entry["o"], "applyOps": list(self._renamed(nested))}}
            elif (operation := _operation(entry)) is None:
                # dropDatabase would hit the live collections; each of its own has a drop before it
                if entry["op"] == "c" and "dropDatabase" not in entry["o"]:
                    yield entry
            elif self._written and not self._is_void(operation) and (name := self._written(operation)):
                if operation.key is None:
                    # o2 names the files of a new collection, and a server that has them aborts
                    rest = {field: value for field, value in entry.items() if field != "o2"}
                    body = {**operation.body, operation.verb: name.collection}
                    yield rest | {"ns": f"{name.database}.$cmd", "o": body}
                else:
                    yield {**entry, "ns": str(name)}

    def _is_void(self, operation: Operation) -> bool:
        position = next(self._positions)
        return any(position < self._deleted.get((operation.name, key), 0) for key in (operation.key, None))
