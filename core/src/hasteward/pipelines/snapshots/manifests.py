"""Write manifests, read them, and check them against their snapshots."""

from __future__ import annotations

import functools
import json
from contextlib import suppress
from dataclasses import fields, replace
from typing import TYPE_CHECKING, Any, Protocol

from hasteward.domain.backups.sizes import with_largest_entries, with_largest_tables
from hasteward.domain.capability import DumpLayout
from hasteward.domain.errors import HastewardError, Refused, Unproven
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, manifest_path
from hasteward.domain.snapshots.manifest import MAX_BYTES, SCHEMA, Manifest, covers
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.repository import Repository

if TYPE_CHECKING:
    from pydantic import TypeAdapter

#: the numbers of tables, and of rows in each list of the history, that are tried if a manifest is too large
_SMALLER_COUNTS = (100_000, 50_000, 20_000, 5000, 1000, 0)


class ManifestCache(Protocol):
    """Encoded manifests by the id of their snapshot. They serve to compare sizes, never as a proof."""

    def get(self, snapshot_id: str) -> bytes | None:
        """Return the encoded manifest, or None if it is not in the cache."""

    def put(self, snapshot_id: str, manifest: bytes) -> None:
        """Store the encoded manifest in the cache, if that is possible."""


class ManifestReader:
    """Reads the manifests that a new backup is compared with, each at most once."""

    def __init__(self, repository: Repository, cache: ManifestCache | None) -> None:
        self._repository = repository
        self._cache = cache
        self._read: dict[str, Manifest | None] = {}

    def read(self, entry: SnapshotEntry) -> Manifest | None:
        """Return the manifest of a backup, or None if it cannot be read."""
        if entry.manifest_id not in self._read:
            self._read[entry.manifest_id] = self._fetch(entry)
        return self._read[entry.manifest_id]

    def has_failed(self, entry: SnapshotEntry) -> bool:
        """Return whether an attempt to read the backup's manifest has failed."""
        return entry.manifest_id in self._read and self._read[entry.manifest_id] is None

    @property
    def has_failures(self) -> bool:
        """Whether any attempt to read a manifest has failed."""
        return any(manifest is None for manifest in self._read.values())

    def _fetch(self, entry: SnapshotEntry) -> Manifest | None:
        """Read the manifest from the cache, or else from the repository. Return None if both fail."""
        cached = self._cache.get(entry.manifest_id) if self._cache else None
        if cached:
            with suppress(Unproven):
                return _parse_manifest(entry.snapshot, cached)
        with suppress(HastewardError):
            return read_manifest(self._repository, entry)
        return None


def encode_manifest(manifest: Manifest) -> bytes:
    """Return the manifest as JSON with sorted keys, without the optional fields that are not set."""
    document: dict[str, Any] = json.loads(json.dumps(manifest, default=_fields_of, sort_keys=True))
    del document["configuration"]
    if manifest.history is None:
        del document["history"]
    if not manifest.file_sizes:
        del document["file_sizes"]
    if manifest.configuration is not None:
        document["configuration"] = manifest.configuration  # not sorted: jobs run in their order
    return json.dumps(document, indent=1).encode() + b"\n"


def _fields_of(value: Any) -> dict[str, Any]:
    """Return the fields of a dataclass. `asdict` would copy them all, which is slow for a large catalog."""
    return {field.name: getattr(value, field.name) for field in fields(value)}


def encode_within_limit(manifest: Manifest) -> bytes:
    """Return the manifest as JSON. If that is too large, leave out the sizes of its smallest parts."""
    fitting = with_largest_entries(manifest)
    encoded = encode_manifest(fitting)
    for count in _SMALLER_COUNTS:
        if len(encoded) <= MAX_BYTES:
            break
        history = fitting.history and {name: rows[:count] for name, rows in fitting.history.items()}
        fitting = replace(with_largest_tables(fitting, count), history=history)
        encoded = encode_manifest(fitting)
    return encoded


def without_configuration(encoded: bytes) -> bytes:
    """Return an encoded manifest without the host's configuration, for a cache."""
    document = json.loads(encoded)
    document.pop("configuration", None)
    return json.dumps(document).encode()


@functools.cache
def _manifest_parser() -> TypeAdapter[Manifest]:
    """Return the parser of manifests. It is built on first use, because importing pydantic is slow."""
    from pydantic import TypeAdapter

    return TypeAdapter(Manifest)


def manifest_of(repository: Repository, entry: SnapshotEntry) -> Manifest:
    """Return the manifest of a proven snapshot.

    Raises Unproven if the manifest is not this snapshot's, or records another size than the snapshot has.
    """
    manifest = read_manifest(repository, entry)
    snapshot = entry.snapshot
    if snapshot.size is not None and manifest.size != snapshot.size:
        raise _mismatch(snapshot)
    return manifest


def read_manifest(repository: Repository, entry: SnapshotEntry) -> Manifest:
    """Return the manifest of a proven snapshot.

    Unlike `manifest_of`, this does not compare the sizes, so it also works for a damaged snapshot.
    """
    require_proven(entry)
    if entry.manifest:
        return entry.manifest
    snapshot = entry.snapshot
    return _parse_manifest(snapshot, repository.read_small(entry.manifest_id, manifest_path(snapshot.path)))


def require_proven(entry: SnapshotEntry) -> None:
    """Raise Refused if the snapshot has no manifest, which is the proof that its backup was complete."""
    snapshot = entry.snapshot
    if not entry.proven:
        raise Refused(
            f"snapshot {snapshot.short_id} is unproven: it has no manifest",
            hint=Hint(
                Suggestion("export", snapshot=snapshot.short_id, file="dump.sql.gz"), "   # to inspect it"
            ),
            code="snapshot.unproven",
        )


def require_format(snapshot: Snapshot, manifest: Manifest, engine: str, layout: DumpLayout) -> None:
    """Raise Refused if the engine cannot restore the snapshot's format."""
    if not layout.reads(manifest.format):
        raise Refused(
            f"snapshot {snapshot.short_id} has format {manifest.format};"
            f" engine {engine} restores {layout.format}",
            hint=Hint(Suggestion("get backups"), "   # select one of this engine with --snapshot ID"),
            code="snapshot.format",
        )


def _parse_manifest(snapshot: Snapshot, raw: bytes) -> Manifest:
    """Parse the JSON of a manifest. Raise Unproven if it is invalid or does not belong to `snapshot`."""
    try:
        manifest = _manifest_parser().validate_json(raw)
    except ValueError as error:  # the message of pydantic is too long to show
        raise Unproven(f"the manifest of snapshot {snapshot.short_id} cannot be read") from error
    fits = (
        manifest.schema == SCHEMA
        and manifest.run == snapshot.tags.run
        and manifest.path == snapshot.path
        and (manifest.tree == snapshot.tree if snapshot.is_tree else covers(manifest.sections, manifest.size))
    )
    if not fits:
        raise _mismatch(snapshot)
    return manifest


def _mismatch(snapshot: Snapshot) -> Unproven:
    return Unproven(
        f"the manifest of snapshot {snapshot.short_id} does not match it",
        hint=Hint("choose another snapshot, and check the repository: ", Suggestion("check")),
        code="proof.manifest",
    )
