"""What the dumps of other tools have in common: their kinds, their text and the names of their databases."""

from __future__ import annotations

import codecs
import re
from collections.abc import Collection, Iterable, Iterator
from enum import StrEnum
from functools import partial
from io import BufferedReader

from hasteward import DumpFile, EngineContext, InvalidInput, Warned, some_of

#: the size of one read
CHUNK_BYTES = 1024 * 1024
UNPACK_HINT = "name one dump; take it out of a tar first, such as: tar -xf backup.tar.gz shop.sql"
_HEAD_BYTES = 1024
_UTF16 = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)


class DumpKind(StrEnum):
    """What a file is, by its first bytes."""

    POSTGRESQL_TEXT = "an SQL dump of PostgreSQL"
    POSTGRESQL_CUSTOM = "an archive of pg_dump"
    TAR = "a directory or a tar"
    MYSQL_TEXT = "an SQL dump of MariaDB or MySQL"
    MONGODB_ARCHIVE = "an archive of mongodump"
    TEXT = "text"
    EMPTY = "empty"
    OTHER = "neither SQL nor an archive of pg_dump or mongodump"


_SIGNS = (
    (DumpKind.EMPTY, rb"\s*\Z"),
    (DumpKind.POSTGRESQL_CUSTOM, rb"PGDMP"),
    (DumpKind.MONGODB_ARCHIVE, rb"\x6d\xe2\x99\x81"),
    (DumpKind.TAR, rb".{257}ustar"),
    (DumpKind.OTHER, rb".*[\0-\x08]"),
    (DumpKind.POSTGRESQL_TEXT, rb".*^-- PostgreSQL database"),
    (DumpKind.MYSQL_TEXT, rb".*^(?:-- (?:MySQL|MariaDB) dump|/\*M?!\d)"),
    (DumpKind.TEXT, rb""),
)


def kind_of(file: DumpFile, stream: BufferedReader, accepted: Collection[DumpKind], product: str) -> DumpKind:
    """Return the kind of the opened `file`. Raise InvalidInput unless the `product` can load it."""
    head = stream.peek(_HEAD_BYTES)[:_HEAD_BYTES]
    if head.startswith(_UTF16):
        head = head.decode("utf-16", "ignore").encode()
    head = head.removeprefix(codecs.BOM_UTF8)
    kind = next(kind for kind, sign in _SIGNS if re.match(sign, head, re.DOTALL | re.MULTILINE))
    if kind is DumpKind.OTHER:
        raise InvalidInput(
            f"{file.name} is {kind}",
            hint="gzip, bzip2, xz and zstd are read; unpack or decrypt anything else into a pipe, such as:"
            " unzip -p dump.zip | hasteward import -",
            code="import.format",
        )
    if kind not in accepted:
        is_packed = kind is DumpKind.TAR
        raise InvalidInput(
            f"{file.name} is {kind}, and no dump that {product} can load",
            hint=UNPACK_HINT if is_packed else "name another file, or the cluster that it belongs to",
            code="import.format",
        )
    return kind


def sql_text(stream: BufferedReader) -> Iterator[bytes]:
    """Yield SQL as the dump program wrote it, without the byte order mark and line ends of Windows."""
    head = stream.peek(_HEAD_BYTES)[:_HEAD_BYTES]
    chunks: Iterator[bytes] = iter(partial(stream.read, CHUNK_BYTES), b"")
    if head.startswith(_UTF16):
        head = head.decode("utf-16", "ignore").encode()
        chunks = (text.encode() for text in codecs.iterdecode(chunks, "utf-16", "replace"))
    elif head.startswith(codecs.BOM_UTF8):
        stream.read(len(codecs.BOM_UTF8))
    return _without_carriage_returns(chunks) if re.match(rb"[^\n]*\r\n", head) else chunks


def _without_carriage_returns(chunks: Iterator[bytes]) -> Iterator[bytes]:
    held = b""
    for chunk in chunks:
        text = held + chunk
        held = b"\r" if text.endswith(b"\r") else b""
        yield text.removesuffix(held).replace(b"\r\n", b"\n")
    yield held


def missing_name(file: DumpFile) -> InvalidInput:
    """Return the error for a dump that does not say to which database its tables belong."""
    return InvalidInput(
        f"{file.name} does not name its database", hint="add --database NAME", code="import.database"
    )


def require_no_name(file: DumpFile, database: str, own: Collection[str]) -> None:
    """Raise InvalidInput if a dump with its `own` names has no database, or another than ``--database``."""
    if not own:
        raise InvalidInput(
            f"{file.name} holds no database",
            hint="roles and accounts are imported together with the SQL of a database:"
            " cat roles.sql shop.sql | hasteward import -",
            code="import.empty",
        )
    if database and list(own) != [database]:
        raise InvalidInput(
            f"--database is for a dump that names none, but {file.name} has {some_of(list(own))}",
            hint="omit it; a restore then selects a database with --database, and renames it with --as",
            code="import.database",
        )


def warn_of_open_end(context: EngineContext, file: DumpFile) -> None:
    """Warn of SQL that has no closing line, so that a cut between two statements would not show."""
    text = f"{file.name} has no closing line of a dump program, so nothing shows whether its end is missing"
    context.reporter.emit(Warned("import.open_end", text))


def in_large_pieces(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Join lines and statements, because each piece that is sent costs a system call."""
    joined = bytearray()
    for piece in pieces:
        joined += piece
        if len(joined) >= CHUNK_BYTES:
            yield bytes(joined)
            joined.clear()
    yield bytes(joined)
