"""Convert the jobs of the configuration file to requests.

The command of a job makes the request, as it does on the command line. Only its settings come from tables of
the file instead of flags.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cached_property, partial
from typing import Any

from hasteward.adapters.restic.location import canonical
from hasteward.app.hook_programs import MARK, HookPrograms, Moment
from hasteward.app.run import Request
from hasteward.builtin.hosts.jobs.history import job_key
from hasteward.builtin.hosts.jobs.results import Job, Limits
from hasteward.builtin.hosts.jobs.scope import FormerClusters
from hasteward.builtin.hosts.jobs.settings import OWN, TIMING
from hasteward.builtin.hosts.jobs.skipping import reason_to_skip
from hasteward.builtin.hosts.jobs.text import JobView, explanation
from hasteward.builtin.hosts.jobs.timing import schedule_of
from hasteward.cli.catalog import Catalog
from hasteward.cli.clusters import cluster_inputs, cluster_tables, cluster_values
from hasteward.cli.command import Command
from hasteward.cli.inputs import Inputs
from hasteward.cli.paint import Paint
from hasteward.cli.repositories import REPOSITORY_SETTINGS, without_access
from hasteward.cli.shared import CLUSTER, CONFIRM, DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY, YES
from hasteward.cli.shared.around import BACKUP_HOOKS, HOOK_TIMEOUT
from hasteward.cli.suggested import completed
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.setting import Setting, engine_settings, setting_of
from hasteward.config.tables import Table, tables
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.saved import without_passwords
from hasteward.scheduling.schedule import Schedule

#: the keys of a job in addition to the settings of its command
_JOB_KEYS = ("command", "clusters", "repositories")
_PATH = REPOSITORY_SETTINGS["backups_path"]
#: settings that a job cannot have: those of clusters, repositories and single runs, and --yes, which is set
_NOT_IN_JOBS = {one.name for one in (*CLUSTER, *BACKUP_HOOKS, *REPOSITORY, YES, CONFIRM)}
_NOT_IN_JOBS |= {"schedule_name", "usual_size", "baseline", "accepted"}
#: for commands on a repository: ignore the cluster at the top of the file, the job selects the clusters
_ANY_CLUSTER = {one.name: Resolved(one, "", Origin.TABLE) for one in (ENGINE, NAME, NAMESPACE)}


def job_settings(verb: Command) -> dict[str, Setting]:
    """The settings of a command that may stand in the table of a job."""
    return {one.name: one for one in verb.settings if one.name not in _NOT_IN_JOBS}


@dataclass(frozen=True, slots=True)
class _JobTable:
    """A job of the file, with its values for the settings of its command. `scheduled` if the user has
    given its schedule.
    """

    name: str
    command: str
    verb: Command
    options: dict[str, Resolved]
    schedule: Schedule | None
    scheduled: bool
    limits: Limits
    programs: Mapping[Moment, tuple[str, ...]]
    hook_seconds: float
    verifies_natively: bool = False
    all_clusters: bool = False

    @property
    def promise(self) -> str:
        """What its runs count as."""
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
        self._run, self._file = inputs.execution, inputs.settings.file
        self._run.plugins.require("jobs", "a job of the configuration file")
        self._catalog = Catalog(lambda: self._run.plugins)
        engines = engine_settings(self._run.plugins.options)
        self._clusters = cluster_tables(self._file, self._run)
        self._repositories, self._jobs = tables(self._file, "repositories"), tables(self._file, "jobs")
        self.path, self.names = os.path.realpath(str(self._file.path)), tuple(self._jobs)
        #: why the file cannot be read again, while ``serve --local`` goes on with these jobs
        self.reload_error = ""
        self._top = resolve_job((*TIMING, setting_of(HOOK_TIMEOUT)), {}, os.environ, self._file)
        #: the values of each table; tables that no job uses are checked too
        self._set = {str(one): cluster_values(one, engines) for one in self._clusters.values()}
        self._set |= {str(one): one.resolved(REPOSITORY_SETTINGS) for one in self._repositories.values()}
        for cluster in self._clusters.values():
            self._required(cluster, ENGINE)
        for repository in self._repositories.values():
            self._required(repository, _PATH)

    def planned(self, only: Sequence[str] = ()) -> list[PlannedJob]:
        """The jobs with the names `only`, or all, in the order of the file."""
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
        chosen = [table for name, table in self._jobs.items() if not only or name in only]
        return [entry for table in chosen for entry in self._entries_of(table)]

    def covering(self, job: Table, location: str) -> tuple[Settings, tuple[ClusterRef, ...]] | None:
        """The settings and the clusters (none: all) of a job on the repository at `location`; None if it
        works on others. A job that gets its repository from another environment may work on any.
        """
        parsed, chosen = self._read(job)
        places = {
            resolve_job([_PATH], self._set.get(str(repository), {}), {}, self._file).text(_PATH.name)
            for repository in self._repositories_of(job, chosen)
        }
        if not any(not place or canonical(place) == canonical(location) for place in places):
            return None
        if parsed.all_clusters:
            return chosen, ()
        try:
            return chosen, tuple(filter(None, map(self.ref, self._clusters_of(job))))
        except InvalidInput:  # as a container that is gone, or a namespace from another kubeconfig
            return chosen, ()

    def _required(self, table: Table, setting: Setting) -> str:
        """The value of a required setting, from the table or the top of the file. Raises InvalidInput."""
        found = resolve_job([setting], self._set.get(str(table), {}), os.environ, self._file)
        if not (text := found.text(setting.name)):
            raise table.lacks(setting.name)
        return text

    def _entries_of(self, table: Table) -> Iterator[PlannedJob]:
        """One entry for each cluster and repository. A command on a repository gets all clusters in one
        entry.
        """
        job, chosen = self._read(table)
        verb = job.verb
        clusters = self._clusters_of(table) if NAME in verb.settings and not job.all_clusters else []
        groups = [[one] for one in clusters] if verb.about_cluster else [clusters]
        repositories = self._repositories_of(table, chosen) if verb.opens_repository(chosen) else [None]
        if job.verifies_natively and (self._repositories or "repositories" in table.values):
            # logs may be replayed onto a dump, but one recovery tests them
            repositories = self._repositories_of(table, chosen)[:1]
        for group in groups:
            for repository in repositories:
                yield self._planned(job, group, repository)

    def _read(self, table: Table) -> tuple[_JobTable, Settings]:
        """The job, and the settings of its command without those of a cluster or repository."""
        command = table.text("command", table.name)
        verb = self._catalog.find(command)
        if verb is None or not verb.job:
            self._run.plugins.require_command(command)
            able = (name for name, one in self._catalog.commands().items() if one.job)
            raise table.wrong(
                "command",
                f"{command!r} cannot be run as a job",
                f"set command to one of {', '.join(able)}",
                "config.unknown_name",
            )
        referring = [key for key in _JOB_KEYS if key != "clusters" or NAME in verb.settings]
        # a plugin's command keeps an option that has the name of one of the job's own keys
        known = OWN | self._options(command, verb) | {"schedule": OWN["schedule"]}
        job = self._job(table, command, verb, table.resolved(known, referring))
        chosen = resolve_job(self._catalog.settings_of(command), job.options, os.environ, self._file)
        native = command == "verify" and chosen.text("verify_method") == "native"
        return replace(job, verifies_natively=native), chosen

    def _options(self, command: str, verb: Command) -> dict[str, Setting]:
        """The settings of the command and of its engines that a job's table may have."""
        engines = self._catalog.engine_options(command).values()
        in_file = {option.name: option for options in engines for option in options if option.in_file}
        return in_file | job_settings(verb)

    def _job(self, table: Table, command: str, verb: Command, values: Mapping[str, Resolved]) -> _JobTable:
        """Separate the job's own keys from the options of its command."""
        given = {name: one for name, one in values.items() if one.setting is OWN.get(name)}
        own = Settings(
            (given.get(name, Resolved(one, None, Origin.DEFAULT)) for name, one in OWN.items()), self._file
        )
        # a drill restores the whole cluster, so the space that was enough for one may not be for several
        parallel = own.integer("parallel") or (1 if command == "verify" else None)
        all_clusters = "all_clusters" in given and own.flag("all_clusters")
        if all_clusters and (verb.about_cluster or "clusters" in table.values):
            why = "all_clusters is only for a job on a repository, such as a prune, that names no clusters"
            raise table.wrong("all_clusters", why, "remove the line", "setting.conflict")
        return _JobTable(
            table.name,
            command,
            verb,
            {name: one for name, one in values.items() if name not in given},
            schedule_of(table, given.get("schedule"), self._top, self._run.clock.now()),
            "schedule" in given or self._top.resolved("default_schedule").origin is not Origin.DEFAULT,
            Limits(own.seconds("timeout") if "timeout" in given else None, parallel),
            {moment: argv for moment in Moment if (argv := own.items(f"{moment}_hook"))},
            (own if "hook_timeout" in given else self._top).seconds("hook_timeout"),
            all_clusters=all_clusters,
        )

    def _clusters_of(self, job: Table) -> Sequence[Table]:
        """The clusters that the job names, or all of the file, including one at its top."""
        named = job.named("clusters", self._clusters)
        if named is not None:
            return named
        return self._all_clusters()

    def _all_clusters(self) -> Sequence[Table]:
        at_top = not self._clusters or NAME.name in self._file.values
        return [*([Table(self._file, "clusters")] if at_top else []), *self._clusters.values()]

    def _repositories_of(self, job: Table, chosen: Settings) -> Sequence[Table]:
        """The repositories that the job names, or the default one, or all of the file except the targets of a
        copy.
        """
        named = job.named("repositories", self._repositories)
        if named is not None:
            return named
        default = self._file.values.get(_PATH.name)
        if default in self._repositories:
            return [self._repositories[str(default)]]
        if default or not self._repositories:
            return [Table(self._file, "repositories")]
        targets = chosen.items("to") if "to" in chosen else ()
        return [one for name, one in self._repositories.items() if name not in targets]

    def _planned(self, job: _JobTable, clusters: Sequence[Table], repository: Table | None) -> PlannedJob:
        place = repository and (repository.name or without_passwords(self._required(repository, _PATH)))
        about = _ANY_CLUSTER
        if job.verb.about_cluster:
            self._required(clusters[0], ENGINE)
            self._required(clusters[0], NAME)
            about = self._set.get(str(clusters[0]), {})
        of_repository = self._set.get(str(repository), {})
        settings = resolve_job(
            self._catalog.settings_of(job.command),
            without_access(of_repository) | about | job.options,
            os.environ,
            self._file,
            self._catalog.engine_options(job.command),
        )
        # without the cluster's table, which may set another `context`
        settings.of_repository = resolve_job(REPOSITORY, of_repository, os.environ, self._file)
        names = [one.name or settings.text("cluster") for one in clusters]
        cluster = f"{len(names)} clusters" if len(names) > 1 else "".join(names)
        # the history of a native verify is not that of the dumps' drills
        variant = job.promise if job.verifies_natively else ""
        key = job_key(
            self.path, job.name, cluster if job.verb.about_cluster else "", place or "", variant=variant
        )
        return PlannedJob(job, clusters, settings, cluster, place or "", key)

    def entry(self, planned: PlannedJob, inputs: Inputs, *, by_schedule: bool) -> JobView:
        """Make the request, for the run of `inputs`."""
        job, run = planned.job, inputs.execution
        # the default schedule says nothing about a run that cron starts at times of its own
        settings = _with_schedule(planned, is_kept=by_schedule or job.scheduled)
        request: Request | HastewardError
        found: tuple[ClusterRef, ...] = ()
        try:
            if job.verb.reaches_cluster and (problem := planned.clusters[0].problem):
                raise problem
            found = tuple(one for one in map(self.ref, planned.clusters) if one)
            if NAME in job.verb.settings and not found and not job.all_clusters:
                former = FormerClusters(self.path, dry_run=run.dry_run)
                former.refuse_widening(job=job.name, command=job.command, repository=planned.repository)
            limits = () if job.verb.about_cluster else found
            zone = self._top.text("time_zone")
            work = job.verb.work(Inputs(settings, run, limits=limits, time_zone=zone, job=job.name))
            request = self._each_series(planned, work.request) if job.command == "verify" else work.request
            text = work.text
        except HastewardError as error:
            request, text = error, _nothing

        def complete(command: str) -> str:
            return completed(inputs.settings, completed(settings, command))

        hooks = None
        if job.programs and MARK not in os.environ:
            hooks = HookPrograms(
                job.programs, [job.command], job.hook_seconds, os.environ, run.recorder.detail, job.name
            )
        again = complete(shlex.join(["hasteward", "run", job.name, "--failed"]))
        keys = {setting.flag: name for name, setting in self._options(job.command, job.verb).items()}
        made = Job(
            job.name,
            job.command,
            request,
            planned.cluster,
            planned.repository,
            plans=DRY_RUN in job.verb.settings,
            key=planned.key,
            limits=job.limits,
            hooks=hooks,
            explain=partial(explanation, text, complete, keys, again),
            about=(found[0].engine, found[0].namespace, found[0].name) if len(found) == 1 else ("", "", ""),
            verifies_natively=job.verifies_natively,
            reason_to_skip=partial(reason_to_skip, self._deciding_clusters(planned), run),
        )
        return JobView(made, text, complete, keys)

    def _deciding_clusters(self, planned: PlannedJob) -> Sequence[Settings | Table]:
        """Return the clusters that decide whether the job is skipped: its own, or else all of the file."""
        if planned.job.verb.about_cluster:
            return [planned.settings]
        return planned.clusters or self._all_clusters()

    def selection_of(self, planned: PlannedJob) -> str:
        """The `selection` tag of the snapshots of a backup job. No server is asked."""
        settings = planned.settings
        layout = self._run.plugins.engine(settings.text("engine")).layout(settings.options())
        return layout.tag(Inputs(settings, self._run).selection())

    def _each_series(self, verify: PlannedJob, request: Request) -> Request:
        """Extend the request of a verify job to all that the backup jobs save, unless it names a snapshot."""
        from hasteward.builtin.verify.request import VerifyRequest
        from hasteward.builtin.verify.series import VerifyEachSeries

        if not isinstance(request, VerifyRequest) or (request.snapshot, request.instance) != ("latest", None):
            return request
        backups = [backup for backup in self._backups if backup.cluster == verify.cluster]
        # a repository that none of them writes to has their copies
        backups = [backup for backup in backups if backup.repository == verify.repository] or backups
        scheduled, only = {}, None
        for backup in backups:
            shared = backup.job.options.keys() & request.cluster.options.keys()
            with suppress(HastewardError):
                scheduled[self.selection_of(backup)] = {key: backup.job.options[key].value for key in shared}
        with suppress(HastewardError):
            plain = self._planned(replace(verify.job, options={}), verify.clusters, None)
            only = own if (own := self.selection_of(verify)) != self.selection_of(plain) else None
        return VerifyEachSeries(request, scheduled, only)

    @cached_property
    def _backups(self) -> list[PlannedJob]:
        """The backups into repositories. A job that is wrong fails by itself, and stops no other."""
        found: list[PlannedJob] = []
        for table in self._jobs.values():
            with suppress(HastewardError):
                if table.text("command", table.name) == "backup":
                    found += [planned for planned in self._entries_of(table) if planned.repository]
        return found

    def full_names(self, planned: PlannedJob) -> Iterator[str]:
        """ENGINE/NAMESPACE/NAME of its clusters, as far as the file tells them."""
        for table in planned.clusters:
            with suppress(HastewardError):
                if cluster := self.ref(table):
                    yield str(cluster)

    def ref(self, table: Table) -> ClusterRef | None:
        """The cluster of a table; None if the file does not name one."""
        inputs = cluster_inputs(table, self._run)
        settings = inputs.settings
        if not settings.text("cluster"):
            return None
        namespace = inputs.namespace
        if not namespace:
            raise table.lacks("namespace")
        return ClusterRef(settings.text("engine"), namespace, settings.text("cluster"))


def _with_schedule(planned: PlannedJob, *, is_kept: bool) -> Settings:
    """A backup records its job, and a schedule that `is_kept`, so that others can tell when it is late."""
    job, settings = planned.job, planned.settings
    if job.schedule is None or "schedule_name" not in settings:
        return settings
    told = {
        "schedule": job.schedule.text if is_kept else "",
        "schedule_name": f"{job.name}/{planned.cluster}",
    }
    values = (replace(one, value=told.get(one.setting.name, one.value)) for one in settings.all())
    return Settings(values, settings.file, settings.of_repository)


def _nothing(_data: Any, _paint: Paint) -> Iterable[str]:
    return ()
