"""Make sure that a restore uses a snapshot of this cluster, even if others have the same name."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from hasteward.domain.backups.latest_backup import latest
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.events import Warned
from hasteward.domain.hosts.machine import is_of_machine
from hasteward.domain.reading import Unread, why_not
from hasteward.domain.server_states import DataOperation, ServerState, reaction_to
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.identity import Identity, IdentityMatch, describe, match_identity
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter
from hasteward.domain.suggestion import with_flags


@dataclass(frozen=True, slots=True)
class SnapshotOwner:
    """The live cluster for which a snapshot is selected.

    `command` is the user's command, for hints. `origin` are the identifiers of the cluster from which this
    cluster's data was restored.
    """

    cluster: ClusterRef
    identity: Identity
    force: bool
    command: str
    origin: Mapping[str, str] = field(default_factory=dict)

    @property
    def takes_any(self) -> bool:
        """Whether the cluster may take any backup under its name, if it has none of its own."""
        return self.identity.empty or self.force

    def newest_allowed(
        self,
        listed: Sequence[SnapshotEntry],
        wanted: Sequence[SnapshotFilter],
        former_servers: Sequence[Mapping[str, str]] = (),
    ) -> SnapshotEntry | None:
        """Return the newest snapshot that this cluster may take, or None if nothing matches.

        The snapshots of `former_servers` count like those of the `origin`. Raise Refused if there are only
        snapshots of other clusters.
        """
        origins = (self.origin, *former_servers)
        chosen = latest(listed, wanted, self.identity, force=self.force, origins=origins)
        if chosen and chosen.entry is None:
            here = describe(self.identity.identifiers)
            raise self._other_cluster_error(chosen.newest.snapshot, f"this one, with {here}, contains data")
        return chosen.entry if chosen else None

    def warnings_unless_own(self, taken: Snapshot) -> Iterator[Warned]:
        """Yield a warning if the snapshot is not clearly of this cluster."""
        about = f"snapshot {describe_snapshot(taken)}"
        match self._compare_identity(taken):
            case IdentityMatch.SAME:
                return
            case IdentityMatch.OTHER if self.identity.empty:  # as after the loss of a server
                code = "snapshot.other_cluster"
                name = f"{taken.tags.namespace}/{taken.tags.cluster}"
                text = f"this server is new and empty; the backup is from the one that was {name} before"
            case IdentityMatch.OTHER if match_identity(self.origin, taken.identifiers) is IdentityMatch.SAME:
                code = "snapshot.other_cluster"
                text = "the backup is from the earlier server whose data was restored into this one"
            case IdentityMatch.OTHER:
                code = "snapshot.other_cluster"
                text = f"{about} is of another server named {self.cluster}: {self._differences(taken)}"
            case IdentityMatch.CHANGED:
                code = "snapshot.changed_cluster"
                differences = self._differences(taken)
                text = f"{about} is of this {self.cluster} before it changed, or of a copy: {differences}"
            case IdentityMatch.UNKNOWN if taken.identifiers and isinstance(self.identity.data, Unread):
                code = "snapshot.no_identity"
                text = f"{self.cluster} could not be identified, so only its name links it to {about}"
            case IdentityMatch.UNKNOWN if taken.is_imported or is_of_machine(self.identity.identifiers):
                return  # as for all imports, directories in pods, and those that earlier releases have saved
            case IdentityMatch.UNKNOWN:
                code = "snapshot.no_identity"
                text = f"{about} does not identify its cluster; it is used because the name matches"
        yield Warned(code, text)

    def require_identity(self, taken: Snapshot) -> None:
        """Raise Refused if this cluster could not be identified, so that `taken` may be another cluster's.

        The snapshot passes with ``--force``, if the identifiers that could be read link it to this cluster,
        or if it has none to compare.
        """
        known = self.is_own(taken) or not taken.identifiers
        if not known and not self.force and isinstance(self.identity.data, Unread):
            raise self._other_cluster_error(
                taken, f"this one could not be identified: {why_not(self.identity.data)}"
            )

    def require_own(self, taken: SnapshotEntry) -> None:
        """Raise Refused if the snapshot is of another cluster, and was chosen only because of `force`.

        When a table is replaced, ``--force`` confirms the replacement, not the use of another cluster's rows.
        """
        force = reaction_to(ServerState.NAMESAKE, DataOperation.REPLACE_TABLE).admits(force=self.force)
        chosen = latest([taken], [SnapshotFilter()], self.identity, force=force, origins=[self.origin])
        if chosen is None or chosen.entry is None:
            raise self._other_cluster_error(taken.snapshot, "--force does not put its rows into a live table")

    def is_own(self, snapshot: Snapshot) -> bool:
        """Return whether an identifier links the snapshot to this cluster."""
        return self._compare_identity(snapshot) in {IdentityMatch.SAME, IdentityMatch.CHANGED}

    def is_foreign(self, taken: Snapshot) -> bool:
        """Return whether the snapshot is known to be of another cluster."""
        return self._compare_identity(taken) is IdentityMatch.OTHER

    def _compare_identity(self, snapshot: Snapshot) -> IdentityMatch:
        return match_identity(self.identity.identifiers, snapshot.identifiers)

    def _differences(self, snapshot: Snapshot) -> str:
        """Describe the identifiers that differ between the snapshot ("there") and this cluster ("here")."""
        ours = self.identity.identifiers
        theirs = snapshot.identifiers
        differing = [kind for kind in theirs if kind in ours and ours[kind] != theirs[kind]]
        there = describe({kind: theirs[kind] for kind in differing})
        here = describe({kind: ours[kind] for kind in differing})
        return f"{there} there, {here} here"

    def whose(self, snapshot: Snapshot) -> str:
        """Say why a snapshot is not clearly this cluster's, as the rest of a sentence about the snapshot."""
        match self._compare_identity(snapshot):
            case IdentityMatch.OTHER:
                return "is of another cluster"
            case IdentityMatch.CHANGED:
                return "is of this cluster before it changed, or of a copy"
            case _ if snapshot.identifiers:
                return "has no identifier that can be compared with this cluster's"
            case _:
                return "does not identify its cluster"

    def _other_cluster_error(self, snapshot: Snapshot, why: str) -> Refused:
        """Return the error for a snapshot of another cluster with this name. `why` ends the message."""
        return Refused(
            f"the repository holds no backup that is known to be of this {self.cluster}: the newest with its"
            f" name, {describe_snapshot(snapshot)}, is of the cluster with"
            f" {describe(snapshot.identifiers)}, and {why}",
            hint=with_flags(self.command, snapshot=snapshot.short_id),
            code="snapshot.other_cluster",
        )
