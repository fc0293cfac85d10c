"""The console on a machine that reaches databases and repositories: it runs the commands itself."""

from __future__ import annotations

import asyncio
import contextlib
import shlex
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import hasteward as hw
from hasteward_console import overview, verdict
from hasteward_console.orders import ACTS, READS, Declarations, Order
from hasteward_console.overview import (
    Cluster,
    Health,
    Protection,
    Reason,
    Repository,
    ScheduledTask,
    Uncovered,
    full_name,
)
from hasteward_console.problem import Problem, refused, unknown
from hasteward_console.processes import Answer, Processes, Words, flag
from hasteward_console.site import SURVEY_PATIENCE, Draft, Listing, Site, status_words

#: the name of the repository that has no table; requests never name a location
DEFAULT = "(default)"
#: the repositories of one cluster whose backups its page lists
_LISTED = 4
#: seconds after which the overview no longer waits for the triage
_SLOW = 10.0
_FLEET = ("get", "status", "--fleet")


def _repository(name: str) -> Words:
    return () if name in {"", DEFAULT} else flag("backups_path", name)


def _of_tables(status: hw.Json) -> hw.Json:
    """What an answer of ``get status`` says of named clusters."""
    rows = [row for row in status["clusters"] if row["table"]]
    named = [row["cluster"] for row in rows]
    reasons = [reason for reason in status["reasons"] if reason["cluster"] in named]
    uncovered = [data for data in status["uncovered"] if data["name"] in map(full_name, named)]
    return {"clusters": rows, "reasons": reasons, "uncovered": uncovered}


def _contradicts(triage: Answer, health: Health) -> bool:
    """Whether this is a later triage with another result."""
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


