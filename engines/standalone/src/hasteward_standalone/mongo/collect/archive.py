"""Reads and writes the archive of mongodump, piece by piece. Pure.

An archive is a magic number and blocks of BSON documents, each ended by a terminator. The first block, the
prelude, lists the collections. Every other block starts with a header that names a collection, and either
holds some of its documents or says that there are no more.
"""

from __future__ import annotations

import json
import re
import struct
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import cached_property
from typing import Any, Final, NamedTuple

import bson
from bson.errors import BSONError

from hasteward import Unproven

_MAGIC = b"\x6d\xe2\x99\x81"
_TERMINATOR = b"\xff\xff\xff\xff"
_LENGTH = struct.Struct("<i")
#: the valid lengths of a BSON document, with room for an oplog entry around the largest
_LENGTHS = range(5, 32 * 1024 * 1024)
#: From these releases of both on, an archive has the documents of a time series under its own name.
_PLAIN_SERIES_SERVER, _PLAIN_SERIES_TOOLS = (8, 3), (100, 16)


class CollectionName(NamedTuple):
    """The namespace of a collection."""

    database: str
    collection: str

    def __str__(self) -> str:
        return f"{self.database}.{self.collection}"

    @classmethod
    def of(cls, text: str) -> CollectionName:
        """Parse ``database.collection``; only the latter may hold a dot."""
        database, _, collection = text.partition(".")
        return cls(database, collection)

    @property
    def owner(self) -> CollectionName:
        """The name by which users know this collection.

        A time series X stores its documents in ``system.buckets.X``, whose owner is X. Any other name is its
        own owner.
        """
        return CollectionName(self.database, self.collection.removeprefix(BUCKETS))

    @property
    def is_temporary(self) -> bool:
        """Whether the server has made this collection for a running ``$out``, and will rename it."""
        return self.owner.collection.startswith("tmp.agg_out.")

    @property
    def buckets(self) -> CollectionName:
        """The collection in which the server stores the documents of a time series with this name."""
        return CollectionName(self.database, BUCKETS + self.collection)


OPLOG: Final = CollectionName("", "oplog")
#: the documents of a time series are in a collection with this before its name
BUCKETS: Final = "system.buckets."
#: stored JavaScript, which the tools refuse to drop
FUNCTIONS: Final = "system.js"
ACCOUNTS: Final = frozenset(
    {CollectionName("admin", "system.users"), CollectionName("admin", "system.roles")}
)


class CollectionKind(StrEnum):
    """The kind of a collection. Only a plain collection has a UUID and can be renamed."""

    COLLECTION = "collection"
    VIEW = "view"
    TIME_SERIES = "timeseries"


@dataclass(frozen=True)
class Collection:
    """A collection as the prelude lists it. `entry` is its document there."""

    name: CollectionName
    entry: Mapping[str, Any]

    @cached_property
    def metadata(self) -> Mapping[str, Any]:
        """The collection's options, indexes and UUID, in Extended JSON."""
        metadata: Mapping[str, Any] = json.loads(self.entry["metadata"] or "{}")
        return metadata

    @property
    def options(self) -> Mapping[str, Any]:
        """The options that the collection was created with; for a view, its definition."""
        return self.metadata.get("options") or {}

    @property
    def uuid(self) -> str:
        """The collection's UUID, which survives a rename; "" for views and time series."""
        return str(self.metadata.get("uuid", ""))

    @property
    def kind(self) -> CollectionKind:
        """Whether this is a plain collection, a view or a time series."""
        if "timeseries" in self.options:
            return CollectionKind.TIME_SERIES
        return CollectionKind.VIEW if "viewOn" in self.options else CollectionKind.COLLECTION

    def with_options(self, options: Mapping[str, Any]) -> Collection:
        """Return a copy of the collection with these options (in Extended JSON) added."""
        metadata = {**self.metadata, "options": {**self.options, **options}}
        return Collection(self.name, {**self.entry, "metadata": json.dumps(metadata)})


