"""The manifest: the proof of a data snapshot, stored as JSON next to it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import SnapshotType, exclusions

SCHEMA = 1
#: limit for the parts of all sections together, because a manifest is read into memory
MAX_PARTS = 20_000
#: A larger manifest cannot be read back.
MAX_BYTES = 16 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Section:
    """A byte range of the dump that can be restored by itself.

    `kind` and `name` are chosen by the engine (``database``, ``app``). `offset` and `length` are in bytes.
    `digest` is hexadecimal and was computed both in the pod and here, with `algorithm` (``blake2b-256`` or
    ``sha256``).

    `parts` are the objects of an SQL dump, such as tables: name, end within the section, and the beginning of
    the digest of everything up to there.

    The last `closing` bytes are only for those who read the section as a file. A restore leaves them out;
    `body_digest` is the digest of the bytes before them. If `closing` is 0, `body_digest` is empty.
    """

    kind: str
    name: str
    offset: int
    length: int
    algorithm: str
    digest: str
    closing: int = 0
    body_digest: str = ""
    parts: tuple[tuple[str, int, str], ...] = ()

    @property
    def fed_digest(self) -> str:
        """The digest of the bytes that a restore loads."""
        return self.body_digest if self.closing else self.digest

    @property
    def key(self) -> str:
        """``kind:name``, or the kind alone if the name is empty; unique within a manifest."""
        return f"{self.kind}:{self.name}" if self.name else self.kind


@dataclass(frozen=True, slots=True)
class Manifest:
    """The JSON document of a ``type=manifest`` snapshot.

    `size` is in bytes; times are RFC 3339 in UTC. `catalog` is the engine's description of the dump, as in
    `DumpProof`. `identity` are the cluster's identifiers (see `Identity`); manifests of old
    versions have none. `selection` and `zone` are as in the snapshot's tags. `tree` is restic's id of the
    tree, if restic read the files itself; there are no `sections` then.

    `configuration` is the host's configuration, with null for each withheld value: its `file`, the names of
    the tables that were used (`repository`, `table`), and the settings of a cluster that has no table
    (`cluster`). `file_sizes` are as in `DumpProof`. `history` is what the series has shown about lost data
    up to this backup, in a private form; it is None if the backup was not compared with its predecessor.
    """

    run: str
    job: str
    engine: str
    namespace: str
    cluster: str
    type: str
    path: str
    format: str
    size: int
    sections: tuple[Section, ...]
    member: str
    server_version: str
    started: str
    finished: str
    tool_version: str
    catalog: Mapping[str, Any] = field(default_factory=dict)
    schema: int = SCHEMA
    identity: Mapping[str, str] = field(default_factory=dict)
    selection: tuple[str, ...] = ()
    zone: str = ""
    tree: str = ""
    configuration: Mapping[str, Any] | None = field(default=None, repr=False)
    file_sizes: Mapping[str, int] = field(default_factory=dict, repr=False)
    history: Mapping[str, list[Any]] | None = field(default=None, repr=False)

    @property
    def dated(self) -> str:
        """The time of the backup's data: the last commit for a recovered backup, otherwise `started`."""
        if self.type == SnapshotType.RECOVERED:
            return DumpCatalog(self.catalog).recovered_time
        return self.started

    @property
    def excluded(self) -> tuple[str, ...]:
        """What the backup leaves out; see `DumpLayout.excluded`."""
        return exclusions(self.selection)

    @property
    def selected(self) -> Selection:
        """The `DumpOptions.selection` that the backup was made with."""
        return Selection.of(self.selection)

    def section(self, key: str) -> Section | None:
        """Return the section with this `key`, or None."""
        return next((section for section in self.sections if section.key == key), None)

    def part_sizes(self, key: str) -> dict[str, int]:
        """Return the size in bytes of each recorded part (such as a table) of the section `key`, by name."""
        section = self.section(key)
        if section is None or not section.parts:
            return {}
        sizes: dict[str, int] = {}
        start = 0
        for name, end, _ in section.parts:
            sizes[name] = sizes.get(name, 0) + end - start
            start = end
        if sum(len(other.parts) for other in self.sections) >= MAX_PARTS:
            # At the limit, the last part may include all the parts that were not recorded.
            last_name, _, _ = section.parts[-1]
            del sizes[last_name]
        return sizes


def covers(sections: tuple[Section, ...], size: int) -> bool:
    """Return whether the sections cover the range from 0 to `size` without gap or overlap."""
    position = 0
    for section in sections:
        if section.offset != position or not 0 <= section.closing <= section.length:
            return False
        position += section.length
    return position == size
