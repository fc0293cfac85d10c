"""Make sure that a restore uses a snapshot of this cluster, even if others have the same name."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from hasteward.domain.backups.latest_backup import Latest, latest
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.events import Warned
from hasteward.domain.reading import Unread, why_not
from hasteward.domain.server_states import DataOperation, ServerState, reaction_to
from hasteward.domain.snapshots.identity import Identity, IdentityMatch, describe, match_identity
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter
from hasteward.domain.units import size
from hasteward.kit.reading import attempt
from hasteward.pipelines.snapshots.dropped_data import describe_snapshot
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.lineage import Lineage
from hasteward.ports.repository import Repository

#: A repository that takes longer to open has kept the run waiting, and the server may have changed meanwhile.
LONG_WAIT_SECONDS = 5.0


def identify(engine: Engine, context: EngineContext, cluster: ClusterRef) -> Identity | None:
    """Return the cluster's identity, or None if the engine has no identifiers for it.

    If the attempt to read the identity has failed, its `data` is Unread.
    """
    return if_identifying(read_identity(engine, context, cluster))


def if_identifying(identity: Identity | None) -> Identity | None:
    """Return the identity, or None if it was read and has no identifiers."""
    if identity and (identity.identifiers or isinstance(identity.data, Unread)):
        return identity
    return None


def read_identity(engine: Engine, context: EngineContext, cluster: ClusterRef) -> Identity | None:
    """Ask the engine for the cluster's identity. A failure gives an identity whose `data` is Unread.

    Unlike `identify`, this also returns an answer that only tells whether the server holds data.
    """
    if not engine.supports("identify"):
        return None
    answer = attempt(
        f"the identity of {cluster}", lambda: engine.hooks.identify(context=context, cluster=cluster)
    )
    return Identity(data=answer) if isinstance(answer, Unread) else answer.value


def identify_while_opening(
    engine: Engine, context: EngineContext, cluster: ClusterRef, repository: Repository
) -> Identity | None:
    """Ask for the cluster's identity while restic opens the repository. Raise if that does not open."""
    identity = read_identity(engine, context, cluster)
    answered = context.clock.monotonic()
    repository.open()
    if context.clock.monotonic() - answered > LONG_WAIT_SECONDS:
        return read_identity(engine, context, cluster)
    return identity


def describe_succession(successor: Snapshot, predecessor: Snapshot) -> str:
    """Return the message that the newest backup is of an emptied or recreated cluster.

    `successor` is that empty or much smaller backup, and `predecessor` is the last backup with the data.
    """

    def about(snapshot: Snapshot) -> str:
        whose = f"; {describe(snapshot.identifiers)}" if snapshot.identifiers else ""
        return f"{describe_snapshot(snapshot)} ({size(snapshot.size)}{whose})"

    if successor.tags.identity == predecessor.tags.identity:
        return (
            f"{successor.cluster} held no data at its newest backup, {about(successor)}; the last backup with"
            f" data is {about(predecessor)}"
        )
    return (
        f"the newest backup, {about(successor)}, is of a new {successor.cluster} that"
        f" {'held no data' if successor.empty else 'was much smaller'}; the last backup of the cluster"
        f" that had this name before is {about(predecessor)}"
    )


def succession_error(successor: Snapshot, predecessor: Snapshot, command: str) -> Refused:
    """Return the refusal to take the backup of an emptied or recreated cluster for ``latest``."""
    return Refused(
        describe_succession(successor, predecessor),
        hint=f"for the data of the earlier cluster: {command} --snapshot"
        f" {predecessor.short_id}; for that of the new one: {command} --snapshot"
        f" {successor.short_id}",
        code="snapshot.successor",
    )


