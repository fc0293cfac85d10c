"""Convert the jobs of the configuration file to requests.

The command of a job makes the request, as it does on the command line. Only its settings come from tables of
the file instead of flags.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from hasteward.builtin.jobs.request import Job
from hasteward.builtin.jobs.text import Entry
from hasteward.cli.catalog import Catalog
from hasteward.cli.clusters import cluster_inputs, cluster_values
from hasteward.cli.command import Command
from hasteward.cli.inputs import Inputs
from hasteward.cli.repositories import REPOSITORY_SETTINGS, without_access
from hasteward.cli.shared import CLUSTER, DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY, YES
from hasteward.cli.suggested import completed
from hasteward.config.file import TABLES
from hasteward.config.resolve import Origin, Resolved, Settings, resolve_job
from hasteward.config.setting import Setting, engine_settings
from hasteward.config.tables import Table, tables
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.saved import without_passwords

if TYPE_CHECKING:
    from hasteward.app.run import Request
    from hasteward.cli.render.console import Paint

#: the keys of a job in addition to the settings of its command
_JOB_KEYS = ("command", "clusters", "repositories")
_PATH = REPOSITORY_SETTINGS["backups_path"]
#: settings that a job cannot have: those of clusters and repositories, and --yes, which is always set
_NOT_IN_JOBS = {one.name for one in (*CLUSTER, *REPOSITORY, YES)}
#: for commands on a repository: ignore the cluster at the top of the file, the job selects the clusters
_ANY_CLUSTER = {one.name: Resolved(one, "", Origin.TABLE) for one in (ENGINE, NAME, NAMESPACE)}


def job_settings(verb: Command) -> dict[str, Setting]:
    """The settings of a command that may stand in the table of a job."""
    return {one.name: one for one in verb.settings if one.name not in _NOT_IN_JOBS}


@dataclass(frozen=True, slots=True)
class _Job:
    """A job of the file, with its values for the settings of its command."""

    name: str
    command: str
    verb: Command
    options: dict[str, Resolved]


class Jobs:
    """The jobs of a configuration file. Raises InvalidInput if the file is wrong."""

    def __init__(self, inputs: Inputs) -> None:
        self._run, self._file = inputs.execution, inputs.settings.file
        self._catalog = Catalog(lambda: self._run.plugins)
        engines = engine_settings(self._run.plugins.options)
        self._clusters, self._repositories, self._jobs = (tables(self._file, kind) for kind in TABLES)
        #: the values of each table; tables that no job uses are checked too
        self._set = {str(one): cluster_values(one, engines) for one in self._clusters.values()}
        self._set |= {str(one): one.resolved(REPOSITORY_SETTINGS) for one in self._repositories.values()}
        for cluster in self._clusters.values():
            self._required(cluster, ENGINE)
        for repository in self._repositories.values():
            self._required(repository, _PATH)

    def entries(self, only: Sequence[str]) -> list[Entry]:
        """The jobs with the names `only`, or all, in the order of the file."""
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

    def _required(self, table: Table, setting: Setting) -> str:
        """The value of a required setting, from the table or the top of the file. Raises InvalidInput."""
        found = resolve_job([setting], self._set.get(str(table), {}), os.environ, self._file)
        if not (text := found.text(setting.name)):
            raise table.lacks(setting.name)
        return text

    def _entries_of(self, table: Table) -> Iterator[Entry]:
        """One entry for each cluster and repository. A command on a repository gets all clusters in one
        entry.
        """
        command = table.text("command", table.name)
        verb = self._catalog.find(command)
        if verb is None or not verb.job:
            able = (name for name, one in self._catalog.commands().items() if one.job)
            raise table.wrong(
                "command",
                f"{command!r} cannot be run as a job",
                f"set command to one of {', '.join(able)}",
                "config.unknown_name",
            )
        referring = [key for key in _JOB_KEYS if key != "clusters" or NAME in verb.settings]
        engines = self._catalog.engine_options(command).values()
        known = {one.name: one for options in engines for one in options if one.in_file} | job_settings(verb)
        job = _Job(table.name, command, verb, table.resolved(known, referring))
        clusters = self._clusters_of(table) if NAME in verb.settings else []
        groups = [[one] for one in clusters] if verb.about_cluster else [clusters]
        chosen = resolve_job(self._catalog.settings_of(command), job.options, os.environ, self._file)
        repositories = self._repositories_of(table, chosen) if verb.opens_repository(chosen) else [None]
        for group in groups:
            for repository in repositories:
                yield self._entry(job, group, repository)

    def _clusters_of(self, job: Table) -> Sequence[Table]:
        """The clusters that the job names, or all of the file, including one at its top."""
        named = job.named("clusters", self._clusters)
        if named is not None:
            return named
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

    def _entry(self, job: _Job, clusters: Sequence[Table], repository: Table | None) -> Entry:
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
        request: Request | HastewardError
        try:
            found = tuple(one for one in map(self._ref, clusters) if one)
            work = job.verb.work(Inputs(settings, self._run, limits=() if job.verb.about_cluster else found))
            request, text = work.request, work.text
        except HastewardError as error:
            request, text = error, _nothing
        names = [one.name or settings.text("cluster") for one in clusters]
        cluster = f"{len(names)} clusters" if len(names) > 1 else "".join(names)
        plans = DRY_RUN in job.verb.settings
        entry = Job(job.name, job.command, request, cluster, place or "", plans=plans)
        return Entry(entry, text, partial(completed, settings))

    def _ref(self, table: Table) -> ClusterRef | None:
        """The cluster of a table; None if the file does not name one."""
        inputs = cluster_inputs(table, self._run)
        settings = inputs.settings
        if not settings.text("cluster"):
            return None
        namespace = inputs.namespace
        if not namespace:
            raise table.lacks("namespace")
        return ClusterRef(settings.text("engine"), namespace, settings.text("cluster"))


def _nothing(_data: Any, _paint: Paint) -> Iterable[str]:
    return ()
