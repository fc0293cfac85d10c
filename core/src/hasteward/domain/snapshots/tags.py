"""One snapshot and its tags. `domain.snapshots.listing` relates snapshots to each other."""

from __future__ import annotations

import functools
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field, fields
from datetime import UTC, datetime
from enum import StrEnum
from urllib.parse import quote, unquote

from hasteward.domain.hosts.machine import machine_identifiers
from hasteward.domain.hosts.prefix import host_name
from hasteward.domain.snapshots.identity import from_tag, to_tag

#: the `data` tag of a backup of a server that held no user data
NO_DATA = "none"
#: the `reason` tag of the data that a restore has replaced
PRE_RESTORE = "pre-restore"
#: the `proof` tag of a tree
TREE_PROOF = "tree-1"
#: in a selection, precedes what a backup leaves out
EXCLUDED = "!"


class SnapshotType(StrEnum):
    """The `type` tag."""

    BACKUP = "backup"
    DIVERGED = "diverged"
    #: the dump of a point-in-time recovery, or a pre-restore copy; never ``latest``, and it `expires`
    RECOVERED = "recovered"
    #: the dump of another tool, after it has loaded; never ``latest``, and held until it is released
    IMPORTED = "imported"
    #: a copy of a server's files, onto which its saved logs are replayed; never restored by itself
    BASE = "base"
    MANIFEST = "manifest"
    VERDICT = "verdict"
    #: a check of the repository without findings; belongs to no cluster
    CHECK = "check"
    #: damage that a check has found, or found to be gone (see `domain.snapshots.damage`); belongs to no
    #: cluster. Earlier versions would take a ``check`` for one without findings, and prune it.
    DAMAGE = "check-damage"
    #: no more backups are expected of the cluster in `subject`. It has no tag `engine`, because earlier
    #: versions would take it for a backup.
    RETIRED = "retired"
    #: the gaps in `settles` of the cluster in `subject` are accepted; it has no tag `engine` either
    ACCEPTED = "accepted"
    #: a backup of the cluster in `subject` is kept after a loss (see `domain.snapshots.pins`) or, with a
    #: `reason`, is held or released by a person; it has no tag `engine`
    PIN = "pin"
    #: a prune is removing the backups whose manifests are in `subject` (see `domain.snapshots.removals`);
    #: belongs to no cluster
    REMOVAL = "removal"
    #: a piece of the log of the cluster in `subject` (see `domain.snapshots.log_pieces`); it has no tag
    #: `engine`
    LOGS = "logs"
    #: the log of the cluster in `subject` does not continue its saved pieces; it has no tag `engine`
    LOGS_BROKEN = "logs-broken"


@dataclass(frozen=True, slots=True)
class SnapshotTags:
    """The tags of a snapshot. They are set when the snapshot is created and never change.

    `identity` holds the cluster's identifiers, encoded by `domain.snapshots.identity.to_tag`. For `selection`
    see `domain.snapshots.series`, for `zone` see `domain.zone`, and for `packs` and `settles` see
    `domain.snapshots.damage`. `incomplete` names the databases that a restore or a migration was changing,
    encoded like a selection. For `branch` and `boot` see `Identity`, and for `restored` see
    `domain.snapshots.origins`.

    `host` and `version` are the machine and the hasteward version that made a backup. `schedule` says when
    the next backups are due, in `zone`, and `schedule_name` is the job that makes them. See `text_tag` for
    their encoding.

    Only manifests have `follows` (see `domain.snapshots.order`), `gaps` (see `domain.snapshots.gaps`),
    `history` (see `domain.snapshots.forks`) and `databases`. The last lists the backup's databases, encoded
    like a selection, if the engine has announced them and they are not too many.

    A verdict has `subject`, `verdict` and `seconds`: the snapshot that was tested, the result, and how long
    the restore took. A tree has `path`, because restic records the directories as its paths. A recovered
    snapshot has `expires`, in ISO 8601. The record of a pin has `pin`. For `logs` and `details` see
    `domain.snapshots.log_pieces`.
    """

    engine: str
    cluster: str
    namespace: str
    type: str
    job: str = ""
    run: str = ""
    format: str = ""
    proof: str = ""
    reason: str = ""
    identity: str = ""
    subject: str = ""
    verdict: str = ""
    seconds: str = ""
    selection: str = ""
    zone: str = ""
    data: str = ""
    packs: str = ""
    settles: str = ""
    path: str = ""
    host: str = ""
    version: str = ""
    schedule: str = ""
    schedule_name: str = ""
    incomplete: str = ""
    follows: str = ""
    gaps: str = ""
    databases: str = ""
    expires: str = ""
    pin: str = ""
    branch: str = ""
    logs: str = ""
    details: str = ""
    boot: str = ""
    restored: str = ""
    history: str = ""

    def pairs(self) -> list[str]:
        """Return the tags as ``key=value`` strings in a fixed order, leaving out empty values."""
        values = {tag.name: getattr(self, tag.name) for tag in fields(self)}
        return [f"{name}={value}" for name, value in values.items() if value]

    @classmethod
    def parse(cls, tags: Iterable[str]) -> SnapshotTags:
        """Parse restic's ``key=value`` tags. Unknown tags, such as those that users add, are ignored."""
        values = {"engine": "", "cluster": "", "namespace": "", "type": ""}
        values.update(filter(None, map(_known_pair, tags)))
        if values.get("proof") == TREE_PROOF and "identity" not in values:
            values["identity"] = _identity_of_host(values.get("host", ""), values.get("namespace", ""))
        return cls(**values)