def read_identifiers(engine: Engine, context: EngineContext, cluster: ClusterRef) -> dict[str, str]:
    """Return the cluster's identifiers, to be stored with a snapshot.

    The result is empty if they cannot be read, because that must not prevent a backup.
    """
    identity = identify(engine, context, cluster)
    return dict(identity.identifiers) if identity else {}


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

    def choose(
        self, context: EngineContext, listed: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]
    ) -> SnapshotEntry | None:
        """Return the snapshot that ``latest`` means, with a warning if it may not be this cluster's.

        Return None if nothing matches. Raise Refused if there are only snapshots of other clusters.
        """
        chosen = self._resolve(listed, wanted)
        if chosen is None or chosen.entry is None:
            return None
        self.warn_unless_own(context, chosen.entry.snapshot)
        self._report_newer(context, chosen, chosen.entry)
        return chosen.entry

    def latest(
        self, listed: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]
    ) -> SnapshotEntry | None:
        """Like `choose`, without the warnings."""
        chosen = self._resolve(listed, wanted)
        return chosen.entry if chosen else None

    def _resolve(self, listed: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]) -> Latest | None:
        chosen = latest(listed, wanted, self.identity, force=self.force, origin=self.origin)
        if chosen and chosen.entry is None:
            here = describe(self.identity.identifiers)
            raise self._other_cluster_error(chosen.newest.snapshot, f"this one, with {here}, contains data")
        return chosen

    def warn_unless_own(self, context: EngineContext, taken: Snapshot) -> None:
        """Warn if the snapshot is not clearly of this cluster."""
        about = f"snapshot {describe_snapshot(taken)}"
        match self._compare_identity(taken):
            case IdentityMatch.SAME:
                return
            case IdentityMatch.OTHER:
                code = "snapshot.other_cluster"
                text = f"{about} is of another {self.cluster}: {self._differences(taken)}"
            case IdentityMatch.CHANGED:
                code = "snapshot.changed_cluster"
                differences = self._differences(taken)
                text = f"{about} is of this {self.cluster} before it changed, or of a copy: {differences}"
            case IdentityMatch.UNKNOWN if taken.identifiers and isinstance(self.identity.data, Unread):
                code = "snapshot.no_identity"
                text = f"{self.cluster} could not be identified, so only its name links it to {about}"
            case IdentityMatch.UNKNOWN:
                code = "snapshot.no_identity"
                text = f"{about} does not identify its cluster; it is used because the name matches"
        context.reporter.emit(Warned(code, text))

    def require_identity(self, taken: Snapshot) -> None:
        """Raise Refused if this cluster could not be identified, so that `taken` may be another cluster's.

        The snapshot passes with ``--force``, if the identifiers that could be read link it to this cluster,
        or if it has none to compare.
        """
        known = (
            self._compare_identity(taken) in {IdentityMatch.SAME, IdentityMatch.CHANGED}
            or not taken.identifiers
        )
        if not known and not self.force and isinstance(self.identity.data, Unread):
            raise self._other_cluster_error(
                taken, f"this one could not be identified: {why_not(self.identity.data)}"
            )

    def require_own(self, taken: SnapshotEntry) -> None:
        """Raise Refused if the snapshot is of another cluster, and was chosen only because of `force`.

        When a table is replaced, ``--force`` confirms the replacement, not the use of another cluster's rows.
        """
        force = reaction_to(ServerState.NAMESAKE, DataOperation.REPLACE_TABLE).admits(force=self.force)
        chosen = latest([taken], [SnapshotFilter()], self.identity, force=force, origin=self.origin)
        if chosen is None or chosen.entry is None:
            raise self._other_cluster_error(taken.snapshot, "--force does not put its rows into a live table")

    def is_foreign(self, taken: Snapshot) -> bool:
        """Return whether the snapshot is known to be of another cluster."""
        return self._compare_identity(taken) is IdentityMatch.OTHER

    def record_origin(self, taken: Snapshot, lineage: Lineage) -> None:
        """Record where the restored data comes from, if the snapshot is of another cluster.

        If the restore is interrupted, or restores one database at a time, the same command can then continue
        without a confirmation.
        """
        if self.is_foreign(taken):
            lineage.remember(self.identity.identifiers, taken.identifiers)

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

    def _report_newer(self, context: EngineContext, chosen: Latest, entry: SnapshotEntry) -> None:
        """Warn if a snapshot newer than the chosen `entry` was passed over, as not clearly this cluster's."""
        newer = chosen.newest.snapshot
        if chosen.newest.position <= entry.position:
            return
        relation = self._compare_identity(newer)
        if relation is IdentityMatch.OTHER:
            whose = "is of another cluster"
        elif relation is IdentityMatch.CHANGED:
            whose = "is of this cluster before it changed, or of a copy"
        elif newer.identifiers:
            whose = "has no identifier that can be compared with this cluster's"
        else:
            whose = "does not identify its cluster"
        text = f"snapshot {newer.short_id} is newer and has this name, but {whose}, so it is not used"
        context.reporter.emit(
            Warned("snapshot.passed_over", f"{text} (--snapshot {newer.short_id} selects it)")
        )

    def _other_cluster_error(self, snapshot: Snapshot, why: str) -> Refused:
        """Return the error for a snapshot of another cluster with this name. `why` ends the message."""
        return Refused(
            f"the repository holds no backup that is known to be of this {self.cluster}: the newest with its"
            f" name, {describe_snapshot(snapshot)}, is of the cluster with"
            f" {describe(snapshot.identifiers)}, and {why}",
            hint=f"{self.command} --snapshot {snapshot.short_id}",
            code="snapshot.other_cluster",
        )
