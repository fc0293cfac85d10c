"""Convert the jobs of the configuration file to requests.

The command of a job makes the request, as it does on the command line. Only its settings come from tables of
the file instead of flags.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Any, cast

from hasteward.adapters.location import canonical
from hasteward.app.run import Request
from hasteward.cli.catalog import Catalog
from hasteward.cli.cluster_tables import cluster_inputs, cluster_tables, cluster_values
from hasteward.cli.command import Command
from hasteward.cli.inputs import Inputs
from hasteward.cli.paint import Paint
from hasteward.cli.shared import CLUSTER, CONFIRM, DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY, YES
from hasteward.cli.shared.hooks import BACKUP_HOOKS, HOOK_TIMEOUT
from hasteward.cli.suggestions import Suggester
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.setting import Setting, engine_settings, setting_of
from hasteward.config.tables import Table, tables
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.suggestion import Suggestion
from hasteward.domain.text import without_passwords
from hasteward_commands.inference.repositories import REPOSITORY_SETTINGS, without_access
from hasteward_hosts.jobs.config.schedules import schedule_of
from hasteward_hosts.jobs.config.skip_rules import reason_to_skip
from hasteward_hosts.jobs.results import Job, Limits
from hasteward_hosts.jobs.settings import JOB_SETTINGS, LOGS_SCHEDULE, TIMING
from hasteward_hosts.jobs.state.first_backup import AWAITS_FIRST_BACKUP, awaits_first_backup
from hasteward_hosts.jobs.state.former_clusters import FormerClusters
from hasteward_hosts.jobs.state.history import job_key
from hasteward_hosts.jobs.text import JobView, explanation
from hasteward_monitoring.hook_programs import MARK, HookPrograms, HookStage
from hasteward_monitoring.scheduling.promise import TaskKind
from hasteward_monitoring.scheduling.schedule import Schedule

#: the keys of a job in addition to the settings of its command
_JOB_KEYS = ("command", "clusters", "repositories")
_PATH = REPOSITORY_SETTINGS["backups_path"]
#: settings that a job cannot have: those of clusters, repositories and single runs, and --yes, which is set
_NOT_IN_JOBS = {setting.name for setting in (*CLUSTER, *BACKUP_HOOKS, *REPOSITORY, YES, CONFIRM)}
_NOT_IN_JOBS |= {"schedule_name", "usual_size", "baseline", "accepted", "lost_at"}
_NOT_IN_JOBS |= {"last_piece", "point_in_time"}
#: for commands on a repository: ignore the cluster at the top of the file, the job selects the clusters
_ANY_CLUSTER = {setting.name: Resolved(setting, "", Origin.TABLE) for setting in (ENGINE, NAME, NAMESPACE)}


def has_run_hooks(settings: Settings) -> bool:
    """Return whether a whole run has a `pre_hook` or a `post_hook`, so that runs must not overlap."""
    return any(settings.items(name) for name in ("pre_hook", "post_hook") if name in settings)


def job_settings(verb: Command) -> dict[str, Setting]:
    """Return the settings of a command that may stand in the table of a job."""
    return {setting.name: setting for setting in verb.settings if setting.name not in _NOT_IN_JOBS}


@dataclass(frozen=True, slots=True)
class _JobTable:
    """A parsed ``[jobs.NAME]`` table.

    `verb` is the declaration of its command, `options` are its values for that command's settings, and
    `programs` are its hooks. `scheduled` says whether the user has given the schedule.
    """

    name: str
    command: str
    verb: Command
    options: dict[str, Resolved]
    schedule: Schedule | None
    scheduled: bool
    limits: Limits
    programs: Mapping[HookStage, tuple[str, ...]]
    hook_seconds: float
    verifies_natively: bool = False
    all_clusters: bool = False
    follows_copies: bool = False
    saves_logs: bool = False

    @property
    def has_paired_hooks(self) -> bool:
        """Whether the job has a `pre_hook` or a `post_hook` of its own."""
        return HookStage.PRE in self.programs or HookStage.POST in self.programs

    @property
    def promise(self) -> str:
        """What the job's runs count as in the status: its command, "native-verify" or "logs".

        A job that saves logs has the command ``backup``, but must never count as a backup.
        """
        if self.saves_logs:
            return TaskKind.LOGS.value
        return "native-verify" if self.verifies_natively else self.command


@dataclass(frozen=True, slots=True)
class PlannedJob:
    """A job for one cluster and repository, with their names. It has no request yet, because making one may
    ask a server. `key` is the same whenever the file is read.
    """

    job: _JobTable
    clusters: Sequence[Table]
    settings: Settings
    cluster: str
    repository: str
    key: str


class Jobs:
    """The jobs of a configuration file. Raises InvalidInput if the file is wrong."""

    def __init__(self, inputs: Inputs) -> None:
        """Read and validate the cluster and repository tables. Jobs are parsed later, by `planned`."""
        self._run = inputs.execution
        self._file = inputs.settings.file
        self._run.plugins.require("jobs", "a job of the configuration file")
        self._catalog = Catalog(lambda: self._run.plugins)
        engines = engine_settings(self._run.plugins.options)
        self._clusters = cluster_tables(self._file, self._run)
        self._repositories = tables(self._file, "repositories")
        self._jobs = tables(self._file, "jobs")
        self.path = os.path.realpath(str(self._file.path))
        self.names = tuple(self._jobs)
        #: why the file cannot be read again, while ``serve --local`` goes on with these jobs
        self.reload_error = ""
        #: the defaults for all jobs, from the top of the file: schedule, time zone and hook timeout
        self._defaults = resolve_job((*TIMING, setting_of(HOOK_TIMEOUT)), {}, os.environ, self._file)
        #: the values of each table; tables that no job uses are checked too
        self._table_values = {str(table): cluster_values(table, engines) for table in self._clusters.values()}
        self._table_values |= {
            str(table): table.resolved(REPOSITORY_SETTINGS) for table in self._repositories.values()
        }
        for cluster in self._clusters.values():
            self._required(cluster, ENGINE)
        for repository in self._repositories.values():
            self._required(repository, _PATH)

    def planned(self, only: Sequence[str] = ()) -> list[PlannedJob]:
        """Return an entry for each cluster and repository of the jobs in `only`, or of all, in file order."""
        if self._file.unread:
            raise InvalidInput("the jobs cannot be read", code="config.no_jobs")
        if not self._jobs:
            raise InvalidInput(
                f"{self._file.path or 'the configuration file'} has no jobs",
                hint="add one, for example a line [jobs.backup]",
                code="config.no_jobs",
            )
        for name in only:
            if name not in self._jobs:
                raise InvalidInput(
                    f"there is no job {name!r} in {self._file.path}",
                    hint=f"there are: {', '.join(self._jobs)}",
                    code="config.unknown_name",
                )
        entries: list[PlannedJob] = []
        for name, table in self._jobs.items():
            if not only or name in only:
                entries += self._entries_of(table)
        return entries

    @cached_property
    def names_without_logs(self) -> list[str]:
        """The names of the jobs that do not save logs. An invalid job is among them."""
        names = list(self._jobs)
        for name, table in self._jobs.items():
            with suppress(HastewardError):
                if self._parse_job(table)[0].saves_logs:
                    names.remove(name)
        return names

    def covering(self, job: Table, location: str) -> tuple[Settings, tuple[ClusterRef, ...]] | None:
        """Return a job's settings and clusters if it works on the repository at `location`, otherwise None.

        An empty tuple means all clusters. If the file does not name the job's repository, the job gets it
        from environment variables that are not visible here, and is assumed to work on this one.
        """
        parsed, settings = self._parse_job(job)
        locations = {
            resolve_job([_PATH], self._table_values.get(str(repository), {}), {}, self._file).text(_PATH.name)
            for repository in self._repositories_of(job, settings)
        }
        if not any(not place or canonical(place) == canonical(location) for place in locations):
            return None
        if parsed.all_clusters:
            return settings, ()
        try:
            return settings, tuple(self.refs(self._clusters_of(job)))
        except InvalidInput:
            # A cluster cannot be identified: its container is gone, or its namespace is in another
            # kubeconfig. Assume that the job covers all clusters.
            return settings, ()

    def _required(self, table: Table, setting: Setting) -> str:
        """Return a required setting from the table or the top of the file, or raise InvalidInput."""
        resolved = resolve_job([setting], self._table_values.get(str(table), {}), os.environ, self._file)
        text = resolved.text(setting.name)
        if not text:
            raise table.lacks(setting.name)
        return text

    def _entries_of(self, table: Table) -> Iterator[PlannedJob]:
        """Expand a job's table into one entry for each cluster and repository.

        A command that works on a repository, such as a prune, gets all clusters in one entry.
        """
        job, settings = self._parse_job(table)
        verb = job.verb
        # NAME is the setting --cluster. A command without it gets no clusters.
        clusters = self._clusters_of(table) if NAME in verb.settings and not job.all_clusters else []
        if job.saves_logs:
            clusters = [cluster for cluster in clusters if self._gets_log_job(cluster, table, job)]
        groups = [[cluster] for cluster in clusters] if verb.about_cluster else [clusters]
        repositories = self._repositories_of(table, settings) if verb.opens_repository(settings) else [None]
        if job.verifies_natively and (self._repositories or "repositories" in table.values):
            # A native verify may need a dump onto which it replays the archived logs. One recovery is
            # enough to test the logs, so only the first repository is used.
            repositories = self._repositories_of(table, settings)[:1]
        for group in groups:
            for repository in repositories:
                yield self._plan_entry(job, group, repository)
        # These come last, so that a destination that does not answer holds up no other.
        own = [repository.name for repository in repositories if repository]
        for cluster in clusters if job.follows_copies else ():
            for target in self._copy_targets(cluster):
                if target.name not in own:
                    yield self._plan_entry(job, [cluster], target)

    def _copy_targets(self, cluster: Table) -> list[Table]:
        """Return the tables of the repositories to which jobs copy the cluster's backups."""
        return [self._repositories[name] for name in self.copies_to(cluster) if name in self._repositories]

    def copies_to(self, cluster: Table) -> list[str]:
        """Return the names or locations of the repositories to which jobs copy the cluster's backups."""
        return list(
            dict.fromkeys(to for copy in self._copies_of(cluster) for to in copy.settings.items("to"))
        )

    def _copies_of(self, cluster: Table) -> list[PlannedJob]:
        """Return the scheduled copy jobs that cover the cluster.

        One with hooks of its own is left out: its destination, such as a USB disk, is there only meanwhile.
        """
        return [
            copy
            for copy in self._copy_jobs
            if copy.job.schedule and not copy.job.has_paired_hooks
            if copy.job.all_clusters or cluster.name in {table.name for table in copy.clusters}
        ]

    @cached_property
    def _copy_jobs(self) -> list[PlannedJob]:
        """The jobs that copy backups. An invalid job is left out: it fails by itself."""
        copies: list[PlannedJob] = []
        for table in self._jobs.values():
            with suppress(HastewardError):
                if table.text("command", table.name) == "copy":
                    copies += self._entries_of(table)
        return copies

    def _gets_log_job(self, cluster: Table, table: Table, job: _JobTable) -> bool:
        """Return whether a log job covers the cluster: its data has such logs, or the job's `table` names it.

        The job then fails for a named cluster without logs, and says why.
        """
        named = table.values.get("clusters", [])
        if cluster.name in (named if isinstance(named, list) else [named]):
            return True
        try:
            settings = self._plan_entry(job, [cluster], repository=None).settings
            return self._run.plugins.engine(settings.text("engine")).logs_by_default(settings.options())
        except HastewardError:
            return False  # its backup job reports what is wrong with it

    def _parse_job(self, table: Table) -> tuple[_JobTable, Settings]:
        """Parse a job's table. Return the job, and its command's settings without a cluster or repository."""
        command = table.text("command", table.name)
        verb = self._catalog.find(command)
        if verb is None or not verb.job:
            self._run.plugins.require_command(command)
            job_commands = (name for name, candidate in self._catalog.commands().items() if candidate.job)
            raise table.wrong(
                "command",
                f"{command!r} cannot be run as a job",
                hint=f"set command to one of {', '.join(job_commands)}",
                code="config.unknown_name",
            )
        # The allowed keys that are not settings. "clusters" needs a command that has --cluster (NAME).
        extra_keys = [key for key in _JOB_KEYS if key != "clusters" or NAME in verb.settings]
        # If a command's option has the name of a job's own key, the option wins, except for "schedule".
        known = JOB_SETTINGS | self._options(command, verb) | {"schedule": JOB_SETTINGS["schedule"]}
        job = self._build_job(table, command, verb, table.resolved(known, beside=extra_keys))
        settings = resolve_job(self._catalog.settings_of(command), job.options, os.environ, self._file)
        native = command == "verify" and settings.text("verify_method") == "native"
        saves_logs = command == "backup" and settings.text("method") == "logs"
        if job.follows_copies and not saves_logs:
            why = "follow_copies is only for a job that saves logs"
            raise table.wrong("follow_copies", why, "remove the line", "setting.conflict")
        if saves_logs and "schedule" not in table.values:
            every_tick = Resolved(JOB_SETTINGS["schedule"], LOGS_SCHEDULE, Origin.DEFAULT)
            job = replace(job, schedule=schedule_of(table, every_tick, self._defaults))
        return replace(job, verifies_natively=native, saves_logs=saves_logs), settings

    def _options(self, command: str, verb: Command) -> dict[str, Setting]:
        """Return the settings of the command and of its engines that a job's table may have."""
        engines = self._catalog.engine_options(command).values()
        in_file = {option.name: option for options in engines for option in options if option.in_file}
        return in_file | job_settings(verb)

    def _build_job(
        self, table: Table, command: str, verb: Command, values: Mapping[str, Resolved]
    ) -> _JobTable:
        """Build a job from the `values` of its ``[jobs.NAME]``.

        The keys in `JOB_SETTINGS` (schedule, limits, hooks) control the job itself. All others are passed as
        options to its `command`, which `verb` declares.
        """
        given = {name: value for name, value in values.items() if value.setting is JOB_SETTINGS.get(name)}
        own = Settings(
            (
                given.get(name, Resolved(setting, None, Origin.DEFAULT))
                for name, setting in JOB_SETTINGS.items()
            ),
            self._file,
        )
        # a restore test restores the whole cluster, and there may not be enough space for several
        parallel = own.integer("parallel") or (1 if command == "verify" else None)
        all_clusters = "all_clusters" in given and own.flag("all_clusters")
        if all_clusters and (verb.about_cluster or "clusters" in table.values):
            why = "all_clusters is only for a job on a repository, such as a prune, that names no clusters"
            raise table.wrong("all_clusters", why, hint="remove the line", code="setting.conflict")
        hooks = {moment: own.items(f"{moment}_hook") for moment in HookStage}
        hook_settings = own if "hook_timeout" in given else self._defaults
        sets_default_schedule = self._defaults.resolved("default_schedule").origin is not Origin.DEFAULT
        return _JobTable(
            name=table.name,
            command=command,
            verb=verb,
            options={name: value for name, value in values.items() if name not in given},
            schedule=schedule_of(table, given.get("schedule"), self._defaults),
            scheduled="schedule" in given or sets_default_schedule,
            limits=Limits(own.seconds("timeout") if "timeout" in given else None, parallel),
            programs={moment: argv for moment, argv in hooks.items() if argv},
            hook_seconds=hook_settings.seconds("hook_timeout"),
            all_clusters=all_clusters,
            follows_copies="follow_copies" in given and own.flag("follow_copies"),
        )

    def _clusters_of(self, job: Table) -> Sequence[Table]:
        """Return the clusters that the job names, or all of the file, including one at its top."""
        named = job.named("clusters", self._clusters)
        if named is not None:
            return named
        return self._all_clusters()

    def _all_clusters(self) -> Sequence[Table]:
        """Return all cluster tables. The top of the file counts if it names a cluster, or no table exists."""
        clusters = list(self._clusters.values())
        if not clusters or NAME.name in self._file.values:
            clusters.insert(0, Table(self._file, "clusters"))
        return clusters

    def _repositories_of(self, job: Table, settings: Settings) -> Sequence[Table]:
        """Return the tables of the repositories that a job works on.

        These are the repositories that the job names, else the default at the top of the file, else all
        repositories except the targets of a copy. A table without a name stands for the top of the file.
        """
        named = job.named("repositories", self._repositories)
        if named is not None:
            return named
        default = self._file.values.get(_PATH.name)
        if default in self._repositories:
            return [self._repositories[str(default)]]
        if default or not self._repositories:
            return [Table(self._file, "repositories")]
        targets = settings.items("to") if "to" in settings else ()
        return [table for name, table in self._repositories.items() if name not in targets]

    def _plan_entry(self, job: _JobTable, clusters: Sequence[Table], repository: Table | None) -> PlannedJob:
        """Resolve a job's settings for these clusters and this repository, and derive its history key."""
        repository_name = ""
        if repository:
            repository_name = repository.name or without_passwords(self._required(repository, _PATH))
        of_cluster = _ANY_CLUSTER
        if job.verb.about_cluster:
            self._required(clusters[0], ENGINE)
            self._required(clusters[0], NAME)
            of_cluster = self._table_values.get(str(clusters[0]), {})
        of_repository = self._table_values.get(str(repository), {})
        settings = resolve_job(
            self._catalog.settings_of(job.command),
            without_access(of_repository) | of_cluster | job.options,
            os.environ,
            self._file,
            self._catalog.engine_options(job.command),
        )
        # The repository is also resolved on its own, because its Secret may be in another Kubernetes
        # `context` than the cluster.
        settings.of_repository = resolve_job(REPOSITORY, of_repository, os.environ, self._file)
        names = [table.name or settings.text("cluster") for table in clusters]
        cluster = f"{len(names)} clusters" if len(names) > 1 else "".join(names)
        # a native verify does not share its history with the restore tests of dumps, nor logs with backups
        variant = job.promise if job.promise != job.command else ""
        cluster_in_key = cluster if job.verb.about_cluster else ""
        key = job_key(self.path, job.name, cluster_in_key, repository_name, variant=variant)
        return PlannedJob(job, clusters, settings, cluster, repository_name, key)

    def make_runnable(self, planned: PlannedJob, inputs: Inputs, *, by_schedule: bool) -> JobView:
        """Turn a planned job into a runnable job for the run of `inputs`, with its request, hooks and output.

        If the request cannot be made, the error takes its place, so that only this job fails.
        """
        job = planned.job
        run = inputs.execution
        # A backup records its schedule only if that is really followed: the job runs because it is due,
        # or the user has set the schedule. Otherwise a crontab may start it at quite different times.
        settings = _with_schedule(planned, is_kept=by_schedule or job.scheduled)
        request: Request | HastewardError
        refs: tuple[ClusterRef, ...] = ()
        try:
            problem = planned.clusters[0].problem if job.verb.reaches_cluster else None
            if problem:
                raise problem
            refs = tuple(self.refs(planned.clusters))
            if NAME in job.verb.settings and not refs and not job.all_clusters:
                former = FormerClusters(self.path, dry_run=run.dry_run)
                former.refuse_widening(job=job.name, command=job.command, repository=planned.repository)
            # A command on a repository, such as a prune, is limited to the backups of the job's clusters.
            limits = () if job.verb.about_cluster else refs
            zone = self._defaults.text("time_zone")
            work = job.verb.work(Inputs(settings, run, limits=limits, time_zone=zone, job=job.name))
            request = (
                self._verify_each_series(planned, work.request) if job.command == "verify" else work.request
            )
            text = work.text
        except HastewardError as error:
            request = error
            text = _no_text

        suggest = Suggester(settings, inputs, is_job=True)

        hooks = None
        # MARK is set if a hook has started this process. Running hooks again could recurse.
        if job.programs and MARK not in os.environ:
            hooks = HookPrograms(
                job.programs, [job.command], job.hook_seconds, os.environ, run.recorder.detail, job.name
            )
        retry_command = suggest(Suggestion("run", arguments=[job.name], failed=True))
        keys = {setting.flag: name for name, setting in self._options(job.command, job.verb).items()}
        runnable = Job(
            job.name,
            job.command,
            request,
            planned.cluster,
            planned.repository,
            plans=DRY_RUN in job.verb.settings,
            key=planned.key,
            limits=self._limits(planned, inputs.settings) if by_schedule else job.limits,
            hooks=hooks,
            explain=partial(explanation, text, suggest, keys, retry_command),
            about=(refs[0].engine, refs[0].namespace, refs[0].name) if len(refs) == 1 else ("", "", ""),
            verifies_natively=job.verifies_natively,
            saves_logs=job.saves_logs,
            reason_to_skip=partial(self._reason_to_skip, planned),
        )
        return JobView(runnable, text, suggest, keys)

    def _limits(self, planned: PlannedJob, run_settings: Settings) -> Limits:
        """Return the limits of a job that runs because it is due. A restore test gets its deadlines."""
        job = planned.job
        if job.command != "verify":
            return job.limits
        schedules = {
            backup.job.schedule
            for backup in self._backup_jobs
            if backup.job.schedule and not self.runs_beside(planned, backup, run_settings)
        }
        return replace(job.limits, schedule=job.schedule, backups=tuple(schedules))

    def runs_beside(self, test: PlannedJob, other: PlannedJob, run_settings: Settings) -> bool:
        """Return whether `other` is a backup or a log job that may run during a restore test.

        Hooks come in pairs, such as mount and umount, and the backup's must not undo the test's.
        """
        if other.job.command != "backup" or (test.job.has_paired_hooks and other.job.has_paired_hooks):
            return False
        return other.job.saves_logs or not has_run_hooks(run_settings)

    def _reason_to_skip(self, planned: PlannedJob) -> str | None:
        """Return why the job is not run now, or None. A person who starts a log job gets its answer."""
        if planned.job.saves_logs and self._run.asked_by:
            with suppress(HastewardError):  # the mistake of another job is that job's to report
                others = [
                    other for other in self.planned() if other.job.schedule and not other.job.saves_logs
                ]
                wanted = ("backup", planned.cluster, planned.repository)
                backups = [
                    other.key
                    for other in others
                    if (other.job.promise, other.cluster, other.repository) == wanted
                ]
                # In an off-site repository, the first backup arrives as a copy.
                backups += [
                    copy.key
                    for copy in self._copies_of(planned.clusters[0])
                    if planned.repository in copy.settings.items("to")
                ]
                if awaits_first_backup(planned.key, backups, [other.key for other in others]):
                    return AWAITS_FIRST_BACKUP
        return reason_to_skip(self._deciding_clusters(planned), self._run)

    def _deciding_clusters(self, planned: PlannedJob) -> Sequence[Settings | Table]:
        """Return the clusters to ask whether this machine should skip the job, as a standby does.

        These are the job's clusters, or all configured clusters if it has none.
        """
        if planned.job.verb.about_cluster:
            return [planned.settings]
        return planned.clusters or self._all_clusters()

    def selection_of(self, planned: PlannedJob) -> str:
        """Return the `selection` tag that a backup job gives its snapshots, by which they can be found.

        The tag says which databases or paths are saved. It follows from the settings, so no server is asked.
        """
        settings = planned.settings
        layout = self._run.plugins.engine(settings.text("engine")).layout(settings.options())
        return layout.tag(Inputs(settings, self._run).selection())

    def _verify_each_series(self, verify: PlannedJob, request: Request) -> Request:
        """Extend a verify job's request, so that it tests the latest backup of every backup job.

        Backup jobs that select different data of a cluster make separate series, and "latest" alone would
        test only one of them. A request for a certain snapshot or member is returned unchanged.
        """
        from hasteward_commands.verify.request import VerifyRequest
        from hasteward_commands.verify.saved_logs import VerifyWithLogs
        from hasteward_commands.verify.series import VerifyEachSeries

        if isinstance(request, VerifyWithLogs):
            dump = cast("VerifyRequest | VerifyEachSeries", self._verify_each_series(verify, request.dump))
            return replace(request, dump=dump)
        if not isinstance(request, VerifyRequest) or (request.snapshot, request.instance) != ("latest", None):
            return request
        backups = [backup for backup in self._backup_jobs if backup.cluster == verify.cluster]
        # If no backup job writes to this repository, it holds copies, so all backup jobs count.
        backups = [backup for backup in backups if backup.repository == verify.repository] or backups
        options_by_selection = {}  # the engine options with which each series is saved
        only_selection = None
        for backup in backups:
            shared = backup.job.options.keys() & request.cluster.options.keys()
            with suppress(HastewardError):
                options_by_selection[self.selection_of(backup)] = {
                    key: backup.job.options[key].value for key in shared
                }
        with suppress(HastewardError):
            without_options = self._plan_entry(
                replace(verify.job, options={}), verify.clusters, repository=None
            )
            selection = self.selection_of(verify)
            if selection != self.selection_of(without_options):
                only_selection = selection  # the verify job's own options select one series
        return VerifyEachSeries(request, options_by_selection, only_selection)

    @cached_property
    def _backup_jobs(self) -> list[PlannedJob]:
        """The backup jobs that write to a repository. An invalid job is left out: it fails by itself."""
        backups: list[PlannedJob] = []
        for table in self._jobs.values():
            with suppress(HastewardError):
                if table.text("command", table.name) == "backup":
                    backups += [planned for planned in self._entries_of(table) if planned.repository]
        return [backup for backup in backups if not backup.job.saves_logs]

    def full_names(self, planned: PlannedJob) -> Iterator[str]:
        """Yield ENGINE/NAMESPACE/NAME for each of the job's clusters that the file fully identifies."""
        for table in planned.clusters:
            with suppress(HastewardError):
                if cluster := self.ref(table):
                    yield str(cluster)

    def refs(self, clusters: Iterable[Table]) -> list[ClusterRef]:
        """Return the cluster of each table, without the tables that name none."""
        return [cluster for cluster in map(self.ref, clusters) if cluster]

    def ref(self, table: Table) -> ClusterRef | None:
        """Return the cluster of a table; None if the file does not name one."""
        inputs = cluster_inputs(table, self._run)
        settings = inputs.settings
        if not settings.text("cluster"):
            return None
        namespace = inputs.namespace
        if not namespace:
            raise table.lacks("namespace")
        return ClusterRef(settings.text("engine"), namespace, settings.text("cluster"))


def _with_schedule(planned: PlannedJob, *, is_kept: bool) -> Settings:
    """Return the job's settings with its name and schedule, which a backup records in its tags.

    From them, other machines can tell when a backup is late. `is_kept` says that the job really runs by this
    schedule; otherwise only the name is recorded. Commands that record nothing are unaffected. A log job also
    gets `restart_chain`, unless its table sets that.
    """
    job = planned.job
    settings = planned.settings
    overrides: dict[str, str | bool] = {}
    if job.schedule and "schedule_name" in settings:
        overrides["schedule"] = job.schedule.text if is_kept else ""
        overrides["schedule_name"] = f"{job.name}/{planned.cluster}"
    if job.saves_logs and "restart_chain" not in job.options:
        overrides["restart_chain"] = True
    if not overrides:
        return settings
    values = (
        replace(resolved, value=overrides.get(resolved.setting.name, resolved.value))
        for resolved in settings.all()
    )
    return Settings(values, settings.file, settings.of_repository)


def _no_text(_data: Any, _paint: Paint) -> Iterable[str]:
    """Return no lines, as the text output of a job whose request could not be made."""
    return ()
