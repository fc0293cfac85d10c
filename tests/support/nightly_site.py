"""A toy server whose databases or files change, and that is backed up night after night."""

from __future__ import annotations

import heapq
import json
import zlib
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from hasteward import Algorithm, DumpProof, Gap, Identity, Known, SectionWriter, hookimpl
from hasteward.domain.backups.history import open_gaps
from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.errors import DependencyError, SourceLost
from hasteward.domain.snapshots.gaps import gaps_tag, stored_gaps
from hasteward.domain.snapshots.listing import SnapshotEntry, entries
from hasteward.domain.snapshots.selection import Selection
from hasteward.pipelines.backup.gaps import record_acceptance
from hasteward.pipelines.backup.run import BackupOptions, BackupResult, backup
from hasteward.testing import ToyWorld
from hasteward_commands.prune.leftovers import leftovers, spent_pins
from hasteward_commands.prune.rules import decide
from hasteward_testing.toy.engine import ToyEngine

ROW_BYTES = 50
LIVE = Gap("toy.live", "a file was read while it was written", "app.db")


def unreadable(name: str) -> Gap:
    return Gap("toy.denied", f"{name} cannot be read", name, missing=True, database=name.partition(".")[0])


def without(*names: str) -> Selection:
    return Selection(exclude_databases=names)


class Server(ToyEngine):
    """A toy engine that dumps `databases`, each with a table ``t``, or `files`. Both map names to sizes."""

    databases: dict[str, int]
    #: the tables of some databases, each with the ids of its rows; they add to the size of the database
    tables: dict[str, dict[str, Sequence[int]]]
    #: the tables of `main` whose rows the dump leaves out
    unread: tuple[str, ...] = ()
    #: further tables that the catalog lists in each database
    listed_tables: tuple[str, ...] = ()
    referenced: tuple[str, ...] = ()
    cyclic: tuple[str, ...] = ()
    #: the checksums of the columns of some tables
    columns: dict[str, str]
    #: changes the values of all rows, but not their keys
    revision = ""
    #: the bytes of a row of some tables
    widths: Mapping[str, int] = {}
    #: 0.2.3 did not count rows or sample keys
    counts_rows = True
    has_keys = True
    files: dict[str, int] | None = None
    #: those of `files` that are a path of the backup by themselves
    single_files: tuple[str, ...] = ()
    #: the size and the path's checksum of the largest file of some folders; other entries are plain files
    largest: dict[str, tuple[int, int]]
    #: the checksum of the first bytes of some of those files
    heads: dict[str, int]
    #: when some of the files were written
    written: dict[str, int]
    #: 0.2.0 did not record the sizes of files, and 0.2.1 not those of tables
    measures = True
    #: whether the member leaves during the next dump
    leaves = False
    #: whether the server says that it has no user data
    is_empty = False
    has_identifiers = True

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        identity = super().identify(context, cluster) if self.has_identifiers else Identity()
        return replace(identity, data=Known(value=False, source="a query")) if self.is_empty else identity

    @hookimpl
    def dump(self, context: Any, cluster: Any, sink: Any, options: Any) -> DumpProof:
        if self.leaves:
            self.leaves = False
            context.reporter.emit(LIVE)
            raise SourceLost("the member has left")
        gaps: Any = self.events
        for gap in gaps:
            context.reporter.emit(gap)
        # The fake repository derives an id from the content, which must therefore differ between nights.
        filler = bytes([context.clock.now().toordinal() % 256])
        if self.files is not None:
            writer = SectionWriter(context, sink, Algorithm.BLAKE2B_256)
            proof = _dump_files(writer, self.files, self.single_files, filler)
            proof.catalog["samples"] = {name: self._file_sample(name) for name in self.written}
            return proof if self.measures else replace(proof, file_sizes={})
        selected = {name for name in self.databases if options.selection.holds(name)}
        missing = {gap.subject for gap in gaps}
        names = sorted(selected - missing)
        options.announce(names)
        writer = SectionWriter(context, sink, Algorithm.BLAKE2B_256)
        for name in names:
            writer.text("database", name, filler * (self.databases[name] + self._rows_bytes(name)))
        options.announce(["too late"])
        self.expected = options.expected
        databases = {
            name: {"tables": ["t", *self.listed_tables], **self._measurements(name)} for name in names
        }
        catalog = {"databases": databases, "without_rows": {"main": list(self.unread)}}
        return DumpProof("box-1", "1", writer.sections, catalog)

    def _file_sample(self, name: str) -> str:
        size, path = self.largest.get(name, ((self.files or {}).get(name), 0))
        head = f" {self.heads[name]:x}" if name in self.heads else ""
        return f"{size}@{self.written[name]} |{path:x}{head}"

    def _rows_bytes(self, database: str) -> int:
        return sum(self._table_bytes(name, ids) for name, ids in self.tables.get(database, {}).items())

    def _table_bytes(self, name: str, ids: Sequence[int]) -> int:
        return self.widths.get(name, ROW_BYTES) * len(ids)

    def _measurement(self, name: str, ids: Sequence[int]) -> str:
        words = [str(self._table_bytes(name, ids)), *(f"{row}{self.revision}" for row in ids[:3])]
        if ids and self.counts_rows:
            words.append(f"#{len(ids)}")
        if ids and self.counts_rows and self.has_keys:
            keys = heapq.nsmallest(16, (zlib.crc32(b"%d" % row) for row in ids))
            words.append("=" + ",".join(f"{key:08x}" for key in keys))
        if name in self.columns:
            words.append(f"|{self.columns[name]}")
        return " ".join(words)

    def _measurements(self, database: str) -> dict[str, Any]:
        if database not in self.tables or not self.measures:
            return {}
        rows = {name: self._measurement(name, ids) for name, ids in self.tables[database].items()}
        return {"rows": rows, "referenced": list(self.referenced), "cyclic": list(self.cyclic)}


