"""What this machine knows besides Kubernetes: its named clusters, its jobs and its repositories."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from dataclasses import replace
from datetime import datetime

from hasteward.app.output.results import ClusterData
from hasteward.cli.cluster_tables import cluster_inputs, named_clusters
from hasteward.cli.inputs import Inputs
from hasteward.config.tables import Table
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.reading import Absent
from hasteward.domain.snapshots.tags import text_tag
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward.domain.text import without_passwords
from hasteward.domain.units import counted
from hasteward.plugins import Plugins
from hasteward.ports.request import ClusterRequest, RepositoryRequest
from hasteward_commands.fleet.results import FleetClusterData
from hasteward_commands.fleet.settings import repositories_of, stall_seconds
from hasteward_commands.inference.explanations import no_cluster
from hasteward_commands.repositories.command import configured_repositories
from hasteward_commands.status.point_in_time import RecoveryCheck, recovery_of_named
from hasteward_commands.status.reasons import NoteData
from hasteward_commands.status.recoverable import RecoverableData, recoverable_of
from hasteward_commands.status.results import ClusterStatusData
from hasteward_commands.status.servers import SERVERS, down_evidence, down_servers
from hasteward_commands.status.stored import machine_of, stored_in
from hasteward_commands.verify.archive_failures import verdict_on_machine
from hasteward_monitoring.listings import Listings, RepositoryContents, contents_of
from hasteward_monitoring.scheduling.evidence import (
    Evidence,
    Fact,
    Obstacle,
    Promised,
    SavedLogs,
    Scheduled,
    Stored,
)


class LocalMachine:
    """The clusters, jobs and repositories of this machine, read once.

    `named` are the clusters by the names of their tables; the cluster at the top level of the file has the
    name "". Only flags filter them, as with ``--fleet``. The plugins in `unasked` are not asked for evidence.
    `only` is the value of ``--cluster``, and `chosen` the repository that the flag ``--backups-path`` names.
    """

    def __init__(self, inputs: Inputs, *, unasked: Collection[str] = (), only: str = "") -> None:
        """Read the configured clusters.

        A configuration error becomes evidence, so that ``get status`` can still report everything else.
        """
        self._run = inputs.execution
        self.only = only
        self._fleet = repositories_of(inputs, configured_repositories(inputs)).narrowed(only)
        self.chosen = _chosen_repository(inputs, self._fleet.repositories)
        self._inputs = inputs
        self._unasked = unasked
        self._listings = Listings(self._run, stall_seconds(inputs))
        self._evidence = list(_broken_plugins(self._run.plugins))
        self._summaries: dict[ClusterData, list[FleetClusterData]] = {}
        self._checks: dict[ClusterRef, RecoveryCheck] = {}
        self.named: dict[str, ClusterRequest] = {}
        #: why the server of a named cluster does not answer, once `evidence` has asked
        self.down: dict[str, str] = {}
        self._named_inputs: dict[str, Inputs] = {}
        try:
            self._read_named_clusters(inputs)
        except HastewardError as error:
            self._evidence.append(_configuration_problem("the configuration", error))
        tables = {ClusterData.of(request.cluster): name for name, request in self.named.items()}
        self._fleet = replace(self._fleet, tables=tables)

    def reading(self) -> AbstractContextManager[None]:
        """Return the context in which to call `evidence`. The repositories are listed from its start on."""
        return self._listings.reading_ahead(self._valid_repositories)

    @property
    def _valid_repositories(self) -> list[RepositoryRequest]:
        return [each for each in self._fleet.repositories.values() if not isinstance(each, HastewardError)]

    def _gather_evidence(self) -> None:
        """Add the plugins' evidence, and the tests of the named clusters' archives."""
        for plugin in self._run.plugins.loaded:
            if plugin.name not in self._unasked:
                self._evidence += plugin.call("evidence", inputs=self._inputs, listings=self._listings) or ()
        for name, request in self.named.items():
            flags = Flags(cluster=name) if name else request.cluster.flags
            if verdict := verdict_on_machine(request.cluster, flags):
                self._evidence.append(Evidence(request.cluster, verdict))

    def _read_named_clusters(self, inputs: Inputs) -> None:
        """Fill `named` with the configured clusters. A cluster with invalid settings becomes evidence."""
        file = inputs.settings.file
        clusters = named_clusters(inputs)
        # Jobs also work on a cluster at the top of the file, which has no name of its own.
        if "cluster" in file.values and file.tables.get("jobs"):
            clusters[""] = cluster_inputs(Table(file, "clusters"), self._run)
        if self.only and (selected := clusters.get(self.only)):
            cluster = None if isinstance(selected, HastewardError) else selected.cluster().cluster
            self._fleet = self._fleet.narrowed(self.only, cluster)
            if cluster is None or self._fleet.shows(cluster):
                clusters = {self.only: selected}
        for name, inputs_or_error in clusters.items():
            if isinstance(inputs_or_error, HastewardError):
                self._evidence.append(_configuration_problem(f"cluster {name}", inputs_or_error))
                continue
            request = inputs_or_error.cluster()
            if self._fleet.shows(request.cluster):
                self.named[name] = request
                self._named_inputs[name] = inputs_or_error
        if file.tables.get("jobs"):
            self._run.plugins.require("jobs", "judging the jobs of the configuration file")

    def selects(self, cluster: ClusterRef) -> bool:
        """Return whether ``--cluster`` selects this cluster, or was not given."""
        return not self.only or self._fleet.shows(cluster)

    def evidence(self, listed: Collection[ClusterRef | str] | None) -> list[Evidence]:
        """Return the plugins' evidence, and what the repositories show about our clusters. Call it once.

        Our clusters are the configured ones, and those `listed` in Kubernetes (None without Kubernetes). A
        repository may serve only other machines, so its own problems, such as damage, count only if it has
        backups of our clusters or a plugin has read it, as for a job. On a database host where no plugin has
        read any repository, all repositories count.
        """
        self._gather_evidence()
        used_by_plugins = {contents.name for contents in self._listings}
        repositories = list(self._repositories())
        now = self._run.clock.now()
        # first, because its restic and its questions to the servers run beside the decoding of the logs
        recovery = recovery_of_named(self._run, self._named_inputs, self._listings, self.note_check)
        evidence = list(self._evidence)
        ours = {str(cluster) for cluster in listed or ()}
        ours |= {str(request.cluster) for request in self.named.values()}
        # `via` is set for a cluster outside Kubernetes.
        is_host = listed is None or any(request.via for request in self.named.values())
        all_repositories_count = is_host and not used_by_plugins
        for contents in repositories:
            names = [name for name in contents.backups if name in ours or _is_scheduled_here(contents, name)]
            rows = [self._fleet.cluster(contents, name, now) for name in names]
            for row in rows:
                self._summaries.setdefault(row.data.cluster, []).append(row.data)
            from_backups = [row.evidence for row in rows]
            evidence += self._without_job_schedules(from_backups)
            if names or contents.name in used_by_plugins or all_repositories_count:
                evidence.append(Evidence(contents.name, tuple(contents.facts(now))))
            elif contents.unread:
                self._run.warn("repository.unread", f"{contents.name} is not evaluated: {contents.unread}")
        evidence += self._stored(evidence, now)
        evidence += recovery
        if SERVERS not in self._unasked:
            self.down = down_servers(self._run, self.named, self._checks)
            evidence += down_evidence(self.named, self.down)
        return [item for item in evidence if isinstance(item.subject, str) or self._fleet.shows(item.subject)]

    def _stored(self, evidence: Sequence[Evidence], now: datetime) -> list[Evidence]:
        """Return what each repository has of the named clusters, and of those that `evidence` is about."""
        plugins, repositories = self._run.plugins, list(self._repositories())
        machines = {request.cluster: machine_of(plugins, request) for request in self.named.values()}
        for item in evidence:
            if isinstance(item.subject, ClusterRef):
                machines.setdefault(item.subject, "" if item.subject in self._checks else None)
        return [
            Evidence(cluster, tuple(stored_in(repositories, cluster, machine, now)))
            for cluster, machine in machines.items()
        ]

    def in_chosen_repository(self, facts: Sequence[Fact]) -> list[Fact]:
        """Return the facts on what the `chosen` repository has; all `facts` if none is chosen."""
        chosen = self.chosen
        return [fact for fact in facts if not chosen or _repository_of(fact) == chosen]

    @property
    def archivers(self) -> dict[str, bool]:
        """For the full name of each checked cluster that has a WAL archive, whether its archiver fails."""
        checks = self._checks.items()
        return {str(cluster): check.has_failing_archiver for cluster, check in checks if check.stored}

    def with_last_backup(self, row: ClusterStatusData) -> ClusterStatusData:
        """Add the times of the cluster's newest backups, from the repositories that `evidence` has read."""
        chosen = self.chosen
        summaries = [each for each in self._summaries.get(row.cluster, ()) if chosen in {"", each.repository}]
        proven = [summary.last_proven for summary in summaries if summary.last_proven]
        verified = [summary.last_verified for summary in summaries if summary.last_verified]
        last_backup, last_verified = max(proven, default=None), max(verified, default=None)
        last_tested = max((each.last_tested for each in summaries if each.last_tested), default=None)
        policy = row.policy
        if chosen and policy:
            policy = replace(policy, last_backup=last_backup, last_verified=last_tested)
        return replace(
            row, last_backup=last_backup, last_verified=last_verified, last_tested=last_tested, policy=policy
        )

    def note_check(self, cluster: ClusterRef, check: RecoveryCheck) -> None:
        """Remember the check of a cluster's point-in-time recovery, for `recoverable`."""
        self._checks[cluster] = check

    def recoverable(self, clusters: Iterable[ClusterData]) -> tuple[RecoverableData, ...]:
        """Return what can be recovered of the clusters, if ``--cluster`` has selected them."""
        if not self.only:
            return ()
        now, repositories = self._run.clock.now(), list(self._repositories())
        refs = dict.fromkeys(ClusterRef(each.engine, each.namespace, each.name) for each in clusters)
        if chosen := self.chosen:
            repositories = [contents for contents in repositories if contents.name == chosen]
            no_server = Absent(f"no logs in {chosen} cover it")
            return tuple(recoverable_of(ref, repositories, no_server, now) for ref in refs)
        return tuple(
            recoverable_of(ref, repositories, self._checks.get(ref, RecoveryCheck()).window, now)
            for ref in refs
        )

    def pin_notes(self, cluster: ClusterData) -> Iterator[NoteData]:
        """Yield a note for each repository that keeps backups of the cluster because data was lost since."""
        for summary in self._summaries.get(cluster, ()):
            if summary.kept_after_loss:
                text = f"prune keeps {counted(summary.kept_after_loss, 'backup')} in {summary.repository}"
                hint = "`hasteward prune --dry-run` shows which data they have, and how long they are kept"
                yield NoteData(cluster, "backup.pinned", "pinned after losses", text, hint)

    def explain(self, error: HastewardError) -> None:
        """Change the `error` "no kubeconfig" into "no cluster found", if the user has not asked for
        Kubernetes.

        On a plain host, advice about a kubeconfig would mislead.
        """
        if not self._inputs.without_kubernetes:
            return
        selected = "/".join(part for part in (self._fleet.engine, self._fleet.namespace) if part)
        pattern = f"{selected}/{self.only or '*'}" if selected else self.only
        error.message, error.hint = no_cluster(self._inputs, pattern)
        error.exit_code = ExitCode.INVALID  # also if it was the Kubernetes client that is missing
        if self._fleet.repositories:
            fleet = Hint("for the backups of all machines: ", Suggestion("get status", fleet=True))
            error.hint = Hint.of_lines([error.hint, fleet])

    def _repositories(self) -> Iterator[RepositoryContents]:
        """Yield the contents of each repository that is configured or that a plugin has read.

        A repository with invalid settings is yielded as unread.
        """
        self._listings.read(self._valid_repositories)
        yield from self._listings
        for name, error in self._fleet.repositories.items():
            if isinstance(error, HastewardError):
                yield contents_of(self._run, name, error)

    def _without_job_schedules(self, from_backups: Sequence[Evidence]) -> Iterator[Evidence]:
        """Yield the evidence from backups, without the schedules that a job on this machine reports too.

        The job's current schedule counts, not the schedule that its last backup has recorded.
        """
        reported = set()
        for item in self._evidence:
            for fact in item.facts:
                if isinstance(fact, Scheduled):
                    reported.add((item.subject, fact.repository, fact.last))
        for item in from_backups:
            facts = []
            for fact in item.facts:
                if isinstance(fact, Scheduled) and (item.subject, fact.repository, fact.last) in reported:
                    continue
                facts.append(fact)
            yield Evidence(item.subject, tuple(facts))


