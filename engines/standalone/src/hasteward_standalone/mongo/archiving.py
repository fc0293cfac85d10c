"""Reads the selected data with mongodump, and writes it as one archive with its catalog."""

from __future__ import annotations

import contextlib
import hashlib
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from hasteward import (
    Algorithm,
    DumpProof,
    DumpSink,
    EngineContext,
    Section,
    Selection,
    StepDone,
    rounded_size,
)
from hasteward_sql import LAG_SECONDS, SIZED, stale
from hasteward_standalone.mongo.collect.archive import (
    OPLOG,
    ArchiveWriter,
    CollectionKind,
    CollectionName,
    Documents,
    End,
    Piece,
    Prelude,
)
from hasteward_standalone.mongo.collect.client import ONE_AT_A_TIME, Client
from hasteward_standalone.mongo.collect.damage import DisruptedError
from hasteward_standalone.mongo.collect.document_sizes import DocumentSizes
from hasteward_standalone.mongo.collect.journal import (
    is_live,
    is_ours,
)
from hasteward_standalone.mongo.collect.oplog import entries_of, operations
from hasteward_standalone.mongo.collect.partial_dump import dump_without
from hasteward_standalone.mongo.collect.selection import Selector, matches


@dataclass(frozen=True, slots=True)
class Archiver:
    """Dumps the `selection` of the server that has this `listing`; with the oplog if that lists it.

    Excluded and `unread` collections are not read. With `counts_commits`, the server is asked whether it
    was written to during the dump.
    """

    context: EngineContext
    client: Client
    listing: Prelude
    selection: Selection
    unread: frozenset[CollectionName] = frozenset()
    counts_commits: bool = False

    def can_skip(self) -> bool:
        """Return whether a dump can leave collections unread. With an oplog, that takes mongoexport."""
        return not self.listing.has_oplog or self.client.can_export(self.context)

    def reads_only_selection(self) -> bool:
        """Return whether what the selection leaves out is not even read."""
        return self._skips_excluded() or bool(self.client.readable or self._database_option())

    def _skips_excluded(self) -> bool:
        return bool(self.selection.exclude_table_data) and self.can_skip()

    def _database_option(self) -> list[str]:
        """Return ``--db`` if mongodump can make the selection itself: a single database, without an oplog.

        Otherwise, return no option: everything is dumped, and the archive is filtered here.
        """
        databases = self.selection.databases
        return [f"--db={databases[0]}"] if len(databases) == 1 and not self.listing.has_oplog else []

    def saves(self, name: CollectionName) -> bool:
        """Return whether this is a user's collection whose documents are saved."""
        return is_live(name) and not (name.is_temporary or self._leaves_out(name))

    def _leaves_out(self, name: CollectionName) -> bool:
        selection = self.selection
        is_excluded = any(matches(name, pattern) for pattern in selection.exclude_table_data)
        return is_excluded or name in self.unread or not selection.holds(name.database) or is_ours(name)

    def read(self, take: Callable[[Piece], None]) -> None:
        """Run mongodump, and pass each piece to `take`. These may include what is not selected."""
        has_oplog = self.listing.has_oplog
        if self.unread or self.client.readable or self._skips_excluded():
            dump_without(self.context, self.client, take, skips=self._leaves_out, with_oplog=has_oplog)
        else:
            oplog = ["--oplog"] if has_oplog else []
            self.client.dump(self.context, take, ONE_AT_A_TIME, *oplog, *self._database_option())

    def write(self, sink: DumpSink, watch: Callable[[Piece], None] = lambda _: None) -> DumpProof:
        """Write the archive to `sink`, as the backup's only section, and show each piece to `watch`.

        Report a gap if the oplog shows that this member lags.
        """
        context = self.context
        selection = self.selection
        writer = ArchiveWriter()
        digest = hashlib.sha256()
        contents = _CatalogBuilder()
        selector = Selector(
            lambda name: selection.holds(name.database), selection.exclude_table_data, self.unread
        )
        needs_filter = selection or self.unread or any(map(is_ours, self.listing.names))

        def take(dumped: Piece) -> None:
            """Filter a piece from mongodump, count it for the catalog, and write it to the sink."""
            if isinstance(dumped, Documents) and dumped.name == OPLOG:
                contents.note_writes(dumped)
            for piece in selector.select(dumped) if needs_filter else (dumped,):
                contents.note(piece)
                watch(piece)
                data = writer.encode(piece)
                digest.update(data)
                sink.write(data)

        begun = context.clock.now()
        with contextlib.closing(selector):
            self.read(take)
        # even an idle primary writes to the oplog every ten seconds
        if contents.reached and (begun - contents.reached).total_seconds() > LAG_SECONDS:
            why = f"the oplog of this member ends at {contents.reached:%Y-%m-%d %H:%M} UTC"
            context.reporter.emit(stale("lag", why, "let it catch up"))
        context.reporter.emit(
            StepDone("dump", f"archive: {rounded_size(sink.position)}, proven complete", routine=True)
        )
        section = Section("archive", "", 0, sink.position, Algorithm.SHA256, digest.hexdigest())
        return DumpProof(str(self.client), self.listing.version, (section,), contents.catalog(selector))