@dataclass(frozen=True, slots=True)
class Prelude:
    """The first block of an archive: a header, and the list of its collections."""

    header: Mapping[str, Any]
    collections: tuple[Collection, ...]

    @property
    def version(self) -> str:
        """The version of the server that was dumped."""
        return str(self.header["server_version"])

    @property
    def names(self) -> list[CollectionName]:
        """The names of all collections in the archive."""
        return [collection.name for collection in self.collections]

    @property
    def uuids(self) -> set[str]:
        """The UUIDs of all collections in the archive."""
        return {collection.uuid for collection in self.collections}

    @property
    def has_oplog(self) -> bool:
        """Whether the archive ends with an oplog, which has the writes made during the dump."""
        return OPLOG in self.names

    @property
    def time_series(self) -> set[CollectionName]:
        """The names of the time series."""
        return {entry.name for entry in self.collections if entry.kind is CollectionKind.TIME_SERIES}

    def name_of_buckets(self, series: CollectionName) -> CollectionName:
        """Return the name that the tools and the server of this archive use for a time series' documents."""
        has_new_tools = _is_at_least(str(self.header.get("tool_version")), _PLAIN_SERIES_TOOLS)
        if has_new_tools and _is_at_least(self.version, _PLAIN_SERIES_SERVER):
            return series
        return series.buckets

    def without_validation(self, names: Sequence[CollectionName]) -> Prelude:
        """Return a prelude in which the named collections keep their validators, but switched off.

        This lets a login that cannot bypass validation load documents which a validator would reject.
        """
        off = {"validationLevel": "off"}
        changed = (
            collection.with_options(off) if collection.name in names else collection
            for collection in self.collections
        )
        return Prelude(self.header, tuple(changed))


@dataclass(frozen=True, slots=True)
class Documents:
    """A batch of documents of one collection, as raw BSON."""

    name: CollectionName
    documents: list[bytes]


@dataclass(frozen=True, slots=True)
class End:
    """The end of a collection, with the CRC-64 of its documents."""

    name: CollectionName
    crc: int


Piece = Prelude | Documents | End


def _is_at_least(version: str, release: tuple[int, int]) -> bool:
    """Return whether `version` is that release or a later one. A build without a number counts as later."""
    match = re.match(r"(\d+)\.(\d+)", version)
    return match is None or (int(match[1]), int(match[2])) >= release


def readable_by(target: Prelude, pieces: Iterable[Piece]) -> Iterator[Piece]:
    """Yield an archive with its time series as the tools and the server that listed `target` expect them.

    Some releases of mongorestore go by the server's version, and others by that in the archive. So the
    archive's is moved to the same side of the release at which the names have changed.
    """
    is_new_server = _is_at_least(target.version, _PLAIN_SERIES_SERVER)
    series: set[CollectionName] = set()
    for piece in pieces:
        if isinstance(piece, Prelude):
            series = piece.time_series
            if series and _is_at_least(piece.version, _PLAIN_SERIES_SERVER) != is_new_server:
                version = "8.3.0" if is_new_server else "8.2.0"
                yield replace(piece, header={**piece.header, "server_version": version})
            else:
                yield piece
        elif piece.name.owner in series:
            yield replace(piece, name=target.name_of_buckets(piece.name.owner))
        else:
            yield piece


