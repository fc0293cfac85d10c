"""Suggest what to do when a recovery fails: force it, or use the nearest backup."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace

from hasteward.domain.backups.contents import backup_contains
from hasteward.domain.errors import HastewardError, Refused, Untried
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.request import LATEST, Holdings, Recipient, Wish
from hasteward.domain.recovery.side_bases import selects
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.log_chains import LogChain
from hasteward.domain.suggestion import Flags, Hint, Suggestion, with_flags
from hasteward.pipelines.restore.existing_table import existing_table_hint
from hasteward.pipelines.snapshots.catalog import find_point
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward_pitr.port import RecoveryOptions, RecoveryTarget
from hasteward_pitr.recover.history import ClusterHistory

#: The codes of gates about the live server. The restore of a backup has to pass the same gates.
_RESTORE_GATES = ("restore.", "lock.", "snapshot.")
#: The files need other programs than those at hand, so a dump is the only way.
_OTHER_PROGRAMS = frozenset({"scratch.programs", "scratch.platform"})
#: how many backups are searched for one to suggest; each costs a read of the repository
_MAX_SEARCHED = 5


@contextmanager
def suggesting_alternatives(
    history: ClusterHistory, options: RecoveryOptions, command: str, named: str = ""
) -> Iterator[None]:
    """If the recovery in the block fails, add variants of the user's `command` to the error's hint.

    If the recovery itself is not possible, the error also suggests the nearest backup. It does not if the
    live server is the obstacle (`_RESTORE_GATES`), because restoring a backup would fail in the same way.
    `named` is the ``--snapshot ID`` with which the user has selected saved logs, if any.
    """
    try:
        yield
    except HastewardError as error:
        for what, time in error.moments:
            flags = target_flags(replace(options, target=RecoveryTarget(time)))
            error.add_hint(Hint(f"{what}: ", with_flags(command, flags, named)))
        if error.is_of_existing_table and options.restore:
            moment = Flags(target_flags(replace(options, keep=False)), named)
            error.hint = existing_table_hint(history.engine, options.restore, command, moment=moment)
        elif error.is_forcible:
            error.add_hint(
                Hint(
                    "to continue anyway: ",
                    with_flags(command, target_flags(options), named, error.forcing_flag),
                )
            )
        if not isinstance(error, Refused | Untried) or error.code.startswith(_RESTORE_GATES):
            raise
        is_for_copy = options.into and not options.original_is_gone
        if is_for_copy and error.code not in _OTHER_PROGRAMS:
            raise  # The restore of a backup would replace the live data.
        with suppress(HastewardError):  # A failure here must not hide the original error.
            _suggest_nearest_backup(error, history, options, command)
        raise


def target_flags(options: RecoveryOptions) -> str:
    """Return the flags that repeat this recovery, for a hint. "10 minutes ago" becomes an absolute time."""
    target = options.target
    moment = Flags(before=target.before)
    if target.time or target.latest:
        moment = Flags(at=format_moment(target.time) if target.time else LATEST)
    programs = options.scratch.programs or None
    return Flags(moment, keep_server=options.keep, into=options.into or None, programs=programs)


def newer_backup_error(backup: Snapshot, logs: LogChain, command: str, options: RecoveryOptions) -> Refused:
    """Return the refusal of ``--at latest --into`` if a dump, which only a server can take, is newer."""
    refusal = Refused(
        f"backup {describe_snapshot(backup)} is newer than the saved logs, which end at"
        f" {format_moment(logs.until)}",
        hint=Hint(
            "to restore that backup into a running server: ",
            with_flags(command, snapshot=backup.short_id),
        ),
        code="recovery.newer_backup",
    )
    for base in logs.base_backups[:1]:
        from_logs = with_flags(command, target_flags(options), snapshot=base.snapshot.short_id)
        refusal.add_hint(Hint("for a data directory with the saved logs: ", from_logs))
    return refusal


def _suggest_nearest_backup(
    error: HastewardError, history: ClusterHistory, options: RecoveryOptions, command: str
) -> None:
    """Add to the error of a failed recovery which backup could be used instead.

    The last backup before the moment is preferred, because a later backup may contain the accident.
    """
    time = options.target.time
    verb = "compare" if options.compares else "restore"
    is_replacement = history.live is not None and history.live.empty and not history.backups
    backups = history.intact_backups if is_replacement else history.backups
    databases = options.selection.databases
    backups = [entry for entry in backups if selects(entry, databases)]
    others = [entry for entry in history.intact_backups if selects(entry, databases)]
    if others and not backups:
        error.message += f"; backup {describe_snapshot(others[0].snapshot)} is of another server of this name"
        error.add_hint(
            Hint(
                f"if this server replaces that one, choose a backup to {verb} with --snapshot ID: ",
                Suggestion("get backups"),
            )
        )
        return
    if not backups:
        error.message += f"; this cluster has no backup to {verb} instead"
        error.add_hint("`get backups` also lists those from before it was upgraded or created again")
        return
    earlier = [entry for entry in backups if options.target.latest or history.precedes(entry.snapshot, time)]
    if not (earlier or time):
        error.message += f"; the newest backup is {describe_snapshot(backups[0].snapshot)}"
        error.add_hint(
            f"no backup is known to precede {options.target.before}; `get backups` lists their times"
        )
        return
    candidates = [_latest_of(history, earlier, options)] if earlier else list(reversed(backups))
    for entry in candidates[:_MAX_SEARCHED]:
        if _may_restore(history, entry, options):
            error.message += f"; the nearest backup is {describe_snapshot(entry.snapshot)}"
            if not earlier:
                error.message += ", which is after that moment"
            # A restore that names no snapshot also says what it passes over.
            is_named = not options.target.latest or _may_refuse_plain(history, entry)
            named = Flags(snapshot=entry.snapshot.short_id if is_named else None)
            error.add_hint(Hint(f"to {verb} that backup: ", with_flags(command, named)))
            return
    nearest = describe_snapshot(candidates[0].snapshot)
    error.message += f"; the nearest backup, {nearest}, lacks that database or table"


def _may_refuse_plain(history: ClusterHistory, entry: SnapshotEntry) -> bool:
    """Return whether a restore that does not name this backup may be refused because of the logs after it."""
    if entry.predecessor or (history.look and not history.look.empty):
        return False
    holdings = Holdings(history.listing, history.chains)
    point = find_point(history.repository, holdings, Wish((history.wanted,)), Recipient(history.look))
    return bool(point.later_logs) and point.entry is entry


def _latest_of(
    history: ClusterHistory, backups: Sequence[SnapshotEntry], options: RecoveryOptions
) -> SnapshotEntry:
    """Return the backup that ``latest`` would mean if the repository had only these."""
    table = options.restore.table if options.restore else ""
    selection = options.selection
    wanted = replace(history.wanted, selected=selection, required=selection.databases, table=table)
    return find_point(history.repository, Holdings(backups), Wish((wanted,)), Recipient(history.look)).entry


def _may_restore(history: ClusterHistory, entry: SnapshotEntry, options: RecoveryOptions) -> bool:
    """Return False if the backup is known to lack a database or table that is asked for."""
    if not options.selection.databases:
        return True
    manifest = manifest_of(history.repository, entry)
    table = options.restore.table if options.restore else ""
    return backup_contains(manifest, options.selection.databases, table) is not False
