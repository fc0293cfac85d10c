"""Turns an archive of mongodump into a backup, by way of a scratch server."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from io import BufferedReader

from hasteward import (
    DumpFile,
    DumpProof,
    DumpSink,
    EngineContext,
    ForeignDump,
    RunFailed,
    ScratchServer,
    Selection,
    Unproven,
    cut_dump,
    not_loaded,
)
from hasteward_sql import MIB, DumpKind, kind_of, require_no_name
from hasteward_standalone.mongo.archiving import Archiver
from hasteward_standalone.mongo.collect.archive import ArchiveReader, Documents, Piece, Prelude, readable_by
from hasteward_standalone.mongo.collect.journal import databases_of
from hasteward_standalone.mongo.drill import MongoScratch

_FAILURE = re.compile(r"Failed: (.*)")


def read_foreign(file: DumpFile, database: str) -> ForeignDump:
    """Read the archive in `file` to its end, and return how it is imported. `database` is ``--database``."""
    with file.open() as stream:
        kind_of(file, stream, {DumpKind.MONGODB_ARCHIVE}, "MongoDB")
        pieces = _pieces(file, stream)
        prelude = next(pieces)
        assert isinstance(prelude, Prelude)  # noqa: S101  it is the first; for the type checker
        size = sum(sum(map(len, piece.documents)) for piece in pieces if isinstance(piece, Documents))
    databases = databases_of(prelude)
    require_no_name(file, database, databases)
    is_whole_server = any(name.database == "admin" for name in prelude.names)
    return ForeignDump(
        str(prelude.header.get("server_version", "")),
        size,
        () if is_whole_server else tuple(databases),
        _Import(file, prelude).convert,
    )


def _pieces(file: DumpFile, stream: BufferedReader) -> Iterator[Piece]:
    reader = ArchiveReader()
    try:
        for chunk in iter(partial(stream.read, MIB), b""):
            yield from reader.feed(chunk)
        reader.finish()
    except Unproven as error:
        if error.code != "proof.end_marker":
            raise
        raise cut_dump(file, error.message.partition(": ")[2]) from error


@dataclass(frozen=True, slots=True)
class _Import:
    file: DumpFile
    prelude: Prelude

    def convert(self, _: EngineContext, scratch: ScratchServer, sink: DumpSink) -> DumpProof:
        assert isinstance(scratch, MongoScratch)  # noqa: S101  the engine's own; for the type checker
        context, client = scratch.context, scratch.client
        options = ["--stopOnError", "--bypassDocumentValidation"]
        if self.prelude.has_oplog:
            options.append("--oplogReplay")
        with self.file.open() as stream:
            pieces = readable_by(client.listing(context), _pieces(self.file, stream))
            try:
                client.load(context, pieces, *options, what="the load")
            except RunFailed as error:
                if first := _FAILURE.search(error.program_stderr or error.message):
                    raise not_loaded(self.file, first[1]) from None
                raise
        proof = Archiver(context, client, client.listing(context), Selection()).write(sink)
        return replace(proof, member=self.file.name)
