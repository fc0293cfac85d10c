"""Point-in-time recovery: the operator replays a Cluster's archive in a scratch Cluster beside it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple

from hasteward import (
    ApiConflict,
    ApiForbidden,
    ClusterRef,
    EngineContext,
    InvalidInput,
    Json,
    KeptServer,
    Plan,
    PlannedRecovery,
    RecoveryOptions,
    Refused,
    Reversal,
    Step,
    Suggestion,
    Untried,
    Warned,
)
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.collect.triage import cluster_body
from hasteward_cnpg.facts.archive import Archive
from hasteward_cnpg.facts.objects import mapping, parse_cluster
from hasteward_cnpg.facts.recovery_job import UPGRADE_PLUGIN
from hasteward_cnpg.facts.scratch_cluster import (
    PRELOAD,
    newest_operator_version,
    parse_version,
    scratch_body,
    scratch_name,
    scratch_spec,
)
from hasteward_cnpg.recover.proof import archived_history, last_commit, require_isolation
from hasteward_cnpg.recover.quota import check_quotas
from hasteward_cnpg.recover.servers import await_recovery, keep_scratch_cluster, require_role, scratch_cluster
from hasteward_cnpg.recover.window import require_archive, usable_backups, with_store
from hasteward_cnpg.resources import BARMAN_PLUGIN, CLUSTERS, DATA_DIRECTORY, pod_of
from hasteward_cnpg.restore.related_objects import check_related_objects
from hasteward_cnpg.restore.run import verified_primary
from hasteward_sql.postgresql import (
    BaseBackup,
    Destination,
    Login,
    RecoveredPostgres,
    WalState,
    archive_now,
    choose_backup,
    connect,
    in_utc,
    parse_lsn,
    query,
    read_reach,
    read_wal_state,
    require_archiver,
    require_on_history,
    roll_back_prepared,
    with_restore,
)

_SYSTEM_ID_SQL = "SELECT to_json(system_identifier::text) FROM pg_control_system()"
_INVALID_DATABASES_SQL = "SELECT to_json(array(SELECT datname FROM pg_database WHERE datconnlimit = -2))"


def recover(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> PlannedRecovery:
    """Check that a point-in-time recovery is possible, and return its plan with the function that starts it.

    Nothing is created yet: the API server is only asked whether it would admit the scratch Cluster.
    """
    if options.target.before:
        raise InvalidInput("PostgreSQL has no ids for --before", hint="--at TIME", code="engine.unsupported")
    source = cluster_body(context, cluster)
    archive = require_archive(cluster, source)
    verbs = ["list", "create", "delete"]
    if options.keep:
        verbs.append("patch")
    require_role(context, cluster.namespace, *verbs)
    primary = _source_primary(context, cluster, options)
    live = None
    if primary:
        live = read_wal_state(context, primary.login)
        live.require_past(options.target.time)
        require_isolation(context, primary.login)
    archive = with_store(context, cluster, archive)
    backups = usable_backups(context, cluster, source, live, archive)
    backup = choose_backup(backups, options.target.time)
    members = list(member_pods(context, cluster).values())
    spec = scratch_spec(source, members, archive, options.scratch)
    login = primary.login if primary else None
    recovery = _Recovery(context, cluster, options, source, spec, backup, primary=login, live=live)
    recovery.require_admitted()
    plan = Plan(f"recover {cluster.namespace}/{cluster.name}", ())
    if primary:
        plan = with_restore(context, primary, plan, options)
    notes = check_quotas(context, cluster, spec, members)
    if not primary:
        notes += _notes_without_primary(source)
    elif live and live.failing:
        # checked last, because it may wait for the archiver
        recovery, archiver_notes = _check_failing_archiver(recovery, primary.login, live, oldest=backups[0])
        notes += archiver_notes
    notes += plugin_notes(source, members, archive)
    notes += _preload_notes(source, spec)
    plan = replace(plan, steps=recovery.steps(archive), notes=(*notes, *plan.notes))
    return PlannedRecovery(plan, recovery.start)


def _notes_without_primary(source: Json) -> list[str]:
    """Return the plan's notes on the limits of recovering the Cluster `source` from its archive alone."""
    notes = ["no primary is proven: only archived WAL counts; unlogged tables will be empty"]
    if archive_error := parse_cluster(source).archive_error:
        notes.append(f"archiving has failed ({archive_error}), and the last reachable time is unknown")
    return notes