class Local(Site):
    """Clusters are those of the configuration file, of Kubernetes, and of the backups in the repositories."""

    acts, reads = tuple(ACTS), tuple(READS)

    def __init__(self, inputs: hw.Inputs, processes: Processes, declarations: Declarations) -> None:
        super().__init__(inputs, processes, status_words(inputs), _FLEET)
        self._declarations, self._runs = declarations, hw.Runs()
        self.acts = tuple(command for command in ACTS if command in declarations.specs)
        self.reads = tuple(command for command in READS if command in declarations.specs)
        #: the clusters with a name of their own
        self._tables: dict[str, hw.Inputs] = {}
        self._named: dict[str, hw.ClusterRequest] = {}
        #: the rows of `get status` by key, and the clusters that have backups by their full names
        self._listed: dict[str, hw.Json] = {}
        self._stored: dict[str, tuple[hw.Json, Protection]] = {}
        self._reasons: list[Reason] = []
        self._fleet_reasons: list[Reason] = []
        self._uncovered: list[Uncovered] = []
        self._repositories: tuple[Repository, ...] = ()
        #: by the full names of their clusters; under "" those for whole repositories
        self._jobs: Mapping[str, Sequence[ScheduledTask]] = {}
        #: by full name, what the backups have recorded
        self._schedules: dict[str, list[ScheduledTask]] = {}
        self._formats: dict[str, str] = {}
        #: by key, from the last triage of each
        self._health: dict[str, Health] = {}
        #: when each source was read, and what was wrong with it
        self._readings: dict[str, tuple[datetime, list[Problem]]] = {}

    # -- the overview --------------------------------------------------------------------------------------

    async def survey(self, *, whole: bool) -> None:
        """Each source is shown as soon as it has answered."""
        self._tables, self._jobs, problems = await asyncio.to_thread(self._read_file)
        self._named = {name: one.cluster() for name, one in self._tables.items()}
        self._readings["file"] = datetime.now(UTC), problems
        self._compose()
        # not side by side: both list the repositories, and the second can use the cache of the first
        await self._read_repositories()
        async with asyncio.TaskGroup() as group:
            reading = group.create_task(self._read_status(triage=whole))
            await asyncio.wait([reading], timeout=_SLOW)
            if whole and not reading.done():
                # a triage that hangs must not hide what else is wrong
                meanwhile = group.create_task(self._read_status(triage=False))
                reading.add_done_callback(lambda _: meanwhile.cancel())

    def _read_file(self) -> tuple[dict[str, hw.Inputs], dict[str, list[ScheduledTask]], list[Problem]]:
        """The named clusters, the jobs of each, and what is wrong. This may ask for containers."""
        tables, errors = {}, []
        jobs = defaultdict(list)
        try:
            for name, one in hw.named_clusters(self._inputs).items():
                if isinstance(one, hw.HastewardError):
                    errors.append(Problem(one.code, f"cluster {name}: {one.message}", one.hint))
                else:
                    tables[name] = one
            for job in hw.scheduled_jobs(self._inputs):
                for name in job.clusters or [""]:
                    jobs[name].append(overview.job_task(job))
        except hw.HastewardError as error:
            errors.append(Problem(error.code, error.message, error.hint))
        return tables, jobs, errors

    async def _ask_status(self, *flags: str) -> Answer:
        """With a namespace, the command leaves out the named clusters of others. The console shows them."""
        answer = await self.processes.ask((*self.surveys[0], *flags), SURVEY_PATIENCE)
        own = self._inputs.settings.text("namespace")
        others = {request.cluster.namespace for request in self._named.values()} - {own} if own else ()
        status = answer.data or {"clusters": [], "reasons": [], "uncovered": []}
        problem = None if answer.problem and answer.problem.code == "kubeconfig.missing" else answer.problem
        for namespace in sorted(others):
            words = ("get", "status", *flag("namespace", namespace), *flags)
            other = await self.processes.ask(words, SURVEY_PATIENCE)
            problem = problem or other.problem
            for field, rows in _of_tables(other.data).items() if other.data else ():
                status[field] += rows
        return replace(answer, data=status, problem=problem)

    async def _read_status(self, *, triage: bool) -> None:
        """Without `triage`, the health of the clusters stays as it was read last."""
        begun, common = datetime.now(UTC), self.processes.common
        answer = await self._ask_status(*(() if triage else ("--published",)))
        rows = {row["table"] or full_name(row["cluster"]): row for row in answer.data["clusters"]}
        reasons = verdict.reasons_in(answer.data, common)
        if not triage:
            health = [reason for reason in self._reasons if reason.needs_triage]
            reasons = health + [reason for reason in reasons if not reason.needs_triage]
        if answer.problem:
            # what was wrong is not known to be well again
            read = {full_name(row["cluster"]) for row in rows.values()}
            reasons += [old for old in self._reasons if old.cluster not in read and old not in reasons]
        self._listed = self._listed | rows if answer.problem else rows
        self._reasons, self._uncovered = reasons, verdict.uncovered_in(answer.data, common)
        self._readings["status"] = answer.time, [answer.problem] if answer.problem else []
        if triage:
            self._triaged(rows, begun, answer.problem)
        self._compose()

    def _triaged(self, rows: Mapping[str, hw.Json], time: datetime, problem: Problem | None) -> None:
        """A command reads the file anew, and may have another cluster under the name of a table, or none."""
        self._health, problems = {}, [problem] if problem else []
        for key in self._listed | self._named:
            row, request = rows.get(key), self._named.get(key)
            if row and (request is None or full_name(row["cluster"]) == str(request.cluster)):
                self._health[key] = Health(row["state"], row["reason"], time)
            else:
                why = problem or Problem("console.stale", f"cluster {key} has changed", "restart the console")
                self._health[key] = Health("unread", why.message, time)
                problems.append(why)
        self._readings["triage"] = time, problems
        self.outdated.clear()

    async def _read_repositories(self) -> None:
        answer = await self.processes.ask(_FLEET, SURVEY_PATIENCE)
        problems = [answer.problem] if answer.problem else []
        if answer.problem and answer.problem.code == "setting.missing":
            problems = [replace(answer.problem, hint="write it into the file, and start the console again")]
        fleet = {"repositories": [], "clusters": []} if answer.problem else answer.data["fleet"]
        tables: Any = self._inputs.settings.file.tables.get("repositories", {})
        names = {
            one["name"]: one["name"] if one["name"] in tables else DEFAULT for one in fleet["repositories"]
        }
        rows = defaultdict(list)
        for row in fleet["clusters"]:
            rows[full_name(row["cluster"])].append(row | {"repository": names.get(row["repository"], "")})
        self._stored = {key: (own[0]["cluster"], overview.protection(own)) for key, own in rows.items()}
        self._formats = {} if answer.problem else answer.data["fleet"]["formats"]
        self._schedules = {key: overview.recorded_tasks(own) for key, own in rows.items()}
        self._repositories = tuple(
            overview.repository(one, names[one["name"]]) for one in fleet["repositories"]
        )
        self._fleet_reasons = [] if answer.problem else verdict.reasons_in(answer.data, self.processes.common)
        self._readings["repositories"] = answer.time, problems
        self._compose()

    def _compose(self) -> None:
        complete = self._readings.keys() == {"file", "status", "triage", "repositories"}
        # the repositories alone judge only those clusters of which nothing else is known
        judged = {full_name(row["cluster"]) for row in self._listed.values()}
        if "status" not in self._readings:
            judged = {str(request.cluster) for request in self._named.values()}
        reasons = self._reasons + [reason for reason in self._fleet_reasons if reason.cluster not in judged]
        if judged and judged >= self._stored.keys():
            # no other machine's backups are watched here, and `get status` knows which of ours are missing
            reasons = [reason for reason in reasons if reason.code != "repository.empty"]
        self.overview = verdict.overview_of(
            min(time for time, _ in self._readings.values()) if complete else None,
            self._clusters(verdict.by_cluster(reasons)),
            reasons,
            repositories=self._repositories,
            problems=(problem for _, problems in self._readings.values() for problem in problems),
            uncovered=self._uncovered,
        )

    def _clusters(self, reasons: Mapping[str, Sequence[Reason]]) -> Iterator[Cluster]:
        plugins = self._inputs.execution.plugins

        def cluster(key: str, parts: tuple[str, str, str], health: Health, *, reachable: bool) -> Cluster:
            name = "/".join(parts)
            # a namesake on another host has the same backups, but not the same health
            is_well = health.state in {"healthy", "untriaged"}
            own = tuple(reason for reason in reasons.get(name, ()) if not (is_well and reason.of_health))
            row, protection = self._listed.get(key, {}), self._protection(key, name, own)
            options = self._named[key].options if key in self._named else {}
            kind = row.get("kind") or plugins.kind(parts[0], options, self._formats.get(name, ""))
            tasks = self._tasks(name, row.get("policy"), protection.repositories)
            return Cluster(key, *parts, reachable, health, protection, own, kind, tasks)

        for key, request in self._named.items():
            ref, health = (
                request.cluster,
                Health() if self._inputs.has_triage(request) else Health("untriaged"),
            )
            yield cluster(
                key, (ref.engine, ref.namespace, ref.name), self._health.get(key, health), reachable=True
            )
        found = {key: row for key, row in self._listed.items() if row["reachable"] and not row["table"]}
        for key in found.keys() - self._named.keys():
            parts = overview.parts(found[key]["cluster"])
            yield cluster(key, parts, self._health.get(key, Health()), reachable=True)
        named = {str(request.cluster) for request in self._named.values()}
        elsewhere = Health("elsewhere" if "status" in self._readings else "pending")
        for key in self._stored.keys() - named - found.keys() - self._named.keys():
            yield cluster(key, overview.parts(self._stored[key][0]), elsewhere, reachable=False)

    def _tasks(self, name: str, policy: hw.Json | None, repositories: Words) -> tuple[ScheduledTask, ...]:
        named = {repository.name for repository in self._repositories}
        tasks = [*self._jobs.get(name, ()), *overview.policy_tasks(policy)]
        for task in self._jobs.get("", ()):
            if (task.repository if task.repository in named else DEFAULT) in repositories:
                tasks += [task]
        is_scheduled = any(task.command == "backup" for task in tasks)
        return (*(() if is_scheduled else self._schedules.get(name, ())), *tasks)

    def _protection(self, key: str, name: str, reasons: Sequence[Reason]) -> Protection:
        policy = self._listed.get(key, {}).get("policy")
        promised = verdict.promised(policy, reasons)
        stored = self._stored[name][1] if name in self._stored else None
        protection = stored or promised or self._unprotected(key)
        if promised and policy and policy["name"] and not protection.repositories:
            # the operator's repositories need not be configured here
            protection = promised
        elif promised and protection.state in {"unscheduled", "late"}:
            # the schedule of a job counts, not what the last backup has recorded
            protection = replace(protection, state=promised.state, reason=promised.reason)
        times = (task.next for task in self._jobs.get(name, ()) if task.command in {"backup", "verify"})
        due = min(filter(None, times), default=None)
        due = due or (promised and promised.due) or protection.due
        native = promised.last_native_verified if promised else None
        return replace(protection, due=due, last_native_verified=native)

    def _unprotected(self, key: str) -> Protection:
        if "repositories" not in self._readings:
            return Protection()
        if not self._repositories or any(one.state == "unread" for one in self._repositories):
            return Protection("unknown", "no repository that could be read has a backup of it")
        # `get status --fleet` lists every table that should have backups
        state = "unscheduled" if key in self._named else "missing"
        return Protection(state, "no repository has a backup of it", days=("none",) * overview.DAYS)

    # -- one cluster ---------------------------------------------------------------------------------------

    def words(self, command: str, cluster: Cluster | None = None, repository: str = "") -> Words:
        """Without a repository, a cluster's backups are meant where they are."""
        # the command finds the repository of a table by itself, from the jobs
        if "repository" in (ACTS | READS).get(command, ()) and not (cluster and cluster.key in self._named):
            repository = repository or self._first_repository(cluster)
        words = super().words(command, cluster) + _repository(repository)
        # without it, `stats` starts a restic for each cluster
        return (*words, "--total") if command == "stats" else words

    def hint(self, text: str, cluster: Cluster) -> str:
        """A suggested command names the cluster, but not the Kubernetes or the host that its table gives."""
        lines = []
        for line in hw.pasteable(self._tables.get(cluster.key, self._inputs).settings, text):
            program, verb, *rest = *line.split(), "", ""
            more: Words = ()
            if program == "hasteward" and "--config" not in rest:
                more += self.processes.common
            if program == "hasteward" and "repository" in ACTS.get(verb, ()) and "--backups-path" not in rest:
                more += _repository(self._first_repository(cluster))
            lines.append(" ".join((line, *map(shlex.quote, more))))
        return "\n".join(lines)

    def layout(self, cluster: Cluster) -> hw.DumpLayout | None:
        """A table also tells its directories."""
        if named := self._named.get(cluster.key):
            with contextlib.suppress(hw.HastewardError):
                return self._inputs.execution.plugins.engine(cluster.engine).layout(named.options)
        return super().layout(cluster)

    def _is_on_a_host(self, cluster: Cluster) -> bool:
        return cluster.key in self._named and self._named[cluster.key].via is not None

    def _first_repository(self, cluster: Cluster | None) -> str:
        own = cluster.protection.repositories if cluster else ()
        return next(iter((*own, *(one.name for one in self._repositories))), "")

    def triage(self, cluster: Cluster) -> Answer | None:
        """Triage it, unless that was done within the last minute. If its health has changed, the overview
        is read again.
        """
        if not cluster.reachable or cluster.health.state == "untriaged":
            return Answer("", datetime.now(UTC))
        answer = self.peek(self.words("triage", cluster))
        if answer is None:
            return None
        if problem := answer.problem or self._other_cluster(cluster, answer):
            answer = replace(answer, data=None, problem=problem)
        if cluster.key not in self.outdated and _contradicts(answer, cluster.health):
            self.outdated.add(cluster.key)
            self._changed.set()
        return answer

    def backups(self, cluster: Cluster) -> Listing:
        """List them in the repositories that have any. Without a backup, it may have recovered snapshots."""
        names = cluster.protection.repositories
        if not names and self.recovers(cluster):
            names = tuple(repository.name for repository in self._repositories)
        answers = {name: self.peek(self.words("get backups", cluster, name)) for name in names[:_LISTED]}
        found = (
            backup
            for name, answer in answers.items()
            if answer and answer.data
            for backup in overview.listed(answer.data, name)
        )
        return Listing(sorted(found, key=lambda one: one.time, reverse=True), list(answers.values()))

    def kept(self, cluster: Cluster) -> Answer | None:
        """Ask its server."""
        if "get kept" not in self.reads:
            return super().kept(cluster)
        answer = self.peek(self.words("get kept", cluster))
        if answer and answer.data and (problem := self._other_cluster(cluster, answer)):
            return replace(answer, data=None, problem=problem)
        return answer

    def _other_cluster(self, cluster: Cluster, answer: Answer) -> Problem | None:
        """A command reads the file and the environment anew, and may take the name for another cluster."""
        ignored = (one for one in answer.warnings if one.code == "config.table_ignored")
        if cluster.key in self._named and (warning := next(ignored, None)):
            return warning
        if (meant := full_name(answer.data["cluster"])) != cluster.full_name:
            return Problem("console.stale", f"{cluster.key} is {meant} by now", "restart the console")
        return None

    # -- acts ----------------------------------------------------------------------------------------------

    async def draft(self, order: Order, asked_by: str) -> Draft:
        """The plan is that of ``--dry-run``."""
        del asked_by
        answer = await self.processes.start((*self.command(order), "--dry-run"))
        if problem := answer.problem or self._other_cluster(order.cluster, answer):
            raise refused(problem.code, problem.message, self.hint(problem.hint, order.cluster))
        data, settings = answer.data, self._declarations.settings(order.command)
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
        """Start the command in a process that is not tied to ours."""
        argv, cluster = [*draft.ticket, *self.processes.common], order.cluster
        about = (cluster.engine, cluster.namespace, cluster.name)
        return await asyncio.to_thread(self._runs.start, argv, asked_by=asked_by, about=about)

    async def runs(self, last: int) -> list[hw.RunRecord]:
        """Those of ``get runs``."""
        return list(await asyncio.to_thread(self._runs.list, last))

    def runs_command(self, run: str = "") -> str:
        """``get runs``."""
        return self.processes.line(("get", "runs", *filter(None, [run])))

    async def run(self, run: str) -> hw.RunRecord:
        """One of ``get runs``."""
        try:
            return await asyncio.to_thread(self._runs.get, run)
        except hw.InvalidInput:
            raise unknown("run", run) from None

    async def cancel(self, run: hw.RunRecord, asked_by: str) -> hw.RunRecord:
        """Whoever has started it."""
        return await asyncio.to_thread(self._runs.cancel, run.id, asked_by=asked_by)

    def cancel_hint(self, run: hw.RunRecord) -> str:
        """Its process serves other runs too, or is of an earlier version."""
        del run
        return "This run only stops with its process, as those of serve --local do."

    async def lines(self, run: str, offset: int) -> tuple[list[hw.Json], int]:
        """Read its record."""
        lines, offset = await asyncio.to_thread(self._runs.read, run, offset)
        return list(lines), offset
