"""One snapshot and its tags. `domain.snapshot` relates snapshots to each other."""

from __future__ import annotations

import sys
from collections.abc import Iterable
from dataclasses import dataclass, field, fields
from datetime import UTC, datetime
from enum import StrEnum
from urllib.parse import quote, unquote

from hasteward.domain.identity import from_tag

#: the `data` tag of a backup of a server that held no user data
NO_DATA = "none"
#: the `proof` tag of a tree
TREE_PROOF = "tree-1"
#: in a selection, precedes what a backup leaves out
EXCLUDED = "!"


class SnapshotType(StrEnum):
    """The `type` tag."""

    BACKUP = "backup"
    DIVERGED = "diverged"
    #: the dump of a point-in-time recovery; never ``latest``, and kept until it `expires`
    RECOVERED = "recovered"
    MANIFEST = "manifest"
    VERDICT = "verdict"
    #: a check of the repository without findings; belongs to no cluster
    CHECK = "check"
    #: damage that a check has found, or found to be gone (see `domain.records`); belongs to no cluster.
    #: Earlier versions would take a ``check`` for one without findings, and prune it.
    DAMAGE = "check-damage"
    #: no more backups are expected of the cluster in `subject`. It has no tag `engine`, because earlier
    #: versions would take it for a backup.
    RETIRED = "retired"
    #: the gaps in `settles` of the cluster in `subject` are accepted; it has no tag `engine` either
    ACCEPTED = "accepted"
    #: a backup of the cluster in `subject` is kept after a loss (see `domain.pins`); it has no tag `engine`
    PIN = "pin"


@dataclass(frozen=True, slots=True)
class SnapshotTags:
    """The tags of a snapshot. They are set when it is created and never change.

    `identity` holds the cluster's identifiers, encoded by `domain.identity.to_tag`. Verdicts have `subject`,
    `verdict` and `seconds`: the snapshot it is about, the result, and how long the restore took. For
    `selection` see `domain.series`, for `zone` `domain.zone`, and for `packs` and `settles` `domain.records`.
    A tree has `path`, because restic records the directories as its paths.

    `host` and `version` are the machine and the hasteward that made a backup; `schedule` is when the next
    ones are due, in `zone`, and `schedule_name` the job that makes them. See `text_tag` for their encoding.
    `incomplete` names the databases that a restore or a migration was changing, encoded like a selection.
    Only manifests have `follows` (see `domain.order`), `gaps` (see `domain.gaps`) and `databases`: those in
    the backup, encoded like a selection, if the engine has announced them and they are not too many.
    A recovered snapshot has `expires`, in ISO 8601, and the record of a pin has `pin`.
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

    def pairs(self) -> list[str]:
        """``key=value`` strings in a fixed order, without empty values."""
        return [f"{one.name}={value}" for one in fields(self) if (value := getattr(self, one.name))]

    @classmethod
    def parse(cls, tags: Iterable[str]) -> SnapshotTags:
        """Parse tags; unknown ones, for example of users, are ignored."""
        found = dict(tag.split("=", 1) for tag in tags if "=" in tag)
        # interned to save memory: most values repeat across thousands of snapshots
        values = {key: sys.intern(value) for key, value in found.items() if key in cls.__slots__}
        return cls(**({"engine": "", "cluster": "", "namespace": "", "type": ""} | values))


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A snapshot as the repository lists it.

    `path` has no leading slash; `size` is in bytes, None if restic did not record it. `time` is the time of
    the backup; `made` and `ended` are when restic began and finished the snapshot, None if not recorded.
    `copied` means that it was made in another repository. `stored` is by how many bytes it made that
    repository grow, None if not recorded.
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

    @property
    def short_id(self) -> str:
        """The first eight characters, as restic prints them."""
        return self.id[:8]

    @property
    def cluster(self) -> str:
        """``namespace/name``."""
        return f"{self.tags.namespace}/{self.tags.cluster}"

    @property
    def identifiers(self) -> dict[str, str]:
        """The cluster's identifiers by kind; empty if they were not recorded."""
        return from_tag(self.tags.identity)

    @property
    def selection(self) -> tuple[str, ...]:
        """What it holds; empty if that is the whole cluster, or was not recorded."""
        return selection_of(self.tags.selection)

    @property
    def excluded(self) -> tuple[str, ...]:
        """What it leaves out."""
        return exclusions(self.selection)

    @property
    def incomplete(self) -> tuple[str, ...]:
        """The databases in it that a restore had begun to load, and not finished."""
        return selection_of(self.tags.incomplete)

    @property
    def is_recovered(self) -> bool:
        """Whether it is the dump of a point-in-time recovery, which counts as no backup."""
        return self.tags.type == SnapshotType.RECOVERED

    @property
    def expires(self) -> datetime | None:
        """From when a prune removes it, if it was recovered."""
        try:
            return datetime.fromisoformat(self.tags.expires).astimezone(UTC)
        except ValueError:
            return None

    @property
    def is_tree(self) -> bool:
        """Whether it holds directories that restic read itself, instead of one file."""
        return self.tags.proof == TREE_PROOF

    @property
    def empty(self) -> bool:
        """Whether its server is known to have held no user data."""
        return self.tags.data == NO_DATA


def text_tag(text: str) -> str:
    """Encode any text as the value of a tag, which must not contain a comma."""
    return quote(text.strip(), safe="/:* ", errors="replace")


def tag_text(value: str) -> str:
    """Decode the result of `text_tag`."""
    return unquote(value)


def selection_tag(selection: Iterable[str], excluded: Iterable[str] = ()) -> str:
    """Encode a selection as the value of a tag, which must not contain a comma. Its order does not matter."""
    names = {*selection, *(EXCLUDED + one for one in excluded)}
    return "&".join(quote(one, safe="/:", errors="surrogateescape") for one in sorted(names))


def exclusions(selection: Iterable[str]) -> tuple[str, ...]:
    """What a selection leaves out."""
    return tuple(one.removeprefix(EXCLUDED) for one in selection if one.startswith(EXCLUDED))


def inclusions(selection: Iterable[str]) -> set[str]:
    """What a selection names to be saved; nothing if that is the whole cluster."""
    return {name for name in selection if not name.startswith(EXCLUDED)}


def selection_of(value: str) -> tuple[str, ...]:
    """Decode the result of `selection_tag`."""
    return tuple(unquote(one, errors="surrogateescape") for one in value.split("&") if one)