class _CatalogBuilder:
    """Collects the catalog of a dump: the size of each collection, and the databases written meanwhile."""

    def __init__(self) -> None:
        self._sizes: Counter[CollectionName] = Counter()
        self._documents = DocumentSizes()
        self._views: set[CollectionName] = set()
        self._written: set[str] = set()
        self._is_first_entry = True
        #: the time of the last entry of the oplog
        self.reached: datetime | None = None

    def note_writes(self, oplog: Documents) -> None:
        """Record which databases were written during the dump, and the time that the oplog has reached.

        The first entry is the last write before the dump. It counts only if its transaction was still open.
        """
        for entry in entries_of(oplog):
            if not self._is_first_entry or {"partialTxn", "prepare"} & entry.get("o", {}).keys():
                self._written.update(operation.name.database for operation in operations([entry]))
            self._is_first_entry = False
            self.reached = entry["ts"].as_datetime()

    def note(self, piece: Piece) -> None:
        """Count a piece towards the sizes of the collections, including collections that the oplog creates.

        Raise DisruptedError if the oplog shows that a collection was renamed during the dump.
        """
        if isinstance(piece, Prelude):
            self._sizes.update({collection.name: 0 for collection in piece.collections})
            self._views = {
                collection.name for collection in piece.collections if collection.kind is CollectionKind.VIEW
            }
        elif isinstance(piece, Documents) and piece.name != OPLOG:
            self._sizes[piece.name] += self._documents.add(piece)
        elif isinstance(piece, End):
            self._documents.end(piece.name)
        elif isinstance(piece, Documents):
            for operation in operations(entries_of(piece)):
                if operation.verb == "create":
                    self._sizes[operation.name] += 0
                elif operation.verb == "renameCollection":  # newer tools refuse this themselves
                    raise DisruptedError(f"{operation.name.collection} was renamed during the dump")

    def catalog(self, selector: Selector) -> dict[str, Any]:
        """Return the manifest's catalog, with the sizes of the databases and of the largest collections.

        ``written`` lists the databases that need the oplog to be consistent, and ``without_rows`` the
        collections that were saved without documents.
        """
        databases: dict[str, Any] = {}
        for rank, (name, size) in enumerate(self._sizes.most_common()):
            if is_live(name) and not name.is_temporary:
                entry = databases.setdefault(name.database, {"bytes": 0, "sizes": {}, "documents": {}})
                entry["bytes"] += size
                if name not in self._views:
                    entry["documents"][name.owner.collection] = str(self._documents.of(name))
                if rank < SIZED:
                    entry["sizes"][name.collection] = size
        catalog: dict[str, Any] = {"databases": databases}
        if OPLOG in self._sizes:
            catalog["written"] = sorted(self._written & databases.keys())
        for name in filter(selector.empties, sorted({name.owner for name in self._sizes} - self._views)):
            catalog.setdefault("without_rows", {}).setdefault(name.database, []).append(name.collection)
        return catalog
