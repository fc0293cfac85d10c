"""Plans a recovery, and lists the changes that it can stop before."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from datetime import datetime
from functools import partial

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    LoggedChange,
    PlannedRecovery,
    RecoveryOptions,
    Refused,
    RestoreSource,
    SavedChain,
    Selection,
    Warned,
)
from hasteward_galera.collect.scratch_pod import describe_scratch_pod
from hasteward_galera.recover.member_order import members_with_bases
from hasteward_galera.recover.members import LogMember, LogMembers
from hasteward_galera.recover.preview import restore_preview
from hasteward_galera.recover.settings import SAME_IDS, is_shared_id, missing_settings, naming_settings
from hasteward_sql import mysql
from hasteward_sql.mysql import choose_site


def recover(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> PlannedRecovery:
    """Plan a recovery with the logs of the first member that lead to the target.

    If none do, raise the first refusal. Backups go to any member, so the next one may have an earlier base.
    """
    site = choose_site(context, options, partial(describe_scratch_pod, context, cluster, options.scratch))
    preview = restore_preview(context, cluster, options.restore) if options.restore else None
    members = LogMembers(context, cluster)

    def plan_with(member: LogMember | None) -> PlannedRecovery:
        server, name = (member.server, member.name) if member else (None, "")
        with naming_settings(context, server):
            planned = mysql.recover(
                context, cluster, server, options, member=name, site=site, preview_restore=preview
            )
        if planned.saved_until or not members.facts.galera:
            return planned
        notes = (f"the binary logs are those of {name}", *planned.plan.notes)
        return replace(planned, plan=replace(planned.plan, notes=notes))

    names = members_with_bases(options)
    try:
        return plan_with(_connect_if_needed(members, next(names), options))
    except Refused as refusal:
        if not _is_about_logs(refusal) or options.only_saved:
            raise
        for member in _alternatives(members, names, options):
            try:
                return plan_with(member)
            except Refused as further:
                if not _is_about_logs(further):
                    raise
        raise


def _alternatives(members: LogMembers, names: Iterable[str], options: RecoveryOptions) -> Iterator[LogMember]:
    """Yield those of the Galera members `names` that answer, and in whose logs the target means the same."""
    for name in names:
        try:
            member = members.connect(name)
        except HastewardError:
            continue
        before = options.target.before
        if member.state and (not before or is_shared_id(members.context, member.server, before)):
            yield member


def changes(
    context: EngineContext, cluster: ClusterRef, since: datetime, rows: int, options: RecoveryOptions | None
) -> tuple[LoggedChange, ...]:
    """List possible accidents, in the logs that a recovery would read first."""
    members = LogMembers(context, cluster)
    options = options or RecoveryOptions()
    try:
        name = next(members_with_bases(options))
        member = _connect_if_needed(members, name, options)
    except HastewardError:  # there is no repository, or the member of the backups is away
        name = ""
        member = members.connect()
    if member is None:
        return mysql.list_changes(context, None, since, rows, options)
    with naming_settings(context, member.server):
        found = mysql.list_changes(context, member.server, since, rows, options, member=member.name)
    if found and not name and _has_own_ids(context, member):
        text = (
            f"these ids are those of {member.name}, and without {SAME_IDS} they mean other transactions in"
            " the log that follows a backup of another member; restore with --at and the time instead"
        )
        context.reporter.emit(Warned("changes.member", text))
    return found


def later_commits(
    context: EngineContext,
    cluster: ClusterRef,
    logs: SavedChain,
    backup: RestoreSource | None,
    selection: Selection,
) -> bool:
    """Return whether the saved binary logs have commits that a restore of `backup` would leave out."""
    members = LogMembers(context, cluster)
    try:
        member = members.connect(logs.member)
    except Refused:  # The cluster has no such member, or it is away.
        member = members.connect()
    return mysql.has_later_commits(context, member.server, logs, backup, selection, member=member.name)


def _connect_if_needed(members: LogMembers, name: str, options: RecoveryOptions) -> LogMember | None:
    """Log in. Return None if that fails, and the repository has logs that need no server."""
    try:
        return members.connect(name)
    except HastewardError as error:
        if not any(True for _ in options.chains()):
            raise
        text = f"only the saved logs are used: {error.message}"
        members.context.reporter.emit(Warned("recovery.no_server", text))
        return None


def _is_about_logs(refusal: Refused) -> bool:
    """Return whether the logs of another member might avoid this refusal."""
    return refusal.code in {
        "logs.member_away",
        "recovery.log_broken",
        "recovery.logs_end",
        "recovery.no_base",
        "recovery.no_such_change",
    }


def _has_own_ids(context: EngineContext, member: LogMember) -> bool:
    """Return whether the member numbers transactions by itself: an id then means another one elsewhere."""
    return SAME_IDS in missing_settings(context, member.server)