def _check_failing_archiver(
    recovery: _Recovery, primary: Login, live: WalState, *, oldest: BaseBackup
) -> tuple[_Recovery, list[str]]:
    """Check how far the archive reaches while archiving fails. Return the updated recovery, and notes.

    If the archive ends before the target time, the archiver must work again. If it does not, the recovery is
    refused, and the `oldest` base backup gives the earliest time that is still possible.
    """
    context = recovery.context
    # `stops_at` are the WAL records at which a replay to a target time can stop.
    reach = read_reach(context, live, place=primary.place, directory=DATA_DIRECTORY, stops_at="COMMIT|ABORT")
    if reach.excludes(recovery.options.target.time):
        hint = Suggestion("triage", recovery.cluster.flags)
        require_archiver(context, primary, reach, earliest=oldest.earliest, hint=hint)
        return replace(recovery, live=replace(live, failing=False)), []
    return replace(recovery, is_archived=reach.is_exact), [f"archiving fails, and {reach}"]


def _preload_notes(source: Json, spec: Json) -> list[str]:
    """Return a note on the libraries that the Cluster `source` preloads but the scratch `spec` leaves out."""
    libraries = mapping(source["spec"].get("postgresql")).get(PRELOAD) or ()
    omitted = [name for name in libraries if name not in spec["postgresql"][PRELOAD]]
    if not omitted:
        return []
    note = (
        f"the scratch Cluster does not preload {', '.join(omitted)}, so that no job runs; "
        f"--scratch-setting {PRELOAD}={','.join(libraries)} preloads them, and starts their jobs"
    )
    return [note]


def plugin_notes(source: Json, members: Sequence[Json], archive: Archive) -> list[str]:
    """Return notes for the plan with reasons to doubt that the Barman Cloud plugin can do the recovery.

    They are notes and not refusals, because the status that they rest on can be outdated.
    """
    if not archive.store:
        return []
    notes = []
    if archive.store_body and not _reports_base_backup(archive):
        notes.append(
            f"ObjectStore {archive.store} reports no base backup of server {archive.server}; if the Backup"
            " went to another archive, the recovery fails"
        )
    plugins = mapping(source.get("status")).get("pluginStatus") or ()
    versions = {plugin["name"]: plugin.get("version", "") for plugin in plugins}
    version = parse_version(versions.get(BARMAN_PLUGIN, ""))
    if version and version < (0, 15) and newest_operator_version(members) >= (1, 31):
        notes.append(f"the plugin reports version {versions[BARMAN_PLUGIN]}: {UPGRADE_PLUGIN}")
    return notes


def _reports_base_backup(archive: Archive) -> bool:
    """Return whether the status of the archive's ObjectStore shows a base backup of its server."""
    server_window = mapping(archive.windows.get(archive.server))
    return bool(server_window.get("firstRecoverabilityPoint"))


def _source_primary(
    context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
) -> Destination | None:
    """Return the verified primary of the source cluster, or None if it has none and the recovery needs none.

    A primary is needed to restore into, and to recover up to the present. A recovery to a given time that
    only keeps the scratch server works from the archive alone.
    """
    if restore := options.restore:
        # A restore that only adds data replaces no database, so no database's objects need a check.
        check_related_objects(context, cluster, () if restore.only_adds else restore.databases)
        return verified_primary(context, cluster, force=restore.force).destination
    try:
        return verified_primary(context, cluster, force=True).destination
    except Refused as error:
        if options.target.time:
            return None
        raise Untried(
            f"only a primary can show that the archive reaches the present: {error.message}",
            hint=error.hint,
            code="recovery.no_primary",
        ) from error


class _ReplayedCluster(NamedTuple):
    """A scratch Cluster that has finished its recovery."""

    cluster: ClusterRef
    member: str
    #: the time of the last replayed commit, if the log of the recovery has shown it
    logged_commit: datetime | None


