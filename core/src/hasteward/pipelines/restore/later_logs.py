"""Keep a plain restore into a replacement from dropping the commits in the saved logs."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from hasteward.domain.errors import Refused
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.passed_over import NEWER_LOGS
from hasteward.domain.recovery.request import LATEST, LaterLogs, RecoveryPoint
from hasteward.domain.recovery.survival import is_saved_server
from hasteward.domain.recovery.timeline import RestorableData
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.relation import DataState, is_same_server
from hasteward.domain.snapshots.tags import Snapshot
from hasteward.domain.suggestion import Hint, with_flags
from hasteward.pipelines.recover.history import ClusterHistory
from hasteward.pipelines.recover.saved_logs import SavedRoute
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.ports.recovery import RecoveryTarget


def require_no_later_commits(
    history: ClusterHistory, point: RecoveryPoint, look: Identity | None, command: str
) -> None:
    """Raise Refused if the target, of which `look` tells, could get more from the logs than from the backup.

    Once an application writes to the restored backup, nobody can merge the two any more. ``--force`` does
    not override this, because it may have been given for another reason. `command` is the user's.
    """
    for logs in point.later_logs:
        if logs.end.chain and _has_later_commits(history, logs, look):
            backup = point.entry.snapshot
            until = format_moment(logs.end.chain.until)
            raise Refused(
                f"the saved logs have commits that backup {describe_snapshot(backup)} lacks",
                hint=Hint(
                    f"to restore the data up to {until}: ",
                    with_flags(command, at=LATEST, snapshot=logs.end.entry.snapshot.short_id),
                    "\nto restore only the backup, without these commits: ",
                    with_flags(command, snapshot=backup.short_id),
                ),
                code=NEWER_LOGS,
            )


def _has_same_transactions(backup: Snapshot, end: RestorableData) -> bool:
    """Return whether the positions show that of a backup which is not in the logs, as of another member."""
    if end.chain and end.chain.base_of(backup):
        return False
    saved, logged = DataState.of_backup(backup).position, end.state.position
    return bool(saved and logged and logged.position and saved.has_reached(logged))


def _is_in_log(backup: Snapshot, end: RestorableData) -> bool:
    """Return whether there is evidence that a backup's position is one in this log, and not in another's."""
    if end.chain and end.chain.base_of(backup):
        return True
    server = Identity(end.state.identifiers, boot=end.state.boot)
    return is_saved_server(DataState.of_backup(backup), server)


def _has_later_commits(history: ClusterHistory, logs: LaterLogs, look: Identity | None) -> bool:
    end = logs.end
    is_empty = look is not None and look.empty
    if look and not is_empty and is_saved_server(end.state, look):
        return False
    if not history.engine.supports("later_commits"):
        return is_empty
    route = SavedRoute(history, RecoveryTarget(latest=True), snapshot=end.entry.snapshot.id)
    may_go_on = bool(look and end.chain and end.chain.is_of(look.identifiers) and not end.chain.own_break)
    chain = replace(route.saved_chains[0], may_go_on=may_go_on)
    snapshot = logs.backup.snapshot
    precedes_break = (
        is_same_server(snapshot.identifiers, end.state.identifiers) and snapshot.time < chain.since
    )
    if not precedes_break and _has_same_transactions(snapshot, end):
        return False
    backup = None
    if _is_in_log(snapshot, end) and not precedes_break:
        manifest = partial(manifest_of, history.repository, logs.backup)
        backup = StoredSections(history.context, history.repository, snapshot, manifest)
    return history.engine.hooks.later_commits(
        context=history.context, cluster=history.cluster, logs=chain, backup=backup, selection=logs.selection
    )
