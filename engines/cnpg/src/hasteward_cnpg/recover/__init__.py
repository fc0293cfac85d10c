"""Point-in-time recovery: the operator replays a Cluster's archive in a scratch Cluster beside it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from hasteward import (
    ApiConflict,
    ApiForbidden,
    ClusterRef,
    EngineContext,
    InvalidInput,
    Json,
    Plan,
    PlannedRecovery,
    RecoveryOptions,
    Refused,
    Reversal,
    Step,
    Untried,
    Warned,
)
from hasteward_cnpg.collect import cluster_body
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.collect.login import login_of
from hasteward_cnpg.facts.archive import Archive
from hasteward_cnpg.facts.objects import mapping, parse_cluster
from hasteward_cnpg.facts.recovery_job import UPGRADE_PLUGIN
from hasteward_cnpg.facts.scratch_cluster import (
    PRELOAD,
    operator_version,
    parse_version,
    scratch_body,
    scratch_name,
    scratch_spec,
)
from hasteward_cnpg.recover.proof import archived_history, last_commit, require_isolation
from hasteward_cnpg.recover.quota import check_quotas
from hasteward_cnpg.recover.servers import await_recovery, keep, require_role, scratch_cluster
from hasteward_cnpg.recover.window import require_archive, usable_backups, with_store
from hasteward_cnpg.resources import BARMAN_PLUGIN, CLUSTERS, DATA_DIRECTORY, pod_of
from hasteward_cnpg.restore import verified_primary
from hasteward_cnpg.restore.related_objects import check_related_objects
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.collect.server import connect
from hasteward_sql.postgresql.recovery.failing_archive import read_reach, require_archiver
from hasteward_sql.postgresql.recovery.history import BaseBackup, choose_backup, in_utc, parse_lsn
from hasteward_sql.postgresql.recovery.live import WalState, archive_now, read_wal_state
from hasteward_sql.postgresql.recovery.plan import with_restore
from hasteward_sql.postgresql.recovery.recovered import (
    RecoveredPostgres,
    require_on_history,
    roll_back_prepared,
)
from hasteward_sql.postgresql.restore.target import Destination

_SYSTEM = "SELECT to_json(system_identifier::text) FROM pg_control_system()"
_INVALID = "SELECT to_json(array(SELECT datname FROM pg_database WHERE datconnlimit = -2))"


def recover(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> PlannedRecovery:
    """Pass the gates, and ask the API server whether it would admit the scratch Cluster."""
    if options.target.before:
        raise InvalidInput("PostgreSQL has no ids for --before", hint="--at TIME", code="engine.unsupported")
    source = cluster_body(context, cluster)
    archive = require_archive(cluster, source)
    require_role(context, cluster.namespace, "list", "create", "delete", *(["patch"] if options.keep else []))
    primary, live = _primary(context, cluster, options), None
    if primary:
        live = read_wal_state(context, primary.login)
        live.require_past(options.target.time)
        require_isolation(context, primary.login)
    archive = with_store(context, cluster, archive)
    backups = usable_backups(context, cluster, source, live, archive)
    backup = choose_backup(backups, options.target.time)
    members = list(member_pods(context, cluster).values())
    spec = scratch_spec(source, members, archive, options.scratch)
    recovery = _Recovery(
        context, cluster, options, source, spec, backup, primary.login if primary else None, live
    )
    recovery.require_admitted()
    plan = Plan(f"recover {cluster.namespace}/{cluster.name}", ())
    if primary:
        plan = with_restore(context, primary, plan, options)
    notes = check_quotas(context, cluster, spec, members)
    if not primary:
        notes.append("no primary is proven: only archived WAL counts; unlogged tables will be empty")
        if archive_error := parse_cluster(source).archive_error:
            notes.append(f"archiving has failed ({archive_error}), and the last reachable time is unknown")
    elif live and live.failing:
        # checked last, because it may wait for the archiver
        place, hint = primary.login.place, f"hasteward triage {cluster.flags}"
        reach = read_reach(context, live, place=place, directory=DATA_DIRECTORY, stops_at="COMMIT|ABORT")
        if reach.excludes(options.target.time):
            require_archiver(context, primary.login, reach, earliest=backups[0].earliest, hint=hint)
            recovery = replace(recovery, live=replace(live, failing=False))
        else:
            notes.append(f"archiving fails, and {reach}")
            recovery = replace(recovery, is_archived=reach.is_exact)
    notes += plugin_notes(source, members, archive)
    libraries = mapping(source["spec"].get("postgresql")).get(PRELOAD) or ()
    if omitted := [name for name in libraries if name not in spec["postgresql"][PRELOAD]]:
        notes.append(f"the scratch Cluster does not preload {', '.join(omitted)}, so that no job runs")
    plan = replace(plan, steps=recovery.steps(archive), notes=(*notes, *plan.notes))
    return PlannedRecovery(plan, recovery.start)


def plugin_notes(source: Json, members: Sequence[Json], archive: Archive) -> list[str]:
    """Return reasons to doubt that the plugin can recover. None refuses, because a status can be outdated."""
    if not archive.store:
        return []
    notes = []
    if archive.store_body and not mapping(archive.windows.get(archive.server)).get(
        "firstRecoverabilityPoint"
    ):
        notes.append(
            f"ObjectStore {archive.store} reports no base backup of server {archive.server}; if the Backup"
            " went to another archive, the recovery fails"
        )
    plugins = mapping(source.get("status")).get("pluginStatus") or ()
    versions = {plugin["name"]: plugin.get("version", "") for plugin in plugins}
    version = parse_version(versions.get(BARMAN_PLUGIN, ""))
    if version and version < (0, 15) and operator_version(members) >= (1, 31):
        notes.append(f"the plugin reports version {versions[BARMAN_PLUGIN]}: {UPGRADE_PLUGIN}")
    return notes


def _primary(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> Destination | None:
    """A server that is only kept needs none."""
    if restore := options.restore:
        check_related_objects(context, cluster, () if restore.only_adds else restore.databases)
        return verified_primary(context, cluster, force=restore.force)[0]
    try:
        return verified_primary(context, cluster, force=True)[0]
    except Refused as error:
        if options.target.time:
            return None
        raise Untried(
            f"only a primary can show that the archive reaches the present: {error.message}",
            hint=error.hint,
            code="recovery.no_primary",
        ) from error


@dataclass(frozen=True, slots=True)
class _Recovery:
    context: EngineContext
    cluster: ClusterRef
    options: RecoveryOptions
    source: Json
    spec: Json
    backup: BaseBackup
    primary: Login | None
    live: WalState | None
    #: the WAL has shown that the archive reaches the moment
    is_archived: bool = False

    def steps(self, archive: Archive) -> tuple[Step, ...]:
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
        """An archiver that has failed only after the moment does not matter."""
        if self.is_archived:
            return False
        time, live = self.options.target.time, self.live
        return not (time and live and live.failing and time < (live.archived or live.now))

    def require_admitted(self) -> None:
        body = self._body(_until(self.options.target.time or self.context.clock.now()))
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
        with self._recovered(_until(self._archived_moment()), suffixes=("", "a")) as server:
            if not (self.options.target.time and self._invalid(server)):
                yield server
                return
        # Replay went on up to the next commit, and DROP DATABASE destroys before it commits.
        text = "a DROP DATABASE follows that moment; recovering again, to the commit before it"
        self.context.reporter.emit(Warned("recovery.again", text))
        position = server.last_commit.position
        target: Json = (
            {"targetLSN": position} if parse_lsn(position) > self.backup.stop else {"targetImmediate": True}
        )
        with self._recovered(target, suffixes=("b", "c")) as server:
            for name in self._invalid(server):
                text = f"at that moment database {name} was being dropped"
                self.context.reporter.emit(Warned("recovery.incomplete", text))
            yield server

    def _archived_moment(self) -> datetime:
        """The target, with a later commit in the archive."""
        time = self.options.target.time
        if self.primary and self._needs_archiver:
            marked = archive_now(self.context, self.primary, f"hasteward triage {self.cluster.flags}")
            return time or marked
        assert time  # noqa: S101  seen by _primary
        return time

    @property
    def _timeline(self) -> int:
        if self.live:
            return self.live.history.timeline
        return max(int(self.source["status"].get("timelineID", 1)), self.backup.timeline)

    def _body(self, target: Json, suffix: str = "", *, pinned: bool = True) -> Json:
        # given a timeline alone, the operator would only look at the backups that were made on it
        if self.backup.name:
            timeline = str(self._timeline) if pinned else "latest"
            target = target | {"backupID": self.backup.name, "targetTLI": timeline}
        run = self.context.run
        name = scratch_name(self.cluster.name, run.id) + suffix
        return scratch_body(self.source, self.spec, target, name=name, run=run.id, job=run.job)

    @contextlib.contextmanager
    def _replayed(
        self, target: Json, suffixes: tuple[str, str]
    ) -> Iterator[tuple[ClusterRef, str, datetime | None]]:
        """The scratch Cluster, with the result of `await_recovery`. Each attempt has a suffix of its own."""
        context, timeline = self.context, self.backup.timeline
        with scratch_cluster(context, self.cluster, self._body(target, suffixes[0])) as scratch:
            try:
                ready = await_recovery(context, scratch)
            except Refused as error:
                if f"timeline {timeline} does not exist" not in error.message:
                    raise
            else:
                yield scratch, *ready
                return
        # An archive that was begun after a failover lacks that file. Only a timeline by number needs it.
        text = f"the archive has no {timeline:08X}.history; recovering again, along its latest timeline"
        context.reporter.emit(Warned("recovery.again", text))
        with scratch_cluster(context, self.cluster, self._body(target, suffixes[1], pinned=False)) as scratch:
            yield scratch, *await_recovery(context, scratch)

    @contextlib.contextmanager
    def _recovered(self, target: Json, suffixes: tuple[str, str]) -> Iterator[RecoveredPostgres]:
        context = self.context
        system = (
            query(context, self.primary, _SYSTEM) if self.primary else self.source["status"].get("systemID")
        )
        with self._replayed(target, suffixes) as (scratch, member, logged):
            login = login_of(pod_of(scratch, member))
            require_isolation(context, login)
            if system and system != query(context, login, _SYSTEM):
                raise Refused(
                    f"the base backup is of another cluster: its system identifier is not {system}",
                    hint="give each Cluster a serverName of its own",
                    code="recovery.other_server",
                )
            history = self.live.history if self.live else archived_history(context, login, self._timeline)
            reached = require_on_history(context, login, history)
            commit = last_commit(context, login, reached, self.backup, logged)
            if (time := self.options.target.time) and commit.time > time:
                raise Refused(
                    f"the replay went past that moment, to a commit of {in_utc(commit.time)}",
                    hint="--scratch-setting wal_keep_size=8GB   # to find the commit before it",
                    code="recovery.not_reached",
                )
            roll_back_prepared(context, login)
            kept, restores = partial(keep, context, scratch, member), self.options.saves
            yield RecoveredPostgres(context, connect(context, login), commit, kept, for_restore=restores)

    def _invalid(self, recovered: RecoveredPostgres) -> list[str]:
        names = query(self.context, recovered.server.login, _INVALID)
        return [name for name in names if self.options.keep or self.options.selection.holds(name)]


def _until(time: datetime) -> Json:
    return {"targetTime": time.isoformat(" ", "microseconds")}
