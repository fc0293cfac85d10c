"""Keep a plain restore into a replacement from dropping the commits in the saved logs."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.lacks import Lack, LackKind
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.current_series import databases_in
from hasteward.domain.recovery.passed_over import NEWER_LOGS
from hasteward.domain.recovery.request import LATEST, LaterLogs, RecoveryPoint
from hasteward.domain.recovery.side_bases import bases_in
from hasteward.domain.recovery.survival import is_saved_server
from hasteward.domain.recovery.timeline import RestorableData
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotEntry, entries
from hasteward.domain.snapshots.log_chains import LogChain
from hasteward.domain.snapshots.relation import DataState, has_reached, is_same_server
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import Snapshot
from hasteward.domain.suggestion import Hint, with_flags
from hasteward.pipelines.snapshots.log_ranges import saved_ranges
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward.ports.logs import SavedChain
from hasteward.ports.repository import Repository


@dataclass(frozen=True, slots=True)
class LaterLogsGate:
    """Judges a plain restore into `cluster`, of which `look` tells."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository
    look: Identity | None

    def require_none(self, point: RecoveryPoint, command: str, databases: Sequence[str]) -> None:
        """Raise Refused if the cluster could get more from the saved logs than from the backup.

        Once an application writes to the restored backup, nobody can merge the two any more. ``--force``
        does not override this, because it may have been given for another reason. `command` is the user's,
        and `databases` are those that it names.
        """
        for logs in point.later_logs:
            chain = logs.end.chain
            if chain and self._has_later_commits(logs, chain):
                backup = point.entry.snapshot
                refusal = Refused(
                    f"the saved logs have commits that backup {describe_snapshot(backup)} lacks",
                    hint=Hint(
                        f"to restore the data up to {format_moment(chain.until)}: ",
                        with_flags(command, at=LATEST, snapshot=logs.end.entry.snapshot.short_id),
                    ),
                    code=NEWER_LOGS,
                )
                held = databases_in(point.entry)
                if held is None or set(databases) <= set(held):
                    purpose = "to restore only the backup, without these commits: "
                    refusal.add_hint(Hint(purpose, with_flags(command, snapshot=backup.short_id)))
                # Both commands name a snapshot, and so would not say what else is passed over.
                for data in point.passed_over:
                    if not data.routine:
                        refusal.add_hint(replace(data, gap="").line(command))
                raise refusal

    def stranded_commits(self, point: RecoveryPoint) -> tuple[Lack, ...]:
        """Return the databases whose later commits are in the saved logs, but cannot be replayed."""
        logs = point.stranded_logs
        chain = logs.end.chain if logs else None
        if not (logs and chain):
            return ()
        first = bases_in(chain, chain, entries(self.repository.snapshots()))[-1]
        backup = describe_snapshot(logs.backup.snapshot)
        reason = f"the saved logs have later commits, but do not continue its backup {backup}"
        return tuple(
            Lack(LackKind.ROWS, f"database {name}", reason)
            for name in logs.selection.databases
            if self._has_later_commits(LaterLogs(logs.end, first, Selection((name,))), chain)
        )

    def _has_later_commits(self, logs: LaterLogs, chain: LogChain) -> bool:
        end, look = logs.end, self.look
        is_empty = look is not None and look.empty
        if look and not is_empty and is_saved_server(end.state, look):
            return False
        if not self.engine.supports("later_commits"):
            return is_empty
        saved = self._saved_chain(chain)
        snapshot = logs.backup.snapshot
        is_own = is_same_server(snapshot.identifiers, end.state.identifiers)
        precedes_break = is_own and snapshot.time < saved.since
        if not precedes_break and _has_same_transactions(snapshot, end):
            return False
        is_in_log = is_own if chain.base_backups else _is_in_log(snapshot, end) and not precedes_break
        backup = self._source(logs.backup) if is_in_log else None
        return self.engine.hooks.later_commits(
            context=self.context, cluster=self.cluster, logs=saved, backup=backup, selection=logs.selection
        )

    def _saved_chain(self, chain: LogChain) -> SavedChain:
        """Return a chain that has no holes, and that a backup leads to, as an engine reads it."""
        bases = bases_in(chain, chain, entries(self.repository.snapshots()))
        return SavedChain(
            member=chain.last.member,
            since=bases[-1].snapshot.time,
            until=chain.until,
            ranges=saved_ranges(self.repository, chain, self.context.tuning.stall_seconds),
            backups=lambda: map(self._source, bases),
            may_go_on=self.look is not None and chain.is_of(self.look.identifiers) and not chain.own_break,
        )

    def _source(self, entry: SnapshotEntry) -> StoredSections:
        manifest = partial(manifest_of, self.repository, entry)
        return StoredSections(self.context, self.repository, entry.snapshot, manifest)


def _has_same_transactions(backup: Snapshot, end: RestorableData) -> bool:
    """Return whether the positions show that of a backup which is not in the logs, as of another member."""
    if end.chain and end.chain.base_of(backup):
        return False
    has_logged_commits = bool(end.state.position and end.state.position.position)
    return has_logged_commits and has_reached(DataState.of_backup(backup), end.state)


def _is_in_log(backup: Snapshot, end: RestorableData) -> bool:
    """Return whether there is evidence that a backup's position is one in this log, and not in another's."""
    if end.chain and end.chain.base_of(backup):
        return True
    server = Identity(end.state.identifiers, boot=end.state.boot)
    return is_saved_server(DataState.of_backup(backup), server)
