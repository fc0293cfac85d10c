"""Reads and writes the archive of mongodump, piece by piece. Pure.

An archive is a magic number and blocks of BSON documents, each ended by a terminator. The first block, the
prelude, lists the collections. Every other block starts with a header that names a collection, and either
holds some of its documents or says that there are no more.
"""

from __future__ import annotations

import json
import struct
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from typing import Any, Final, NamedTuple

import bson
from bson.errors import BSONError

from hasteward import Unproven

_MAGIC = b"\x6d\xe2\x99\x81"
_TERMINATOR = b"\xff\xff\xff\xff"
_LENGTH = struct.Struct("<i")
#: of a BSON document, with room for an oplog entry around the largest
_LENGTHS = range(5, 32 * 1024 * 1024)


class Name(NamedTuple):
    """The namespace of a collection."""

    database: str
    collection: str

    def __str__(self) -> str:
        return f"{self.database}.{self.collection}"

    @classmethod
    def of(cls, text: str) -> Name:
        """Parse ``database.collection``; only the latter may hold a dot."""
        database, _, collection = text.partition(".")
        return cls(database, collection)

    @property
    def owner(self) -> Name:
        """The time series whose documents it holds; otherwise itself."""
        return Name(self.database, self.collection.removeprefix(BUCKETS))


OPLOG: Final = Name("", "oplog")
#: the documents of a time series are in a collection with this before its name
BUCKETS: Final = "system.buckets."
#: stored JavaScript, which the tools refuse to drop
FUNCTIONS: Final = "system.js"
ACCOUNTS: Final = frozenset({Name("admin", "system.users"), Name("admin", "system.roles")})


class Kind(StrEnum):
    """Only a plain collection has a UUID and can be renamed."""

    COLLECTION = "collection"
    VIEW = "view"
    TIME_SERIES = "timeseries"


@dataclass(frozen=True)
class Collection:
    """An entry of the prelude. `entry` is its document."""

    name: Name
    entry: Mapping[str, Any]

    @cached_property
    def metadata(self) -> Mapping[str, Any]:
        """Its options, indexes and UUID, in Extended JSON."""
        found: Mapping[str, Any] = json.loads(self.entry["metadata"] or "{}")
        return found

    @property
    def options(self) -> Mapping[str, Any]:
        """What it was created with; of a view, the definition."""
        return self.metadata.get("options") or {}

    @property
    def uuid(self) -> str:
        """It stays the same when the collection is renamed."""
        return str(self.metadata.get("uuid", ""))

    @property
    def kind(self) -> Kind:
        """What it is."""
        if "timeseries" in self.options:
            return Kind.TIME_SERIES
        return Kind.VIEW if "viewOn" in self.options else Kind.COLLECTION

    def with_options(self, options: Mapping[str, Any]) -> Collection:
        """With these options added, in Extended JSON."""
        metadata = {**self.metadata, "options": {**self.options, **options}}
        return Collection(self.name, {**self.entry, "metadata": json.dumps(metadata)})


@dataclass(frozen=True, slots=True)
class Prelude:
    """What an archive holds."""

    header: Mapping[str, Any]
    collections: tuple[Collection, ...]

    @property
    def version(self) -> str:
        """That of the server."""
        return str(self.header["server_version"])

    @property
    def names(self) -> list[Name]:
        """Those of the collections."""
        return [collection.name for collection in self.collections]

    @property
    def uuids(self) -> set[str]:
        """Those of the collections."""
        return {collection.uuid for collection in self.collections}

    @property
    def has_oplog(self) -> bool:
        """Whether the writes during the dump follow the collections."""
        return OPLOG in self.names

    def without_validation(self, names: Sequence[Name]) -> Prelude:
        """These collections keep their validators, switched off."""
        off = {"validationLevel": "off"}
        changed = (one.with_options(off) if one.name in names else one for one in self.collections)
        return Prelude(self.header, tuple(changed))


@dataclass(frozen=True, slots=True)
class Documents:
    """Some documents of a collection."""

    name: Name
    each: list[bytes]


@dataclass(frozen=True, slots=True)
class End:
    """The end of a collection, with the CRC-64 of its documents."""

    name: Name
    crc: int


