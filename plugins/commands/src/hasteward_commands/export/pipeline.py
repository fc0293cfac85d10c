"""Write a snapshot to a file, and check it against its manifest on the way."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Protocol

from hasteward.domain.errors import InvalidInput
from hasteward.domain.events import Progress, Warned
from hasteward.domain.recovery.request import Holdings
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, manifest_path
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.pipelines.restore.destination import require_in_backup
from hasteward.pipelines.snapshots.catalog import find_snapshot
from hasteward.pipelines.snapshots.gap_notes import warnings_about_lacking_data
from hasteward.pipelines.snapshots.hold import snapshot_hold
from hasteward.pipelines.snapshots.manifests import manifest_of, require_proven
from hasteward.pipelines.snapshots.sections import StoredSections, StoredTree
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, ExportOptions
from hasteward.ports.repository import Repository

_PROGRESS_SECONDS = 0.2
_WHOLE = ExportOptions()


class ExportFile(Protocol):
    """The file to write. The caller makes it visible only after `export` has returned."""

    def write(self, data: memoryview, /) -> object:
        """Write all of `data`."""


@dataclass(frozen=True, slots=True)
class ExportResult:
    """The result of an export.

    `size` is in bytes before compression. `proven` is False if there was no manifest to check against.
    """

    snapshot: str
    path: str
    size: int
    sections: int
    proven: bool
    seconds: float


def export(
    context: EngineContext,
    repository: Repository,
    reference: str,
    wanted: SnapshotFilter,
    output: ExportFile,
    *,
    engine: Engine | None = None,
    options: ExportOptions = _WHOLE,
    holdings: Holdings | None = None,
) -> ExportResult:
    """Write the snapshot that `reference` means to `output`, in the form that `engine` gives it.

    Raises Unproven if the data does not match the manifest; what was written is then useless. A snapshot
    without a manifest is exported with a warning. `holdings` spare a listing of the repository.
    """
    repository.open()
    entry = find_snapshot(repository, reference, wanted, now=context.clock.now(), holdings=holdings)
    if entry.proven:
        repository.prefetch("read_small", entry.manifest_id, manifest_path(entry.snapshot.path))
    with snapshot_hold(repository, entry.snapshot) as take_hold:
        take_hold()  # there is no plan to confirm
        return _write_snapshot(context, repository, entry, output, engine=engine, options=options)


def _write_snapshot(
    context: EngineContext,
    repository: Repository,
    entry: SnapshotEntry,
    output: ExportFile,
    *,
    engine: Engine | None,
    options: ExportOptions,
) -> ExportResult:
    """Write the snapshot to `output`, through the engine's export hook or else exactly as it is stored.

    Only the hook can export the part that `options` select, and only from a proven snapshot.
    """
    snapshot = entry.snapshot
    if options:
        require_proven(entry)
    begun = context.clock.monotonic()
    meter = _ExportSink(context, output, snapshot.size)
    sections = 0
    if entry.proven:
        manifest: Manifest = manifest_of(repository, entry)
        for warning in warnings_about_lacking_data(entry, manifest, options.databases):
            context.reporter.emit(warning)
        require_in_backup(manifest, options.databases, options.table)
        source_type = StoredTree if snapshot.is_tree else StoredSections
        source = source_type(context, repository, snapshot, lambda: manifest)
        sections = len(manifest.sections)
        spec = engine.hooks if engine and engine.supports("export") else None
        is_exported = spec and spec.export(context=context, source=source, sink=meter, options=options)
        if not is_exported:
            if options:
                raise InvalidInput(
                    f"snapshot {snapshot.short_id} has format {manifest.format}, which is exported whole",
                    hint="omit --database and --table",
                    code="snapshot.format",
                )
            for piece in _stored_bytes(source):
                meter.write(piece)
    else:
        context.reporter.emit(
            Warned("snapshot.unproven", f"snapshot {snapshot.short_id} is unproven: it has no manifest")
        )
        stall = context.tuning.stall_seconds
        path = "/" if snapshot.is_tree else snapshot.path
        with repository.read(snapshot.id, path, stall_seconds=stall) as chunks:
            for chunk in chunks:
                meter.write(chunk)
    return ExportResult(
        snapshot=snapshot.id,
        path=snapshot.path,
        size=meter.position,
        sections=sections,
        proven=entry.proven,
        seconds=round(context.clock.monotonic() - begun, 3),
    )


def _stored_bytes(source: StoredSections) -> Iterator[memoryview]:
    """Yield the checked content of a snapshot: a tar of a tree, or all sections of a dump."""
    if isinstance(source, StoredTree):
        with source.read_path("/") as chunks:
            yield from chunks
    else:
        for _, pieces in source.read([section.key for section in source.manifest.sections]):
            yield from pieces


class _ExportSink:
    """A sink that writes to `output`, counts the bytes and reports progress."""

    def __init__(self, context: EngineContext, output: ExportFile, expected_size: int | None) -> None:
        self._context = context
        self._output = output
        self._expected_size = expected_size
        self._last_progress = 0.0
        self.position = 0

    def write(self, data: bytes | memoryview) -> None:
        self._output.write(memoryview(data))
        self.position += len(data)
        now = self._context.clock.monotonic()
        if now - self._last_progress >= _PROGRESS_SECONDS:
            self._last_progress = now
            self._context.reporter.emit(Progress("export", self.position, self._expected_size))
