"""pg_dump's custom, directory and tar formats, which the scratch server's pg_restore turns into SQL."""

from __future__ import annotations

import contextlib
import gzip
import re
import tarfile
import zlib
from collections.abc import Iterator
from compression import zstd
from dataclasses import dataclass
from functools import partial
from io import BufferedReader, BytesIO
from posixpath import basename
from typing import IO

from hasteward import (
    DumpFile,
    EngineContext,
    InvalidInput,
    RunFailed,
    cut_dump,
    not_loaded,
    start_download,
    upload,
)
from hasteward_sql.foreign import CHUNK_BYTES, UNPACK_HINT, DumpKind
from hasteward_sql.postgresql.collect.client import Login, one_line
from hasteward_sql.postgresql.facts.encoding import decoded
from hasteward_sql.postgresql.facts.statements import Part
from hasteward_sql.postgresql.foreign.outline import SqlOutline

_CONTENTS = "toc.dat"
_MEMBER = re.compile(r"toc\.dat|blobs(_\d+)?\.toc(\.\w+)?|(blob_)?\d+\.dat(\.gz|\.zst|\.lz4)?")
_ROWS = re.compile(r"\d+\.dat")
#: The table of contents is not compressed. So much of it is searched for what the server must have.
_CONTENTS_BYTES = 64 * 1024 * 1024
_NEEDS = re.compile(rb"(?:CREATE EXTENSION |CREATE DATABASE )[^\n\0]{1,500};")
#: how many times larger the rows are taken to be than a compressed archive
_EXPANSION = 5
#: since this version of the format, one byte names the compression
_COMPRESSION_BYTE_SINCE = 15
_DATE_FIELDS = 7
#: $1 is the folder for the archive; a tar comes on standard input
# shellcheck shell=sh
_UNPACK = 'mkdir -m 700 "$1" && cd "$1" && exec tar -xf -'
# shellcheck shell=sh
_STORE = 'exec cat >"$1"'
#: $1 is the archive, then come options. The archive of a newer pg_dump needs a newer pg_restore.
_TO_SQL = """a=$1; shift
for p in pg_restore /usr/lib/postgresql/*/bin/pg_restore; do
  "$p" -l "$a" >/dev/null 2>&1 && exec "$p" "$@" -f - "$a"
done
exec pg_restore "$@" -f - "$a"
"""


@dataclass(frozen=True, slots=True)
class Archive:
    """An archive of one `database`."""

    file: DumpFile
    kind: DumpKind
    database: str
    outline: SqlOutline

    @contextlib.contextmanager
    def sql(
        self, context: EngineContext, login: Login, path: str, *, creates: bool
    ) -> Iterator[Iterator[bytes]]:
        """Copy the archive to `path` beside the scratch server, and yield its SQL.

        With `creates`, that begins with the database and its properties.
        """
        with self.file.open() as stream:
            if self.kind is DumpKind.TAR:
                script, chunks = _UNPACK, _flat_tar(self.file, stream)
            else:
                script, chunks = _STORE, iter(partial(stream.read, CHUNK_BYTES), b"")
            argv = ["sh", "-c", script, "sh", path]
            upload(context, login.place, argv, chunks, what="copying the archive", algorithm=login.algorithm)
        argv = ["env", "LC_ALL=C", "sh", "-c", _TO_SQL, "sh", path, *(["--create"] if creates else [])]
        with start_download(
            context, login.place, argv, what="pg_restore", algorithm=login.algorithm
        ) as started:
            yield self._explained(started.pieces(login.algorithm))

    def _explained(self, sql: Iterator[bytes]) -> Iterator[bytes]:
        try:
            yield from sql
        except RunFailed as error:
            said = one_line(error.program_stderr)
            if re.search("end of file|could not open input file", said):
                raise cut_dump(self.file, said) from error
            if said:
                raise not_loaded(self.file, said) from error
            raise