def _chosen_repository(inputs: Inputs, configured: Mapping[str, RepositoryRequest | HastewardError]) -> str:
    """Return the name of the `configured` repository that the flag ``--backups-path`` names, or ""."""
    given = inputs.settings.resolved("backups_path")
    if not (given.by_flag or inputs.typed("backups_path")):
        return ""
    with suppress(HastewardError):  # It is then reported as a repository that cannot be read.
        location = inputs.repository().location
        for name, request in configured.items():
            if not isinstance(request, HastewardError) and request.location == location:
                return name
    return given.table or without_passwords(str(given.value))


def _repository_of(fact: Fact) -> str:
    """Return the repository or archive whose newest data the fact tells; "" for other facts."""
    match fact:
        case Stored():
            return fact.place
        case SavedLogs() | Scheduled():
            return fact.repository
        case Promised():
            return fact.promise.repository
        case _:
            return ""


def _is_scheduled_here(contents: RepositoryContents, name: str) -> bool:
    """Return whether this host has made the last scheduled backup of the cluster `name`.

    This finds the backups of a crontab, and of a job whose cluster is no longer in the configuration file.
    """
    scheduled = (entry.snapshot for entry in contents.backups[name] if entry.snapshot.tags.schedule)
    last = next(scheduled, None)
    return last is not None and not last.copied and last.tags.host == text_tag(os.uname().nodename)


def _configuration_problem(what: str, error: HastewardError) -> Evidence:
    """Return the evidence that `what`, a part of the configuration, is invalid and could not be assessed."""
    fact = Obstacle(
        about="configuration",
        code=error.code,
        summary=f"{what} cannot be used",
        text=error.message,
        next=Suggestion("plugins" if error.code == "plugin.disabled" else "doctor"),
        unread=True,
    )
    return Evidence("", (fact,))


def _broken_plugins(plugins: Plugins) -> Iterator[Evidence]:
    """Yield evidence for each plugin that failed to load, as its guards, clusters and evidence are missing.

    Engines are left out, because a broken engine is reported through its clusters.
    """
    for broken in plugins.broken:
        if not broken.is_engine:
            summary = f"plugin {broken.name} cannot be loaded"
            fact = Obstacle(
                "plugin", "plugin.broken", summary, broken.reason, Suggestion("plugins"), unread=True
            )
            yield Evidence("", (fact,))
