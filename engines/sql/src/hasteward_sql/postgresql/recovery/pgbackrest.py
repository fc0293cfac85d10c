"""Recovers a moment from pgBackRest, in a scratch server on the host of the live primary."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from hasteward import (
    Algorithm,
    ClusterRef,
    EngineContext,
    HostRef,
    LastCommit,
    PhaseStarted,
    Plan,
    PlannedRecovery,
    Progress,
    RecoveryOptions,
    RecoveryWindow,
    Refused,
    RunFailed,
    Step,
    Untried,
    Warned,
    capture,
    download,
    like_scratch,
    located,
    require_scratch_space,
    rounded_size,
    scratch_folder,
)
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.recovery.archive_end import read_stanza_end
from hasteward_sql.postgresql.recovery.failing_archive import read_reach, require_archiver
from hasteward_sql.postgresql.recovery.history import BaseBackup, choose_backup, format_lsn, in_utc
from hasteward_sql.postgresql.recovery.live_server import WalState, archive_now, read_wal_state
from hasteward_sql.postgresql.recovery.plan import with_restore
from hasteward_sql.postgresql.recovery.recovered_server import RecoveredPostgres, roll_back_prepared
from hasteward_sql.postgresql.recovery.replay import SOURCE_FACTS, SPARE, ReplaySetup, replay, replay_setup
from hasteward_sql.postgresql.recovery.scratch_host import check_process_1, keep_server
from hasteward_sql.postgresql.recovery.stanza import Stanza, find_stanza, not_set_up_error
from hasteward_sql.postgresql.recovery.wal import BATCH, OVERLAP, WalReader, archive_error
from hasteward_sql.postgresql.restore.model import Destination


@dataclass(frozen=True, slots=True)
class ArchivedServer:
    """A live primary on `host`, with the `backups` that have led to it."""

    server: Server
    host: HostRef
    state: WalState
    stanza: Stanza
    backups: list[BaseBackup]


def window(context: EngineContext, server: Server) -> RecoveryWindow:
    """Return the period that can be recovered: from the oldest base backup until now, and what is archived.

    Raises Refused if the archiver fails, if a repository cannot be read, or if a recovery would endanger the
    live server.
    """
    try:
        live = _read_archived_server(context, server)
    except Untried as error:
        # If the archiver fails too, the repository is not just unreadable for this user.
        if fault := read_wal_state(context, server.login).archiver_fault:
            text = f"{fault}, and the archive cannot be read: {error.message}"
            raise Refused(text, hint=error.hint, code="recovery.archiver") from error
        raise
    earliest = live.backups[0].earliest
    state = live.state
    if state.archiver_fault:
        until = in_utc(state.archived) if state.archived else "its last success"
        raise Refused(
            f"{state.archiver_fault}, so {live.stanza} reaches only from {in_utc(earliest)} to {until}",
            hint=live.stanza.hint("check"),
            code="recovery.archiver",
        )
    if live.stanza.unread:
        raise archive_error(f"a part of {live.stanza}", live.stanza.unread[0], live.stanza.hint("info"))
    # In a container whose process 1 is PostgreSQL, a failed recovery could restart the live server.
    check_process_1(context, live.host, force=False)
    end = read_stanza_end(context, live.stanza, state, live.backups, server.directory)
    latest = max(earliest, state.now)
    return RecoveryWindow(
        str(live.stanza), earliest, latest, archived=end.until, is_archive_on_server=end.is_on_server
    )


def recover(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    options: RecoveryOptions,
    destination_of: Callable[[ClusterRef, Server], Destination],
) -> PlannedRecovery:
    """Check that the requested moment can be recovered, and return the plan with a function that runs it.

    This implements the hook `recover`. `destination_of` describes the live server as the destination of the
    restore that may follow.
    """
    if options.restore:
        # Refuse a standby or a pooler as a restore does, so that no backup is suggested instead.
        destination_of(cluster, server)
    live = _read_archived_server(context, server)
    live.state.require_past(options.target.time)
    backup = choose_backup(live.backups, options.target.time)
    source = query(context, server.login, f"SELECT {SOURCE_FACTS}")
    setup = replay_setup(context, live.stanza.place, server.release.major, source, options.scratch)
    steps = (
        Step(
            f"restore base backup {backup.name} ({rounded_size(backup.size)}, ended"
            f" {in_utc(backup.ended)}) of"
            f" {live.stanza} into a scratch folder on {live.host}"
        ),
        Step("if the archive ends too early, commit empty transactions and switch to a new WAL segment"),
        Step("replay the WAL in an isolated server, up to the last commit of that moment"),
    )
    notes = check_process_1(context, live.host, force=options.force)
    plan = Plan(f"recover {cluster}", steps, notes=tuple(notes))
    plan = with_restore(context, destination_of(cluster, server), plan, options)
    require_scratch_space(context, _space_needed(live, backup), beside=live.host, user=live.stanza.owner)
    if live.state.failing:
        note = _check_archiver(context, live, setup, options.target.time)
        plan = replace(plan, notes=(note, *plan.notes))
    return PlannedRecovery(
        plan, partial(_run_recovery, context, cluster, live, options, backup=backup, setup=setup)
    )


def _space_needed(live: ArchivedServer, backup: BaseBackup) -> int:
    """Return the bytes that the scratch folder needs: the base backup, some WAL, and a reserve."""
    # The WAL is fetched in batches of segments, and OVERLAP bytes of earlier batches are kept to read again.
    return backup.size + OVERLAP + 2 * BATCH * live.state.history.segment_size + SPARE


def _check_archiver(
    context: EngineContext, live: ArchivedServer, setup: ReplaySetup, moment: datetime | None
) -> str:
    """Check whether `moment` can be recovered although the archiver fails, and return a note for the plan.

    If the archive ends before `moment` (None means now), this waits for the archiver's next attempts, and
    raises Refused if they fail too. With several repositories it never refuses: one may have later WAL.
    """
    place = like_scratch(context, live.host, live.stanza.owner, setup.programs)
    hint = live.stanza.hint("check")
    reach = read_reach(context, live.state, place=place, directory=live.server.directory, stops_at="COMMIT")
    if live.stanza.repositories > 1:
        return f"the archiver fails, and {reach}, unless one of the repositories has later WAL: {hint}"
    if not reach.excludes(moment):
        return f"the archiver fails, and {reach}: {hint}"
    require_archiver(context, live.server.login, reach, earliest=live.backups[0].earliest, hint=hint)
    return "the archiver has failed, and works again"


def _read_archived_server(context: EngineContext, server: Server) -> ArchivedServer:
    """Read the live server's WAL state, its pgBackRest stanza, and the base backups on its history.

    Raises Refused unless a superuser is connected to a primary on its own host, and there is such a backup.
    """
    login = server.login
    if login.address.remote or login.pooled or not isinstance(login.place, HostRef):
        hint = "connect to the server itself, on its host: --via 'ssh HOST' without --db-host"
        raise not_set_up_error(f"the archive of {login} can be read only on its host", hint)
    if not server.superuser:
        raise not_set_up_error(f"{login.user} is not a superuser", "give a superuser with --db-user")
    if server.in_recovery:
        raise not_set_up_error(f"the server {located(login)} is a standby", "run the command for its primary")
    state = read_wal_state(context, login)
    stanza = find_stanza(context, login.place, server, state.archive_command)
    for why in stanza.unread:
        context.reporter.emit(Warned("recovery.repository", f"continuing without pgBackRest's {why}"))
    backups = state.history.usable(stanza.backups)
    if not backups:
        raise Refused(
            f"{stanza} has no base backup that leads to the server's timeline {state.history.timeline}",
            hint=stanza.hint("backup"),
            code="recovery.no_base_backup",
        )
    return ArchivedServer(server, login.place, state, stanza, backups)


@contextmanager
def _run_recovery(
    context: EngineContext,
    cluster: ClusterRef,
    live: ArchivedServer,
    options: RecoveryOptions,
    *,
    backup: BaseBackup,
    setup: ReplaySetup,
) -> Iterator[RecoveredPostgres]:
    """Restore `backup` into a scratch folder, replay the WAL, and yield the recovered server.

    Without a requested time, the newest WAL is archived first, and the present is recovered.
    """
    stanza = live.stanza
    history = live.state.history
    requested_time = options.target.time
    archive = partial(archive_now, context, live.server.login, stanza.hint("check"))
    moment = requested_time or archive()
    space = _space_needed(live, backup)
    with scratch_folder(context, setup.programs, space, beside=live.host, user=stanza.owner) as location:
        wal = WalReader(context, location, stanza, history, backup)
        context.reporter.emit(PhaseStarted("recover", f"restoring base backup {backup.name}"))
        _restore_files(wal, stanza)
        if not requested_time and backup.timeline != history.timeline:
            _require_history_file(wal, stanza, live.server.directory)
        context.reporter.emit(PhaseStarted("recover", "reading and replaying the WAL"))
        # `archive` is called if the archive ends before `moment`. For the present, it has run already.
        last = wal.last_commit(moment, archive if requested_time else None)
        server = replay(wal, setup, last)
        roll_back_prepared(context, server.login)
        time = last.time if last else backup.ended
        position = last.position if last else backup.stop
        keep = partial(keep_server, context, cluster, location, server.login)
        reached = LastCommit(time, format_lsn(position))
        yield RecoveredPostgres(context, server, reached, keep, for_restore=options.saves)


def _restore_files(wal: WalReader, stanza: Stanza) -> None:
    """Restore the base backup into the scratch folder, reporting the progress that pgBackRest prints."""
    backup = wal.backup
    argv = stanza.restore(backup, wal.location.folder)

    def report(printed: bytes | memoryview) -> None:
        """Report the last percentage in lines such as ``restore file PATH (8KB, 42.50%)``."""
        if shares := re.findall(rb", (\d+)[.\d]*%\)", printed):
            wal.context.reporter.emit(Progress("recover", backup.size * int(shares[-1]) // 100, backup.size))

    try:
        download(wal.context, wal.location.place, argv, report, what="pgBackRest", algorithm=Algorithm.SHA256)
    except RunFailed as error:
        raise archive_error(f"base backup {backup.name}", error.message, stanza.check_hint) from None


def _require_history_file(wal: WalReader, stanza: Stanza, directory: str) -> None:
    """Raise Refused if the archive lacks the history file of the live timeline.

    Our replay would not notice, because it uses the copy in the live server's data `directory`. But a test of
    the archive has to show that a recovery works once that server is lost.
    """
    name = wal.history.file
    folder = wal.location.folder
    argv = [*stanza.archive_get(folder), name, f"{folder}/{name}"]
    if capture(wal.context, wal.location.place, argv).exit_status:
        raise Refused(
            f"the archive lacks {name}: a recovery from it alone would end on an abandoned timeline",
            hint=stanza.hint("--no-archive-async", "archive-push", f"{directory}/pg_wal/{name}"),
            code="recovery.timeline",
        )