def read_archive(file: DumpFile, stream: BufferedReader, kind: DumpKind) -> Archive:
    """Read an archive to its end. Raise if it is none of pg_dump, or is seen to be incomplete."""
    if kind is DumpKind.TAR:
        contents, size = _check_tar(file, stream)
    else:
        contents = stream.read(_CONTENTS_BYTES)
        size = (len(contents) + sum(map(len, iter(partial(stream.read, CHUNK_BYTES), b"")))) * _EXPANSION
    try:
        database, version = _header(BytesIO(contents))
    except IndexError as error:
        raise cut_dump(file, "it ends within its header") from error
    outline = SqlOutline(version=version)
    if encoding := re.search(rb"SET client_encoding = '\w+';\n", contents):
        outline.take(Part.STATEMENT, encoding[0])
    for statement in _NEEDS.findall(contents):
        outline.take(Part.STATEMENT, statement)
    outline.size = size
    return Archive(file, kind, database, outline)


def _header(contents: BytesIO) -> tuple[str, str]:
    """Return the database and the server's version from the start of an archive."""
    header = contents.read(11)
    minor, integer_size = header[6], header[8]

    def integer() -> int:
        is_negative = contents.read(1)[0]
        value = int.from_bytes(contents.read(integer_size), "little")
        return 0 if is_negative else value

    contents.read(1 if minor >= _COMPRESSION_BYTE_SINCE else 1 + integer_size)
    for _ in range(_DATE_FIELDS):
        integer()
    database = decoded(contents.read(integer()))
    version = decoded(contents.read(integer()))
    return database, version.partition(" ")[0]


def _members(file: DumpFile, stream: BufferedReader) -> Iterator[tuple[tarfile.TarInfo, IO[bytes]]]:
    """Yield the files of pg_dump in a tar, with only their names and sizes, so that no path leads out."""
    try:
        with tarfile.open(fileobj=stream, mode="r|") as tar:
            for member in tar:
                name = basename(member.name)
                content = tar.extractfile(member) if member.isfile() and _MEMBER.fullmatch(name) else None
                if content:
                    plain = tarfile.TarInfo(name)
                    plain.size = member.size
                    yield plain, content
    except tarfile.TarError as error:
        raise cut_dump(file, str(error)) from error


def _check_tar(file: DumpFile, stream: BufferedReader) -> tuple[bytes, int]:
    """Return the table of contents in a tar, and the size of its data.

    pg_restore takes a file of rows that is cut for a whole one, so each is checked here.
    """
    contents = []
    size = 0
    for member, content in _members(file, stream):
        try:
            if member.name == _CONTENTS:
                contents.append(content.read(_CONTENTS_BYTES))
                continue
            length, end = _length_and_end(member.name, content)
        except (EOFError, tarfile.TarError, gzip.BadGzipFile, zlib.error, zstd.ZstdError) as error:
            raise cut_dump(file, f"{member.name} cannot be read to its end ({error})") from error
        is_compared = _ROWS.match(member.name) and not member.name.endswith(".lz4")
        if is_compared and end != b"\n\n":
            raise cut_dump(file, f"{member.name} ends within the rows of a table")
        size += length
    if len(contents) != 1 or not contents[0].startswith(b"PGDMP"):
        held = "several dumps" if contents[1:] else "no dump"
        raise InvalidInput(
            f"{file.name} holds {held} in pg_dump's directory format",
            hint=UNPACK_HINT,
            code="import.format",
        )
    return contents[0], size


def _length_and_end(name: str, content: IO[bytes]) -> tuple[int, bytes]:
    """Return the length of a file without its compression, and its last two bytes."""
    read = content.read
    if name.endswith(".gz"):
        read = gzip.GzipFile(fileobj=content).read
    elif name.endswith(".zst"):
        read = zstd.ZstdFile(content).read
    length = 0
    end = b""
    while chunk := read(CHUNK_BYTES):
        length += len(chunk)
        end = (end + chunk[-2:])[-2:]
    return length, end


def _flat_tar(file: DumpFile, stream: BufferedReader) -> Iterator[bytes]:
    """Yield a tar with only the files of pg_dump, and without their folders."""
    for member, content in _members(file, stream):
        yield member.tobuf()
        yield from iter(partial(content.read, CHUNK_BYTES), b"")
        yield bytes(-member.size % tarfile.BLOCKSIZE)
    yield bytes(2 * tarfile.BLOCKSIZE)
