"""Convert the jobs of the configuration file to requests.

The command of a job makes the request, as it does on the command line. Only its settings come from tables of
the file instead of flags.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING, Any

from hasteward.builtin.jobs.request import Job
from hasteward.builtin.jobs.text import Entry, Text
from hasteward.cli.answer import Answer
from hasteward.cli.missing import needs_repository
from hasteward.cli.parser import engine_options
from hasteward.cli.repositories import REPOSITORY_SETTINGS, without_access
from hasteward.cli.requests import Requests
from hasteward.cli.session import Session
from hasteward.cli.shared import CLUSTER, DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY, YES
from hasteward.cli.shared.cluster import VIA
from hasteward.cli.suggested import completed
from hasteward.cli.verb import Verb, load_verb, settings_of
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
    from hasteward.ports.request import RepositoryRequest

#: the commands that can be jobs
COMMANDS = ("backup", "copy", "verify", "prune", "check")
#: the keys of a job in addition to the settings of its command
_JOB_KEYS = ("command", "clusters", "repositories")
#: the keys of a cluster's table in addition to the options of its engine
CLUSTER_SETTINGS = {one.name: one for one in CLUSTER if one.in_file or one is VIA}
_PATH = REPOSITORY_SETTINGS["backups_path"]
#: settings that a job cannot have: those of clusters and repositories, and --yes, which is always set
_NOT_IN_JOBS = {one.name for one in (*CLUSTER, *REPOSITORY, YES)}
#: for commands on a repository: ignore the cluster at the top of the file, the job selects the clusters
_ANY_CLUSTER = {one.name: Resolved(one, "", Origin.TABLE) for one in (ENGINE, NAME, NAMESPACE)}


def job_settings(verb: Verb) -> dict[str, Setting]:
    """The settings of a command that may stand in the table of a job."""
    return {one.name: one for one in verb.settings if one.name not in _NOT_IN_JOBS}


@dataclass(frozen=True, slots=True)
class _Job:
    """A job of the file, with its values for the settings of its command."""

    name: str
    command: str
    verb: Verb
    options: dict[str, Resolved]


class JobSession(Session):
    """The session for the command of a job. It returns the request instead of carrying it out."""

    def __init__(
        self, session: Session, settings: Settings, repository: Callable[[], RepositoryRequest]
    ) -> None:
        # the run and the console are those of `hasteward run`
        self.command, self.settings, self._arguments = session.command, settings, {}
        self.execution, self.console, self.journal = session.execution, session.console, session.journal
        self._repository = repository

    def repository(self) -> RepositoryRequest:
        """The job's repository. The cluster's table is ignored, because it may set another `context`."""
        return self._repository()

    def perform(self, request: Request, human: Text, *, to_stderr: bool = False) -> Answer:
        """An answer with the request as its data."""
        return Answer(request, human, to_stderr=to_stderr)


class Jobs:
    """The jobs of a configuration file. Raises InvalidInput if the file is wrong."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._file = session.settings.file
        self._engines = engine_settings(session.execution.plugins.options)
        self._clusters, self._repositories, self._jobs = (tables(self._file, kind) for kind in TABLES)
        #: the values of each table; tables that no job uses are checked too
        self._set = {str(one): self._cluster(one) for one in self._clusters.values()}
        self._set |= {str(one): one.resolved(REPOSITORY_SETTINGS) for one in self._repositories.values()}
        self._requests: dict[str, RepositoryRequest] = {}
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

    def _cluster(self, table: Table) -> dict[str, Resolved]:
        """The values of a cluster's table. The table's name is the default for the cluster's name."""
        named = Resolved(NAME, table.name, Origin.TABLE, str(table))
        engine = str(table.values.get("engine", "")).lower()
        # without an engine here, the one at the top of the file applies; accept the options of all engines
        owners = [one for one in self._engines if one.lower() == engine] or self._engines
        options = {one.name: one for owner in owners for one in self._engines[owner]}
        return {"cluster": named} | table.resolved(CLUSTER_SETTINGS | options)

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
        if command not in COMMANDS:
            raise table.wrong(
                "command",
                f"{command!r} cannot be run as a job",
                f"set command to one of {', '.join(COMMANDS)}",
                "config.unknown_name",
            )
        verb = load_verb(command)
        referring = [key for key in _JOB_KEYS if key != "clusters" or NAME in verb.settings]
        job = _Job(table.name, command, verb, table.resolved(job_settings(verb), referring))
        clusters = self._clusters_of(table) if NAME in verb.settings else []
        groups = [[one] for one in clusters] if verb.about_cluster else [clusters]
        chosen = resolve_job(settings_of(verb), job.options, os.environ, self._file)
        repositories = self._repositories_of(table, chosen) if needs_repository(verb, chosen) else [None]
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

    def _repository(self, table: Table | None) -> RepositoryRequest:
        """The request for a repository. All jobs share it, so that its warnings are printed only once."""
        name = str(table)
        if name not in self._requests:
            asked = Requests()
            asked.execution, asked.console = self._session.execution, self._session.console
            asked.settings = resolve_job(REPOSITORY, self._set.get(name, {}), os.environ, self._file)
            self._requests[name] = asked.repository()
        return self._requests[name]

    def _entry(self, job: _Job, clusters: Sequence[Table], repository: Table | None) -> Entry:
        place = repository and (repository.name or without_passwords(self._required(repository, _PATH)))
        about = _ANY_CLUSTER
        if job.verb.about_cluster:
            self._required(clusters[0], ENGINE)
            self._required(clusters[0], NAME)
            about = self._set.get(str(clusters[0]), {})
        engines = engine_options(job.command, job.verb, lambda: self._session.execution.plugins)
        said = without_access(self._set.get(str(repository), {})) | about | job.options
        settings = resolve_job(settings_of(job.verb), said, os.environ, self._file, engines)
        asked = JobSession(self._session, settings, partial(self._repository, repository))
        request: Request | HastewardError
        try:
            found = [one for one in map(self._ref, clusters) if one]
            asked.limits = () if job.verb.about_cluster else tuple(found)
            answer = job.verb.run(asked)
            request, text = answer.data, answer.human
        except HastewardError as error:
            request, text = error, _nothing
        names = [one.name or settings.text("cluster") for one in clusters]
        cluster = f"{len(names)} clusters" if len(names) > 1 else "".join(names)
        plans = DRY_RUN in job.verb.settings
        entry = Job(job.name, job.command, request, cluster, place or "", plans=plans)
        # what the job does not say, such as the file with the tables, comes from the flags of this run
        return Entry(
            entry, text, lambda command: self._session.console.complete(completed(settings, command))
        )

    def _ref(self, table: Table) -> ClusterRef | None:
        """The cluster of a table; None if the file does not name one."""
        said = self._set.get(str(table), {})
        settings = resolve_job(CLUSTER, said, os.environ, self._file, self._engines)
        if not settings.text("cluster"):
            return None
        namespace = JobSession(self._session, settings, partial(self._repository, None)).namespace
        if not namespace:
            raise table.lacks("namespace")
        return ClusterRef(settings.text("engine"), namespace, settings.text("cluster"))


def _nothing(_data: Any, _paint: Paint) -> Iterable[str]:
    return ()