@functools.lru_cache(maxsize=1024)
def _known_pair(tag: str) -> tuple[str, str] | None:
    """Split a tag, if it is ours. Most repeat in thousands of snapshots, which then share their strings."""
    name, separator, value = tag.partition("=")
    is_ours = separator and name in SnapshotTags.__dataclass_fields__
    return (sys.intern(name), sys.intern(value)) if is_ours else None


@functools.lru_cache(maxsize=256)
def _identity_of_host(host: str, namespace: str) -> str:
    """Return the identity of a tree that has none recorded. It is of the machine that has saved it."""
    return to_tag(machine_identifiers(host, "", namespace)) if namespace == host_name((), host) else ""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A snapshot as the repository lists it.

    `path` has no leading slash; `size` is in bytes, None if restic did not record it. `time` is the time of
    the backup; `made` and `ended` are when restic began and finished the snapshot, None if not recorded.
    `copied` means that it was made in another repository. `stored` is by how many bytes it made that
    repository grow, None if not recorded. `is_rejected` means that the database's own check has rejected the
    dump; only the manifest records that, so it is known in a `SnapshotEntry`.
    """

    id: str
    time: datetime
    path: str
    tags: SnapshotTags
    tree: str
    size: int | None = None
    made: datetime | None = None
    ended: datetime | None = field(default=None, compare=False)
    copied: bool = field(default=False, compare=False)
    stored: int | None = field(default=None, compare=False)
    is_rejected: bool = field(default=False, compare=False)

    @property
    def short_id(self) -> str:
        """The first eight characters of the id, as restic prints it."""
        return self.id[:8]

    @property
    def cluster(self) -> str:
        """The snapshot's cluster, as ``namespace/name``."""
        return f"{self.tags.namespace}/{self.tags.cluster}"

    @property
    def identifiers(self) -> dict[str, str]:
        """The cluster's identifiers by kind; empty if they were not recorded."""
        return from_tag(self.tags.identity)

    @property
    def selection(self) -> tuple[str, ...]:
        """The entries of the `selection` tag; empty if the whole cluster was saved, or nothing was
        recorded.
        """
        return selection_of(self.tags.selection)

    @property
    def excluded(self) -> tuple[str, ...]:
        """The data that was excluded from the backup."""
        return exclusions(self.selection)

    @property
    def incomplete(self) -> tuple[str, ...]:
        """The databases that were changing or half loaded in the backup; of a rejected dump, its cluster."""
        return (self.tags.cluster,) if self.is_rejected else selection_of(self.tags.incomplete)

    @property
    def is_recovered(self) -> bool:
        """Whether the snapshot is the dump of a point-in-time recovery, which does not count as a backup."""
        return self.tags.type == SnapshotType.RECOVERED

    @property
    def is_imported(self) -> bool:
        """Whether the snapshot was made from another tool's dump, which does not count as a backup."""
        return self.tags.type == SnapshotType.IMPORTED

    @property
    def expires(self) -> datetime | None:
        """The time from which a prune removes a recovered snapshot; None if there is no valid `expires`
        tag.
        """
        try:
            return datetime.fromisoformat(self.tags.expires).astimezone(UTC)
        except ValueError:
            return None

    @property
    def is_tree(self) -> bool:
        """Whether the snapshot holds directories that restic read itself, instead of one file."""
        return self.tags.proof == TREE_PROOF

    @property
    def empty(self) -> bool:
        """Whether the server is known to have held no user data when the backup was made."""
        return self.tags.data == NO_DATA


def text_tag(text: str) -> str:
    """Encode any text as the value of a tag, which must not contain a comma."""
    return quote(text.strip(), safe="/:* ", errors="replace")


def tag_text(value: str) -> str:
    """Decode the result of `text_tag`."""
    return unquote(value)


def selection_tag(selection: Iterable[str], excluded: Iterable[str] = ()) -> str:
    """Encode a selection as the value of a tag, which must not contain a comma. Its order does not matter."""
    names = set(selection) | {EXCLUDED + name for name in excluded}
    return "&".join(quote(name, safe="/:", errors="surrogateescape") for name in sorted(names))


def exclusions(selection: Iterable[str]) -> tuple[str, ...]:
    """Return the entries that a selection excludes, without their ``!`` prefix."""
    return tuple(name.removeprefix(EXCLUDED) for name in selection if name.startswith(EXCLUDED))


def inclusions(selection: Iterable[str]) -> set[str]:
    """Return the entries that a selection includes. An empty result means the whole cluster."""
    return {name for name in selection if not name.startswith(EXCLUDED)}


def selection_of(value: str) -> tuple[str, ...]:
    """Decode a tag value such as ``/etc&/srv`` into its entries. This reverses `selection_tag`."""
    return tuple(unquote(name, errors="surrogateescape") for name in value.split("&") if name)
