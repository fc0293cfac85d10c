"""The console on a machine that reaches databases and repositories: it runs the commands itself."""

from __future__ import annotations

import asyncio
import contextlib
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import hasteward as hw
from hasteward_console.model import assessment, overview
from hasteward_console.model.orders import ACTS, READS, Declarations, Order
from hasteward_console.model.overview import (
    Cluster,
    Health,
    Protection,
    Reason,
    Repository,
    ScheduledTask,
    Uncovered,
    full_name,
    parse_time,
)
from hasteward_console.model.problem import Problem, refused, unknown
from hasteward_console.model.time_line import Recoverable, recoverable_in
from hasteward_console.sites.base import SURVEY_TIMEOUT, Draft, Listing, Site, status_words
from hasteward_console.sites.processes import Answer, Processes, Words, flag

#: stands for the repository that has no ``[repositories.NAME]``, because requests never name a location
DEFAULT = "(default)"
#: the repositories of one cluster whose backups its page lists
_MAX_LISTED_REPOSITORIES = 4
#: seconds after which the overview no longer waits for the triage
_SLOW_TRIAGE_SECONDS = 10.0
_FLEET = ("get", "status", "--fleet")


def _repository_flag(name: str) -> Words:
    """Return the flag that selects the named repository. The default repository needs none."""
    return () if name in {"", DEFAULT} else flag("backups_path", name)


def _only_named_clusters(status: hw.Json) -> hw.Json:
    """Reduce an answer of ``get status`` to the clusters that the configuration file names.

    ``row["table"]`` is the NAME of the cluster's ``[clusters.NAME]``, if it has one.
    """
    rows = [row for row in status["clusters"] if row["table"]]
    named = [row["cluster"] for row in rows]
    reasons = [reason for reason in status["reasons"] if reason["cluster"] in named]
    uncovered = [data for data in status["uncovered"] if data["name"] in map(full_name, named)]
    notes = [note for note in status["notes"] if note["cluster"] in named]
    return {"clusters": rows, "reasons": reasons, "uncovered": uncovered, "notes": notes}


def _contradicts(triage: Answer, health: Health) -> bool:
    """Whether `triage` is newer than `health`, and disagrees about being healthy or split-brain."""
    report = triage.data or {"healthy": False, "authority": ""}
    seen = report["healthy"], report["authority"] == "diverged"
    known = health.state == "healthy", health.state == "split-brain"
    return health.time is not None and health.time < triage.time and seen != known


def _planned_snapshot(command: str, dry_run: hw.Json) -> str:
    """Return the id of the snapshot that the run will read; "" if it reads none, or recovers it first."""
    if command == "compare":
        return str(dry_run["source"]["id"]) if dry_run["source"] else ""
    if "snapshot" in ACTS[command] and not dry_run.get("recovery"):
        return str(dry_run["snapshot"])
    return ""