def _dump_files(
    writer: SectionWriter, files: dict[str, int], single_files: Sequence[str], filler: bytes
) -> DumpProof:
    folders: Counter[str] = Counter()
    for name, size in files.items():
        folders[name if name in single_files else name.rpartition("/")[0]] += size
    for folder, size in folders.items():
        writer.text("files", folder, filler * size)
    return DumpProof(
        "box-1", "1", writer.sections, {"folders": dict(folders)}, file_sizes={**folders, **files}
    )


class Site:
    """A toy server and the repository of its backups."""

    def __init__(self) -> None:
        self.server = Server()
        self.databases = self.server.databases = {"main": 100_000, "logs": 20_000, "api": 100}
        self.server.tables = {}
        self.server.written = {}
        self.server.columns = {}
        self.server.largest = {}
        self.server.heads = {}
        self.world = ToyWorld(engine=self.server)
        self.store = self.world.repository

    def night(self, *gaps: Gap, **options: Any) -> BackupResult:
        """Advance the clock by a day, and take a backup that reports these gaps."""
        self.server.events = gaps
        world = self.world
        world.clock.sleep(86400)
        return backup(world.engine, world.context(), world.cluster, self.store, BackupOptions(**options))

    def entries(self) -> list[SnapshotEntry]:
        return entries(self.store.listed)

    def accept(self) -> None:
        """Accept all open gaps."""
        ids = [gap.id for gap in open_gaps(self.entries())]
        record_acceptance(self.store, self.world.cluster, ids, self.world.clock.now(), 1)

    def remove(self, *ids: str) -> None:
        self.store.listed = [snapshot for snapshot in self.store.listed if snapshot.id not in ids]

    def kept(self, after_loss: int = 30) -> dict[str, tuple[str, ...]]:
        """Return the backups that `prune` would keep, as the reasons by snapshot id."""
        policy = Policy(1, 0, 0, 0, 0, after_loss=after_loss)
        decisions = decide(self.entries(), policy, self.world.clock.now())
        return {decision.entries[0].snapshot.id: decision.reasons for decision in decisions if decision.kept}

    def nights(self, count: int, **options: Any) -> BackupResult:
        """Take `count` nightly backups, and return the last result."""
        results = [self.night(**options) for _ in range(count)]
        return results[-1]

    def prune(self, after_loss: int = 30) -> set[str]:
        """Keep the last backup. Returns the ids of the backups that are left."""
        kept = set(self.kept(after_loss))
        expired = {entry.snapshot.id for entry in self.entries()} - kept
        self.remove(*expired)
        listed = self.store.listed
        self.remove(*leftovers(listed), *spent_pins(listed, lambda _: after_loss, self.world.clock.now()))
        return kept

    def retag(self, **tags: str) -> None:
        self.store.listed = [
            replace(snapshot, tags=replace(snapshot.tags, **tags)) for snapshot in self.store.listed
        ]

    def forget_history(self) -> None:
        """Make the backups look like those of 0.2.1, which carried no history and named no losses."""
        for index, snapshot in enumerate(self.store.listed):
            if snapshot.tags.type == "manifest":
                document = json.loads(self.store.files[snapshot.id])
                document.pop("history", None)
                self.store.files[snapshot.id] = json.dumps(document).encode()
                gaps = gaps_tag([replace(gap, losses=()) for gap in stored_gaps(snapshot)])
                self.store.listed[index] = replace(snapshot, tags=replace(snapshot.tags, gaps=gaps))

    def fail(self, call: str) -> None:
        """Make every repository call of this name fail."""

        def fault(name: str) -> None:
            if name == call:
                raise DependencyError("the store is away")

        self.store.on_call = fault