class ArchiveReader:
    """Splits the bytes of an archive into pieces. Raises Unproven if they are not an archive."""

    def __init__(self) -> None:
        self._buffer = bytearray()
        self._begun = False
        # the documents of the first block so far; None once that block is complete
        self._prelude: list[Mapping[str, Any]] | None = []
        # the header of the block that is being read; None between blocks
        self._header: Mapping[str, Any] | None = None
        self._unfinished_collections = 0

    def feed(self, data: bytes | memoryview) -> Iterator[Piece]:
        """Take the next bytes of the archive, and yield the pieces that are now complete."""
        self._buffer += data
        if not self._begun:
            if len(self._buffer) < len(_MAGIC):
                return
            if not self._buffer.startswith(_MAGIC):
                raise _damaged_archive_error("its header is missing")
            del self._buffer[: len(_MAGIC)]
            self._begun = True
        while True:
            documents, ended = self._take_documents()
            try:
                yield from self._pieces(documents, ended=ended)
            except (BSONError, KeyError, IndexError) as error:
                raise _damaged_archive_error(f"a header cannot be read ({error})") from error
            if not ended:
                return

    def finish(self) -> None:
        """Raise Unproven unless every collection of the prelude has ended."""
        if (
            self._buffer
            or self._prelude is not None
            or self._header is not None
            or self._unfinished_collections
        ):
            raise _damaged_archive_error("it ends before its last collection")

    def _take_documents(self) -> tuple[list[bytes], bool]:
        """Remove the complete documents of the current block from the buffer.

        Return the documents, and whether the block's terminator (a length of -1) has arrived.
        """
        documents = []
        offset = 0
        ended = False
        with memoryview(self._buffer) as buffer:
            size = len(buffer)
            while offset + _LENGTH.size <= size:
                (length,) = _LENGTH.unpack_from(buffer, offset)
                if length == -1:
                    ended = True
                    offset += _LENGTH.size
                    break
                if length not in _LENGTHS:
                    raise _damaged_archive_error(f"a document claims to have {length} bytes")
                if offset + length > size:
                    break
                documents.append(bytes(buffer[offset : offset + length]))
                offset += length
        del self._buffer[:offset]
        return documents, ended

    def _pieces(self, documents: list[bytes], *, ended: bool) -> Iterator[Piece]:
        """Turn documents of the current block into pieces. `ended` means that the block is complete.

        The first block is collected until it ends, and becomes the prelude. In any other block, the first
        document is a header that names the collection.
        """
        if self._prelude is not None:
            self._prelude += map(bson.decode, documents)
            if ended:
                header = self._prelude[0]
                entries = self._prelude[1:]
                self._prelude = None
                self._unfinished_collections = len(entries)
                yield Prelude(header, tuple(Collection(_name_in(entry), entry) for entry in entries))
            return
        if self._header is None and (documents or ended):
            self._header = bson.decode(documents.pop(0))
        if self._header is None:
            return
        if documents:
            yield Documents(_name_in(self._header), documents)
        if ended:
            header = self._header
            self._header = None
            if header["EOF"]:
                self._unfinished_collections -= 1
                yield End(_name_in(header), header["CRC"])


def _name_in(header: Mapping[str, Any]) -> CollectionName:
    return CollectionName(header["db"], header["collection"])


def _damaged_archive_error(why: str) -> Unproven:
    return Unproven(f"the archive of mongodump is incomplete: {why}", code="proof.end_marker")


class ArchiveWriter:
    """Encodes pieces as an archive. The bytes do not depend on how the documents were split into pieces."""

    def __init__(self) -> None:
        self._open_collection: CollectionName | None = None
        self._begun: set[CollectionName] = set()

    def encode(self, piece: Piece) -> bytes:
        """Return the bytes for the next piece. Successive documents of a collection share a block."""
        if isinstance(piece, Prelude):
            entries = (
                {**collection.entry, **_name_fields(collection.name)} for collection in piece.collections
            )
            return b"".join((_MAGIC, bson.encode(piece.header), *map(bson.encode, entries), _TERMINATOR))
        if isinstance(piece, Documents) and piece.name == self._open_collection:
            return b"".join(piece.documents)
        if isinstance(piece, End):
            # mongorestore misses the end of an oplog that has had no block, so an empty block is written
            empty = b"" if piece.name in self._begun else self.encode(Documents(piece.name, []))
            return empty + self._close_block() + _header(piece.name, end=True, crc=piece.crc) + _TERMINATOR
        terminator = self._close_block()
        self._open_collection = piece.name
        self._begun.add(piece.name)
        return b"".join((terminator, _header(piece.name, end=False, crc=0), *piece.documents))

    def _close_block(self) -> bytes:
        """End the open block of documents and return its terminator; no bytes if no block is open."""
        terminator = _TERMINATOR if self._open_collection else b""
        self._open_collection = None
        return terminator


def _name_fields(name: CollectionName) -> dict[str, str]:
    return {"db": name.database, "collection": name.collection}


def _header(name: CollectionName, *, end: bool, crc: int) -> bytes:
    """Encode the header of a block. With `end`, it says that the collection has no more documents."""
    return bson.encode({**_name_fields(name), "EOF": end, "CRC": bson.Int64(crc)})