class LocalSite(Site):
    """A site with the clusters of the configuration file, of Kubernetes, and of the repositories' backups."""

    acts = tuple(ACTS)
    reads = tuple(READS)

    def __init__(self, inputs: hw.Inputs, processes: Processes, declarations: Declarations) -> None:
        super().__init__(inputs, processes, status_words(inputs), _FLEET)
        self._declarations = declarations
        self._runs = hw.Runs()
        self.acts = tuple(command for command in ACTS if command in declarations.specs)
        self.reads = tuple(command for command in READS if command in declarations.specs)
        #: the inputs and the request of each ``[clusters.NAME]`` of the configuration file, by NAME
        self._tables: dict[str, hw.Inputs] = {}
        self._named: dict[str, hw.ClusterRequest] = {}
        #: the rows of `get status` by key, and the clusters that have backups by their full names
        self._status_rows: dict[str, hw.Json] = {}
        self._backed_up: dict[str, tuple[hw.Json, Protection]] = {}
        self._reasons: list[Reason] = []
        self._fleet_reasons: list[Reason] = []
        self._timer_problem = ""
        self._uncovered: list[Uncovered] = []
        self._repositories: tuple[Repository, ...] = ()
        #: the jobs by the full name of their cluster; jobs for a whole repository are under ""
        self._jobs: Mapping[str, Sequence[ScheduledTask]] = {}
        #: the schedules and formats that the backups have recorded, by the cluster's full name
        self._schedules: dict[str, list[ScheduledTask]] = {}
        self._formats: dict[str, str] = {}
        #: the result of each cluster's last triage, by key
        self._health: dict[str, Health] = {}
        #: when each source was read, and what was wrong with it
        self._readings: dict[str, tuple[datetime, list[Problem]]] = {}

    # -- the overview --------------------------------------------------------------------------------------

    async def survey(self, *, whole: bool) -> None:
        """Refresh the overview from the configuration file, the repositories and ``get status``.

        Each source is shown as soon as it has answered. Clusters are triaged only if `whole` is set.
        """
        self._tables, self._jobs, problems = await asyncio.to_thread(self._read_file)
        self._named = {name: inputs.cluster() for name, inputs in self._tables.items()}
        self._readings["file"] = datetime.now(UTC), problems
        self._rebuild_overview()
        # not side by side: both list the repositories, and the second can use the cache of the first
        await self._read_repositories()
        async with asyncio.TaskGroup() as group:
            reading = group.create_task(self._read_status(triage=whole))
            await asyncio.wait([reading], timeout=_SLOW_TRIAGE_SECONDS)
            if whole and not reading.done():
                # a triage that hangs must not hide what else is wrong
                without_triage = group.create_task(self._read_status(triage=False))
                reading.add_done_callback(lambda _: without_triage.cancel())

    def _read_file(self) -> tuple[dict[str, hw.Inputs], dict[str, list[ScheduledTask]], list[Problem]]:
        """Return the configuration's named clusters, its jobs by cluster, and its errors.

        This can block, because it may list containers.
        """
        tables = {}
        errors = []
        jobs = defaultdict(list)
        try:
            for name, cluster in hw.named_clusters(self._inputs).items():
                if isinstance(cluster, hw.HastewardError):
                    errors.append(Problem(cluster.code, f"cluster {name}: {cluster.message}", cluster.hint))
                else:
                    tables[name] = cluster
            if self._inputs.settings.file.tables.get("jobs"):
                self._inputs.execution.plugins.require("jobs", "a job of the configuration file")
                for job in hw.scheduled_jobs(self._inputs):
                    for name in job.clusters or [""]:
                        jobs[name].append(overview.job_task(job))
        except hw.HastewardError as error:
            errors.append(Problem(error.code, error.message, error.hint))
        return tables, jobs, errors

    async def _ask_status(self, *flags: str) -> Answer:
        """Run ``get status`` with `flags`, and add the configuration file's clusters of other namespaces.

        If the console has a --namespace, the command leaves those clusters out, so it is run again for each
        of their namespaces. A machine without Kubernetes is not a problem.
        """
        answer = await self.processes.ask((*self.surveys[0], *flags), SURVEY_TIMEOUT)
        other_namespaces: set[str] = set()
        if own_namespace := self._inputs.settings.text("namespace"):
            other_namespaces = {request.cluster.namespace for request in self._named.values()} - {
                own_namespace
            }
        status = answer.data or {
            "clusters": [],
            "reasons": [],
            "uncovered": [],
            "notes": [],
            "machineNotes": [],
        }
        problem = answer.problem
        if problem and problem.code in {"kubeconfig.missing", "kubernetes.no_client"}:
            problem = None
        for namespace in sorted(other_namespaces):
            words = ("get", "status", *flag("namespace", namespace), *flags)
            other = await self.processes.ask(words, SURVEY_TIMEOUT)
            problem = problem or other.problem
            if other.data:
                for field, rows in _only_named_clusters(other.data).items():
                    status[field] += rows
        return replace(answer, data=status, problem=problem)

    async def _read_status(self, *, triage: bool) -> None:
        """Update the overview from ``get status``. Without `triage`, the clusters keep their last health."""
        begun = datetime.now(UTC)
        common = self.processes.common
        flags = () if triage else ("--published",)
        answer = await self._ask_status(*flags)
        rows = {row["table"] or full_name(row["cluster"]): row for row in answer.data["clusters"]}
        reasons = assessment.reasons_in(answer.data, common)
        if not triage:
            health = [reason for reason in self._reasons if reason.needs_triage]
            reasons = health + [reason for reason in reasons if not reason.needs_triage]
        if answer.problem:
            # a cluster that could not be read keeps its earlier reasons
            read = {full_name(row["cluster"]) for row in rows.values()}
            reasons += [old for old in self._reasons if old.cluster not in read and old not in reasons]
        self._status_rows = self._status_rows | rows if answer.problem else rows
        self._reasons = reasons
        self._status_problem = answer.problem
        self._timer_problem = assessment.timer_problem(answer.data)
        self._uncovered = assessment.uncovered_in(answer.data, common)
        self._readings["status"] = answer.time, [answer.problem] if answer.problem else []
        if triage:
            self._store_health(rows, begun, answer.problem)
            self._without_archive = assessment.without_archive(answer.data)
        self._rebuild_overview()

    def _store_health(self, rows: Mapping[str, hw.Json], time: datetime, problem: Problem | None) -> None:
        """Store each cluster's health from the `rows` of a ``get status`` that began at `time`.

        A cluster without a matching row becomes "unread". Either the command failed with `problem`, or the
        configuration file has changed since the console started, and the name now means another cluster or
        none.
        """
        self._health = {}
        problems = [problem] if problem else []
        for key in self._status_rows | self._named:
            row = rows.get(key)
            request = self._named.get(key)
            if row and (request is None or full_name(row["cluster"]) == str(request.cluster)):
                self._health[key] = Health(row["state"], row["reason"], time)
            else:
                why = problem or Problem("console.stale", f"cluster {key} has changed", "restart the console")
                self._health[key] = Health("unread", why.message, time)
                problems.append(why)
        self._readings["triage"] = time, problems
        self.outdated.clear()

    async def _read_repositories(self) -> None:
        """Update the repositories, and each cluster's backups, from ``get status --fleet``."""
        answer = await self.processes.ask(_FLEET, SURVEY_TIMEOUT)
        problems = [answer.problem] if answer.problem else []
        if answer.problem and answer.problem.code == "setting.missing":
            problems = [
                replace(answer.problem, hint="add it to the configuration file and restart the console")
            ]
        fleet = {"repositories": [], "clusters": []} if answer.problem else answer.data["fleet"]
        tables: Any = self._inputs.settings.file.tables.get("repositories", {})
        names = {
            repository["name"]: repository["name"] if repository["name"] in tables else DEFAULT
            for repository in fleet["repositories"]
        }
        rows = defaultdict(list)
        for row in fleet["clusters"]:
            rows[full_name(row["cluster"])].append(row | {"repository": names.get(row["repository"], "")})
        self._backed_up = {
            key: (cluster_rows[0]["cluster"], overview.protection(cluster_rows))
            for key, cluster_rows in rows.items()
        }
        self._formats = {} if answer.problem else answer.data["fleet"]["formats"]
        self._schedules = {key: overview.recorded_tasks(cluster_rows) for key, cluster_rows in rows.items()}
        self._repositories = tuple(
            overview.repository(repository, names[repository["name"]]) for repository in fleet["repositories"]
        )
        self._fleet_reasons = (
            [] if answer.problem else assessment.reasons_in(answer.data, self.processes.common)
        )
        self._readings["repositories"] = answer.time, problems
        self._rebuild_overview()

    def _rebuild_overview(self) -> None:
        """Rebuild `overview` from the latest readings. It has no time until all sources have answered."""
        complete = self._readings.keys() == {"file", "status", "triage", "repositories"}
        # `--fleet` sees only backups, so its reasons count only for clusters that `get status` does not cover
        judged = {full_name(row["cluster"]) for row in self._status_rows.values()}
        if "status" not in self._readings:
            judged = {str(request.cluster) for request in self._named.values()}
        reasons = self._reasons + [reason for reason in self._fleet_reasons if reason.cluster not in judged]
        if judged and judged >= self._backed_up.keys():
            # `get status` covers every cluster here and reports its missing backups, so this adds nothing
            reasons = [reason for reason in reasons if reason.code != "repository.empty"]
        self.overview = assessment.overview_of(
            min(time for time, _ in self._readings.values()) if complete else None,
            self._clusters(assessment.by_cluster(reasons)),
            reasons,
            repositories=self._repositories,
            problems=(problem for _, problems in self._readings.values() for problem in problems),
            uncovered=self._uncovered,
        )

    def _clusters(self, reasons: Mapping[str, Sequence[Reason]]) -> Iterator[Cluster]:
        """Yield the named clusters, then those found by ``get status``, then those known only by backups."""
        for key, request in self._named.items():
            ref = request.cluster
            before_triage = Health() if self._inputs.has_triage(request) else Health("untriaged")
            health = self._health.get(key, before_triage)
            yield self._build_cluster(
                key, (ref.engine, ref.namespace, ref.name), health, reasons, reachable=True
            )

        discovered = {
            key: row for key, row in self._status_rows.items() if row["reachable"] and not row["table"]
        }
        for key in discovered.keys() - self._named.keys():
            parts = overview.name_parts(discovered[key]["cluster"])
            yield self._build_cluster(key, parts, self._health.get(key, Health()), reasons, reachable=True)

        named = {str(request.cluster) for request in self._named.values()}
        elsewhere = Health("elsewhere" if "status" in self._readings else "pending")
        for key in self._backed_up.keys() - named - discovered.keys() - self._named.keys():
            cluster, _ = self._backed_up[key]
            yield self._build_cluster(key, overview.name_parts(cluster), elsewhere, reasons, reachable=False)

    def _build_cluster(
        self,
        key: str,
        parts: tuple[str, str, str],
        health: Health,
        reasons: Mapping[str, Sequence[Reason]],
        *,
        reachable: bool,
    ) -> Cluster:
        """Return a cluster's entry in the overview. `parts` are its engine, namespace and name."""
        engine = parts[0]
        name = "/".join(parts)
        own_reasons = tuple(reasons.get(name, ()))
        if health.state in {"healthy", "untriaged"}:
            # a cluster with the same name on another host has the same backups, but not the same health
            own_reasons = tuple(reason for reason in own_reasons if not reason.of_health)
        row = self._status_rows.get(key, {})
        if row.get("down"):
            health = Health("down", row["down"])
        protection = self._protection(key, name, own_reasons)
        options = self._named[key].options if key in self._named else {}
        plugins = self._inputs.execution.plugins
        kind = row.get("kind") or plugins.kind(engine, options, self._formats.get(name, ""))
        tasks = self._tasks(name, row.get("policy"), protection.repositories)
        return Cluster(key, *parts, reachable, health, protection, own_reasons, kind, tasks)

    def _tasks(self, name: str, policy: hw.Json | None, repositories: Words) -> tuple[ScheduledTask, ...]:
        """Return what is scheduled for a cluster: by its jobs, its policy, and the jobs on its repositories.

        If none of them makes backups, the schedule that its last backups have recorded is shown too.
        """
        repository_names = {repository.name for repository in self._repositories}
        tasks = [*self._jobs.get(name, ()), *overview.policy_tasks(policy)]
        for task in self._jobs.get("", ()):
            repository = task.repository if task.repository in repository_names else DEFAULT
            if repository in repositories:
                tasks.append(task)
        if any(task.command == "backup" for task in tasks):
            return tuple(tasks)
        return (*self._schedules.get(name, ()), *tasks)

    def _protection(self, key: str, name: str, reasons: Sequence[Reason]) -> Protection:
        """Return a cluster's backup state: what the repositories show, corrected by its policy or jobs.

        `key` is the cluster's key in the overview, and `name` its ENGINE/NAMESPACE/NAME.
        """
        row = self._status_rows.get(key, {})
        policy = row.get("policy")
        promised = assessment.protection_by_policy(policy, reasons)
        stored = self._backed_up[name][1] if name in self._backed_up else None
        protection = stored or promised or self._unprotected(key)
        if promised and policy and policy["name"] and not protection.repositories:
            # the operator's repositories need not be configured here
            protection = promised
        elif promised and protection.state in {"unscheduled", "late"}:
            # the schedule of a job counts, not what the last backup has recorded
            protection = replace(protection, state=promised.state, reason=promised.reason)
        times = (task.next for task in self._jobs.get(name, ()) if task.command in {"backup", "verify"})
        due = min(filter(None, times), default=None)
        if due is None and promised:
            due = promised.due
        due = due or protection.due
        native = promised.last_native_verified if promised else None
        # `get status` also knows of the runs that had nothing to save
        logs_until = parse_time(row.get("logsUntil")) or protection.logs_until
        loss = overview.possible_loss(row)
        unstarted = promised.unstarted if promised else ""
        return replace(
            protection,
            due=due,
            unstarted=self._timer_problem if name in self._jobs else unstarted,
            last_native_verified=native,
            logs_until=logs_until,
            possible_loss=loss,
        )

    def _unprotected(self, key: str) -> Protection:
        """Return the backup state of a cluster for which neither a backup nor a schedule was found."""
        if "repositories" not in self._readings:
            return Protection()
        if not self._repositories or any(repository.state == "unread" for repository in self._repositories):
            return Protection("unknown", "no readable repository has a backup of this cluster")
        # if a cluster of the configuration file should have backups, `--fleet` would have listed it
        state = "unscheduled" if key in self._named else "missing"
        return Protection(state, "no repository has a backup of this cluster", days=("none",) * overview.DAYS)

    # -- one cluster ---------------------------------------------------------------------------------------

    def words(self, command: str, cluster: Cluster | None = None, repository: str = "") -> Words:
        """Return the arguments of a command. The repository defaults to one with the cluster's backups."""
        # for a cluster of the configuration file, the command finds the repository itself, from the jobs
        has_table = cluster is not None and cluster.key in self._named
        takes_repository = "repository" in (ACTS | READS).get(command, ())
        if takes_repository and not has_table:
            repository = repository or self._default_repository(cluster)
        words = super().words(command, cluster) + _repository_flag(repository)
        # without it, `stats` starts a restic for each cluster
        return (*words, "--total") if command == "stats" else words

    def hint(self, text: str, cluster: Cluster) -> str:
        """Return a hint whose commands can be pasted, by adding the flags that they lack.

        A suggested command names the cluster, but not how to reach it, the configuration file, or the
        repository.
        """
        repository = hw.Flags.of_words(_repository_flag(self._default_repository(cluster)))
        lines = []
        for line in hw.pasteable(self._tables.get(cluster.key, self._inputs).settings, text):
            lines.append(assessment.with_common_flags(line, self.processes.common))
            lacks_repository = (
                isinstance(line, hw.Suggestion)
                and not line.has("--backups-path")
                and "repository" in ACTS.get(line.verb, ())
            )
            if lacks_repository:
                lines[-1] = hw.with_flags(lines[-1], repository)
        return hw.Hint.of_lines(lines)

    def layout(self, cluster: Cluster) -> hw.DumpLayout | None:
        """Return the layout of the cluster's backups. For a named cluster it includes the directories."""
        if named := self._named.get(cluster.key):
            with contextlib.suppress(hw.HastewardError):
                return self._inputs.execution.plugins.engine(cluster.engine).layout(named.options)
        return super().layout(cluster)

    def _is_on_a_host(self, cluster: Cluster) -> bool:
        """Whether the cluster is configured with a command prefix (`via`), and so is outside Kubernetes."""
        return cluster.key in self._named and self._named[cluster.key].via is not None

    def _default_repository(self, cluster: Cluster | None) -> str:
        """Return the repository with the cluster's newest backup, else the first known one, else ""."""
        if cluster and cluster.protection.repositories:
            return cluster.protection.first_repository
        return self._repositories[0].name if self._repositories else ""

    def triage(self, cluster: Cluster) -> Answer | None:
        """Return a triage of the cluster from the last minute, or start one and return None.

        If the result contradicts the overview, the overview is read again.
        """
        if not cluster.reachable or cluster.health.state in {"untriaged", "down"}:
            return Answer("", datetime.now(UTC))
        answer = self.peek(self.words("triage", cluster))
        if answer is None:
            return None
        if problem := answer.problem or self._cluster_mismatch(cluster, answer):
            answer = replace(answer, data=None, problem=problem)
        if cluster.key not in self.outdated and _contradicts(answer, cluster.health):
            self.outdated.add(cluster.key)
            self._changed.set()
        return answer

    def backups(self, cluster: Cluster) -> Listing:
        """Return the cluster's backups that have been listed so far, and start the missing listings.

        A cluster without a backup may still have recovered or imported snapshots, in any repository.
        """
        names = cluster.protection.repositories
        if not names and cluster.reachable:
            names = tuple(repository.name for repository in self._repositories)
        answers = {
            name: self.peek(self.words("get backups", cluster, name))
            for name in names[:_MAX_LISTED_REPOSITORIES]
        }
        backups = []
        for name, answer in answers.items():
            if answer and answer.data:
                backups += overview.listed_backups(answer.data, name)
        backups.sort(key=lambda backup: backup.time, reverse=True)
        return Listing(backups, list(answers.values()))

    def recoverable(self, cluster: Cluster) -> Recoverable | None:
        """Return what ``get status --cluster`` says can be recovered; None while it runs."""
        if not cluster.reachable:
            return self._only_backups(cluster, "no connection to this cluster is configured")
        answer = self.peek(self.words("get status", cluster))
        if answer is None:
            return None
        if answer.problem:
            return self._only_backups(cluster, answer.problem.message)
        return recoverable_in(answer.data, cluster) or self._only_backups(cluster, "its status was not read")

    def kept(self, cluster: Cluster) -> Answer | None:
        """Return the former data that restores have kept on the server; None while ``get kept`` runs."""
        if "get kept" not in self.reads:
            return super().kept(cluster)
        answer = self.peek(self.words("get kept", cluster))
        if answer and answer.data and (problem := self._cluster_mismatch(cluster, answer)):
            return replace(answer, data=None, problem=problem)
        return answer

    def _cluster_mismatch(self, cluster: Cluster, answer: Answer) -> Problem | None:
        """Return a problem if the command has answered about another cluster than the console meant.

        A command reads the file and the environment anew, and may resolve the name differently.
        """
        if cluster.key in self._named:
            for warning in answer.warnings:
                if warning.code == "config.table_ignored":
                    return warning
        answered = full_name(answer.data["cluster"])
        if answered != cluster.full_name:
            return Problem("console.stale", f"{cluster.key} now refers to {answered}", "restart the console")
        return None

    # -- acts ----------------------------------------------------------------------------------------------

    async def draft(self, order: Order, asked_by: str) -> Draft:
        """Plan an action with ``--dry-run``, and pin its command to that plan's snapshot and token."""
        del asked_by
        answer = await self.processes.start((*self.command(order), "--dry-run"))
        if problem := answer.problem or self._cluster_mismatch(order.cluster, answer):
            raise refused(problem.code, problem.message, self.hint(problem.hint, order.cluster))
        data = answer.data
        settings = self._declarations.settings(order.command)
        if data["plan"] is None:
            message = f"there is nothing to {order.command}"
            raise refused("console.nothing_to_do", message, answer.command)
        if snapshot := _planned_snapshot(order.command, data):
            # `latest` may be another one by the time of the confirmation
            order = replace(order, values={**order.values, "snapshot": snapshot[:16]})
        token = flag("confirm", data["plan"]["token"]) if "confirm" in settings else ()
        words = self.command(order) + token
        return Draft(data["plan"], self.processes.line(words), words, answer.warnings)

    async def start(self, order: Order, draft: Draft, asked_by: str) -> hw.RunRecord:
        """Start the planned command in a detached process, which outlives the console."""
        argv = [*draft.ticket, *self.processes.common]
        cluster = order.cluster
        about = (cluster.engine, cluster.namespace, cluster.name)
        return await asyncio.to_thread(self._runs.start, argv, asked_by=asked_by, about=about)

    async def runs(self, last: int) -> list[hw.RunRecord]:
        """Return the `last` runs of this machine, as ``get runs`` lists them."""
        return list(await asyncio.to_thread(self._runs.list, last))

    def runs_command(self, run: str = "") -> str:
        """Return the ``get runs`` command line that shows this run, or lists all runs for ""."""
        words = ("get", "runs", run) if run else ("get", "runs")
        return self.processes.line(words)

    async def run(self, run: str) -> hw.RunRecord:
        """Return the record of the run with this id, or raise Denied if there is none."""
        try:
            return await asyncio.to_thread(self._runs.get, run)
        except hw.InvalidInput:
            raise unknown("run", run) from None

    async def cancel(self, run: hw.RunRecord, asked_by: str) -> hw.RunRecord:
        """Ask a run to stop, no matter who has started it."""
        return await asyncio.to_thread(self._runs.cancel, run.id, asked_by=asked_by)

    def cancel_hint(self, run: hw.RunRecord) -> str:
        """Return the text for a run that cannot be cancelled.

        Such a run shares its process with other runs, or was started by an older version.
        """
        del run
        return "To cancel this run, stop its process, such as the serve --local service."

    async def lines(self, run: str, offset: int) -> tuple[list[hw.Json], int]:
        """Return the run's recorded output lines from `offset` on, and the next offset."""
        lines, offset = await asyncio.to_thread(self._runs.read, run, offset)
        return list(lines), offset