@dataclass(frozen=True, slots=True)
class _Recovery:
    """A planned point-in-time recovery of `cluster` in a scratch Cluster."""

    context: EngineContext
    cluster: ClusterRef
    options: RecoveryOptions
    #: the Cluster object whose archive is replayed
    source: Json
    #: the spec of the scratch Cluster
    spec: Json
    backup: BaseBackup
    #: the source's primary and the state of its WAL; both None if no primary is proven
    primary: Login | None
    live: WalState | None
    #: whether the primary's WAL has shown that the archive reaches the target time
    is_archived: bool = False

    def steps(self, archive: Archive) -> tuple[Step, ...]:
        """Return the steps of the recovery as the plan shows them."""
        base = f"base backup {self.backup.name}" if self.backup.name else "the nearest base backup"
        steps = (
            Step("create a scratch Cluster of one instance, with a member's volumes", Reversal.REVERSIBLE),
            Step(f"let the operator recover it from {base} and the WAL of {archive}"),
        )
        if self.primary and self._needs_archiver:
            return (Step("commit two empty transactions, and wait until their WAL is archived"), *steps)
        return steps

    @property
    def _needs_archiver(self) -> bool:
        """Whether the primary must archive its newest WAL before the recovery.

        It need not if the archive is known to reach the target time. Nor need it if archiving fails now, but
        last succeeded after that time (or at an unknown time): the archive is then tried as it is.
        """
        if self.is_archived:
            return False
        target_time = self.options.target.time
        if not target_time or not self.live or not self.live.failing:
            return True
        archived_until = self.live.archived or self.live.now
        return target_time >= archived_until

    def require_admitted(self) -> None:
        """Raise Untried if the API server rejects a dry run of creating the scratch Cluster."""
        body = self._manifest(_time_target(self.options.target.time or self.context.clock.now()))
        try:
            with contextlib.suppress(ApiConflict):  # left by a killed pod of the same Job
                self.context.kubernetes.try_create(CLUSTERS, self.cluster.namespace, body)
        except (ApiForbidden, InvalidInput) as error:
            raise Untried(
                f"the scratch Cluster is not admitted: {error.message}",
                hint="correct the setting, quota or policy that this names",
                code="recovery.not_admitted",
            ) from error

    @contextlib.contextmanager
    def start(self) -> Iterator[RecoveredPostgres]:
        """Recover to the target time in a scratch Cluster, and yield its server.

        If the replay has run into a DROP DATABASE, the recovery is repeated up to the commit before it. The
        `suffixes` give the scratch Cluster of each attempt its own name.
        """
        with self._recover_and_verify(
            _time_target(self._prepare_target_time()), suffixes=("", "a")
        ) as server:
            if not (self.options.target.time and self._half_dropped_databases(server)):
                yield server
                return
        # Replay went on up to the next commit, and DROP DATABASE destroys before it commits.
        text = "a DROP DATABASE follows that moment; recovering again, to the commit before it"
        self.context.reporter.emit(Warned("recovery.again", text))
        position = server.last_commit.position
        # Without a commit after the base backup, stop as soon as that backup is consistent.
        is_after_backup = parse_lsn(position) > self.backup.stop
        target: Json = {"targetLSN": position} if is_after_backup else {"targetImmediate": True}
        with self._recover_and_verify(target, suffixes=("b", "c")) as server:
            for name in self._half_dropped_databases(server):
                text = f"at that moment database {name} was being dropped"
                self.context.reporter.emit(Warned("recovery.incomplete", text))
            yield server

    def _prepare_target_time(self) -> datetime:
        """Return the time to recover to, after having the primary archive a later commit if that is needed.

        A recovery only stops at a time when it finds a later commit. Without a target time, the present is
        used.
        """
        time = self.options.target.time
        if self.primary and self._needs_archiver:
            present = archive_now(self.context, self.primary, Suggestion("triage", self.cluster.flags))
            return time or present
        assert time  # noqa: S101  _source_primary requires a primary if there is no target time
        return time

    @property
    def _timeline(self) -> int:
        """The timeline to recover along: the primary's, or else the newest that the Cluster or backup
        names.
        """
        if self.live:
            return self.live.history.timeline
        return max(int(self.source["status"].get("timelineID", 1)), self.backup.timeline)

    def _manifest(self, target: Json, suffix: str = "", *, pinned: bool = True) -> Json:
        """Return the manifest of a scratch Cluster that recovers to `target`; `suffix` is added to its name.

        If `pinned`, the recovery follows the source's timeline by number, otherwise the archive's latest.
        """
        # A backup without a name is known only to the archive, so the operator has to choose it. No timeline
        # is set then, or the operator would only consider the backups that were made on that timeline.
        if self.backup.name:
            timeline = str(self._timeline) if pinned else "latest"
            target = target | {"backupID": self.backup.name, "targetTLI": timeline}
        run = self.context.run
        name = scratch_name(self.cluster.name, run.id) + suffix
        return scratch_body(self.source, self.spec, target, name=name, run=run.id, job=run.job)

    @contextlib.contextmanager
    def _replay(self, target: Json, suffixes: tuple[str, str]) -> Iterator[_ReplayedCluster]:
        """Create a scratch Cluster, and yield it once it has replayed the archive up to `target`.

        If the archive lacks the history file of the backup's timeline, a second scratch Cluster follows the
        latest timeline instead. `suffixes` give the two attempts different names.
        """
        context = self.context
        timeline = self.backup.timeline
        first_suffix, retry_suffix = suffixes
        with scratch_cluster(context, self.cluster, self._manifest(target, first_suffix)) as scratch:
            try:
                member, logged_commit = await_recovery(context, scratch)
            except Refused as error:
                if f"timeline {timeline} does not exist" not in error.message:
                    raise
            else:
                yield _ReplayedCluster(scratch, member, logged_commit)
                return
        # An archive that was begun after a failover lacks that file. Only a timeline by number needs it.
        text = f"the archive has no {timeline:08X}.history; recovering again, along its latest timeline"
        context.reporter.emit(Warned("recovery.again", text))
        retry_body = self._manifest(target, retry_suffix, pinned=False)
        with scratch_cluster(context, self.cluster, retry_body) as scratch:
            member, logged_commit = await_recovery(context, scratch)
            yield _ReplayedCluster(scratch, member, logged_commit)

    @contextlib.contextmanager
    def _recover_and_verify(self, target: Json, suffixes: tuple[str, str]) -> Iterator[RecoveredPostgres]:
        """Recover to `target` in a scratch Cluster, verify the result, and yield the server.

        Raise Refused unless the server is isolated, has the source's system identifier, is on the source's
        history, and has no commit after the requested time. `suffixes` end the names of the scratch Clusters
        of the first attempt and of a possible retry.
        """
        context = self.context
        if self.primary:
            system = query(context, self.primary, _SYSTEM_ID_SQL)
        else:
            system = self.source["status"].get("systemID")
        with self._replay(target, suffixes) as (scratch, member, logged):
            login = login_of(pod_of(scratch, member))
            require_isolation(context, login)
            if system and system != query(context, login, _SYSTEM_ID_SQL):
                raise Refused(
                    f"the base backup is of another cluster: its system identifier is not {system}",
                    hint="give each Cluster a serverName of its own",
                    code="recovery.other_server",
                )
            history = self.live.history if self.live else archived_history(context, login, self._timeline)
            reached = require_on_history(context, login, history)
            commit = last_commit(context, login, reached, self.backup, logged)
            target_time = self.options.target.time
            if target_time and commit.time > target_time:
                raise Refused(
                    f"the replay went past that moment, to a commit of {in_utc(commit.time)}",
                    hint="--scratch-setting wal_keep_size=8GB   # to find the commit before it",
                    code="recovery.not_reached",
                )
            roll_back_prepared(context, login)

            def keep_server() -> KeptServer:
                known = query(context, login, "SELECT json_agg(name) FROM pg_settings")
                return keep_scratch_cluster(context, scratch, member, known)

            server = connect(context, login)
            yield RecoveredPostgres(context, server, commit, keep_server, for_restore=self.options.saves)

    def _half_dropped_databases(self, recovered: RecoveredPostgres) -> list[str]:
        """Return the wanted databases that an unfinished DROP DATABASE has left invalid on the server.

        If the server is kept, all databases are wanted; otherwise only the selected databases.
        """
        names = query(self.context, recovered.server.login, _INVALID_DATABASES_SQL)
        return [name for name in names if self.options.keep or self.options.selection.holds(name)]


def _time_target(time: datetime) -> Json:
    """Return the recovery target for a Cluster's spec that stops the replay at `time`."""
    return {"targetTime": time.isoformat(" ", "microseconds")}