Piece = Prelude | Documents | End


class Reader:
    """Splits the bytes of an archive into pieces. Raises Unproven if they are not an archive."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._begun = False
        self._prelude: list[Mapping[str, Any]] | None = []
        self._header: Mapping[str, Any] | None = None
        self._unended = 0

    def feed(self, data: bytes | memoryview) -> Iterator[Piece]:
        """The pieces that are complete with `data`."""
        self._buffer += data
        if not self._begun:
            if len(self._buffer) < len(_MAGIC):
                return
            if not self._buffer.startswith(_MAGIC):
                raise _damaged("it does not begin like one")
            del self._buffer[: len(_MAGIC)]
            self._begun = True
        while True:
            documents, ended = self._take()
            try:
                yield from self._pieces(documents, ended=ended)
            except (BSONError, KeyError, IndexError) as error:
                raise _damaged(f"a header cannot be read ({error})") from error
            if not ended:
                return

    def finish(self) -> None:
        """Raises Unproven unless every collection of the prelude has ended."""
        if self._buffer or self._prelude is not None or self._header is not None or self._unended:
            raise _damaged("it ends before its last collection")

    def _take(self) -> tuple[list[bytes], bool]:
        """The whole documents of the current block, and whether its terminator has arrived."""
        documents, at, ended = [], 0, False
        with memoryview(self._buffer) as buffer:
            size = len(buffer)
            while at + _LENGTH.size <= size:
                (length,) = _LENGTH.unpack_from(buffer, at)
                if ended := length == -1:
                    at += _LENGTH.size
                    break
                if length not in _LENGTHS:
                    raise _damaged(f"a document claims to have {length} bytes")
                if at + length > size:
                    break
                documents.append(bytes(buffer[at : at + length]))
                at += length
        del self._buffer[:at]
        return documents, ended

    def _pieces(self, documents: list[bytes], *, ended: bool) -> Iterator[Piece]:
        if self._prelude is not None:
            self._prelude += map(bson.decode, documents)
            if ended:
                header, entries = self._prelude[0], self._prelude[1:]
                self._prelude, self._unended = None, len(entries)
                yield Prelude(header, tuple(Collection(_name(one), one) for one in entries))
            return
        if self._header is None and (documents or ended):
            self._header = bson.decode(documents.pop(0))
        if self._header is None:
            return
        if documents:
            yield Documents(_name(self._header), documents)
        if ended:
            header, self._header = self._header, None
            if header["EOF"]:
                self._unended -= 1
                yield End(_name(header), header["CRC"])


def _name(header: Mapping[str, Any]) -> Name:
    return Name(header["db"], header["collection"])


def _damaged(why: str) -> Unproven:
    return Unproven(f"the archive of mongodump is not whole: {why}", code="proof.end_marker")


class Writer:
    """The reverse of `Reader`. Its bytes do not depend on how the documents were split into pieces."""

    def __init__(self) -> None:
        self._open: Name | None = None
        self._begun: set[Name] = set()

    def encode(self, piece: Piece) -> bytes:
        """The next bytes of the archive."""
        if isinstance(piece, Prelude):
            entries = ({**one.entry, **_named(one.name)} for one in piece.collections)
            return b"".join((_MAGIC, bson.encode(piece.header), *map(bson.encode, entries), _TERMINATOR))
        if isinstance(piece, Documents) and piece.name == self._open:
            return b"".join(piece.each)
        if isinstance(piece, End):
            # mongorestore misses the end of an oplog that has had no block, so an empty one is written
            empty = b"" if piece.name in self._begun else self.encode(Documents(piece.name, []))
            close, self._open = _TERMINATOR if self._open else b"", None
            return empty + close + _header(piece.name, end=True, crc=piece.crc) + _TERMINATOR
        close, self._open = _TERMINATOR if self._open else b"", piece.name
        self._begun.add(piece.name)
        return b"".join((close, _header(piece.name, end=False, crc=0), *piece.each))


def _named(name: Name) -> dict[str, str]:
    return {"db": name.database, "collection": name.collection}


def _header(name: Name, *, end: bool, crc: int) -> bytes:
    return bson.encode({**_named(name), "EOF": end, "CRC": bson.Int64(crc)})
