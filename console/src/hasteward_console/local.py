"""The console on a machine that reaches databases and repositories: it runs the commands itself."""

from __future__ import annotations

import asyncio
import shlex
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import hasteward as hw
from hasteward_console import overview
from hasteward_console.orders import ACTS, READS, Declarations, Order
from hasteward_console.overview import Cluster, Health, Overview, Protection, Repository, full_name
from hasteward_console.problem import Problem, refused, unknown
from hasteward_console.processes import PATIENCE, Answer, Processes, Words, flag
from hasteward_console.site import SURVEY_PATIENCE, Draft, Listing, Site, status_words

#: the name of the repository that has no table; requests never name a location
DEFAULT = "(default)"
#: the repositories of one cluster whose backups its page lists
_LISTED = 4
_TRIAGES = 2
_FLEET = ("get", "status", "--fleet")


def _repository(name: str) -> Words:
    return () if name in {"", DEFAULT} else flag("backups_path", name)


def _kubernetes(inputs: hw.Inputs) -> tuple[str, str]:
    return inputs.settings.text("kubeconfig"), inputs.settings.text("context")


class Local(Site):
    """Clusters are those of the configuration file, of Kubernetes, and of the backups in the repositories."""

    acts, reads = tuple(ACTS), tuple(READS)

    def __init__(self, inputs: hw.Inputs, processes: Processes, declarations: Declarations) -> None:
        super().__init__(inputs, processes, status_words(inputs), _FLEET)
        self._declarations, self._runs = declarations, hw.Runs()
        #: the clusters with a name of their own
        self._tables: dict[str, hw.Inputs] = {}
        self._named: dict[str, hw.ClusterRequest] = {}
        #: the clusters that Kubernetes lists, and those that have backups, by their full names
        self._found: dict[str, hw.Json] = {}
        self._stored: dict[str, tuple[hw.Json, Protection]] = {}
        self._policies: dict[str, Protection] = {}
        self._repositories: tuple[Repository, ...] = ()
        self._due: dict[str, datetime] = {}
        #: by key, from the last triage of each
        self._health: dict[str, Health] = {}
        #: when each source was read, and what was wrong with it
        self._readings: dict[str, tuple[datetime, list[Problem]]] = {}

    # -- the overview --------------------------------------------------------------------------------------

    async def survey(self, *, whole: bool) -> None:
        """Each source is shown as soon as it has answered."""
        self._tables, self._due, problems = await asyncio.to_thread(self._read_file)
        self._named = {name: one.cluster() for name, one in self._tables.items()}
        self._readings["file"] = datetime.now(UTC), problems
        self._compose()
        more = (self._read_kubernetes(), self._triage_named()) if whole else ()
        await asyncio.gather(self._read_repositories(), *more)

    def _read_file(self) -> tuple[dict[str, hw.Inputs], dict[str, datetime], list[Problem]]:
        """The named clusters, the next run of each, and what is wrong. This may ask for containers."""
        tables, errors = {}, []
        due: dict[str, datetime] = {}
        try:
            for name, one in hw.named_clusters(self._inputs).items():
                if isinstance(one, hw.HastewardError):
                    errors.append(Problem(one.code, f"cluster {name}: {one.message}", one.hint))
                else:
                    tables[name] = one
            for job in hw.scheduled_jobs(self._inputs):
                # one that has never run here may be another machine's, and its backups tell their schedule
                if job.last and job.next and job.command in {"backup", "verify"}:
                    due[job.cluster] = min(job.next, due.get(job.cluster, job.next))
        except hw.HastewardError as error:
            errors.append(Problem(error.code, error.message, error.hint))
        return tables, due, errors

    async def _read_kubernetes(self) -> None:
        answer = await self.processes.ask(self.surveys[0], SURVEY_PATIENCE)
        problems = [answer.problem] if answer.problem else overview.unlisted(answer.data)
        if answer.problem is None:
            self._found = {full_name(one["cluster"]): one for one in answer.data["clusters"]}
            self._policies = overview.by_policy(answer.data)
        elif answer.problem.code == "kubeconfig.missing":
            problems = []
        for key, one in self._found.items():
            told = {"state": "unread", "reason": answer.problem.message} if answer.problem else one
            self._health[key] = Health(told["state"], told["reason"], answer.time)
        self._readings["kubernetes"] = answer.time, problems
        self._compose()

    async def _triage_named(self) -> None:
        begun, slots = datetime.now(UTC), asyncio.Semaphore(_TRIAGES)

        async def triage(cluster: Cluster) -> None:
            async with slots:
                self._triaged(cluster, await self.processes.ask(self.words("triage", cluster), PATIENCE))

        named = (one for one in self.overview.clusters if one.key in self._named)
        await asyncio.gather(*(triage(one) for one in named if self._has_triage(one.key)))
        self._readings["triage"] = begun, []
        self._compose()

    def _has_triage(self, key: str) -> bool:
        return self._inputs.has_triage(self._named[key])

    def _triaged(self, cluster: Cluster, answer: Answer) -> Answer:
        """Let the overview say what this answer says, unless it knows of a later triage."""
        if problem := answer.problem or self._other_cluster(cluster, answer):
            answer, health = replace(answer, data=None, problem=problem), Health("unread", problem.message)
        else:
            health = overview.health(answer.data)
        known = self._health.get(cluster.key, Health()).time
        if known is None or known < answer.time:
            self._health[cluster.key] = replace(health, time=answer.time)
            self._compose()
        return answer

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
        self._repositories = tuple(
            overview.repository(one, names[one["name"]]) for one in fleet["repositories"]
        )
        self._readings["repositories"] = answer.time, problems + overview.troubles(self._repositories)
        self._compose()

    def _compose(self) -> None:
        complete = self._readings.keys() == {"file", "kubernetes", "triage", "repositories"}
        self.overview = Overview(
            time=min(time for time, _ in self._readings.values()) if complete else None,
            clusters=overview.worst_first(self._clusters()),
            repositories=self._repositories,
            problems=tuple(dict.fromkeys(one for _, found in self._readings.values() for one in found)),
        )

    def _clusters(self) -> Iterator[Cluster]:
        named, same = set(), set()
        for key, request in self._named.items():
            ref, health = request.cluster, Health() if self._has_triage(key) else Health("untriaged")
            yield (
                cluster := self._cluster(key, (ref.engine, ref.namespace, ref.name), health, reachable=True)
            )
            named.add(cluster.full_name)
            # otherwise it may be a namesake in another Kubernetes, or on a host
            if request.via is None and _kubernetes(self._tables[key]) == _kubernetes(self._inputs):
                same.add(cluster.full_name)
        for key in self._found.keys() - same - self._named.keys():
            yield self._cluster(key, overview.parts(self._found[key]["cluster"]), Health(), reachable=True)
        elsewhere = Health("elsewhere" if "kubernetes" in self._readings else "pending")
        for key in self._stored.keys() - named - self._found.keys() - self._named.keys():
            self._health.pop(key, None)
            yield self._cluster(key, overview.parts(self._stored[key][0]), elsewhere, reachable=False)

    def _cluster(self, key: str, parts: tuple[str, str, str], health: Health, *, reachable: bool) -> Cluster:
        name = "/".join(parts)
        # the operator's repositories need not be configured here
        policy = self._policies.get(name)
        stored = self._stored[name][1] if name in self._stored else None
        protection = stored if stored and stored.repositories else policy or stored or self._unprotected(key)
        due = self._due.get(key) or (policy and policy.due) or protection.due
        return Cluster(key, *parts, reachable, self._health.get(key, health), replace(protection, due=due))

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
        if "repository" in (ACTS | READS)[command] and not (cluster and cluster.key in self._named):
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

    def _first_repository(self, cluster: Cluster | None) -> str:
        own = cluster.protection.repositories if cluster else ()
        return next(iter((*own, *(one.name for one in self._repositories))), "")

    def triage(self, cluster: Cluster) -> Answer | None:
        """Triage it, unless that was done within the last minute."""
        if not cluster.reachable or cluster.health.state == "untriaged":
            return Answer("", datetime.now(UTC))
        answer = self.peek(self.words("triage", cluster))
        return answer and self._triaged(cluster, answer)

    def backups(self, cluster: Cluster) -> Listing:
        """List them in the repositories that have any."""
        answers = {
            name: self.peek(self.words("get backups", cluster, name))
            for name in cluster.protection.repositories[:_LISTED]
        }
        found = (
            backup
            for name, answer in answers.items()
            if answer and answer.data
            for backup in overview.listed(answer.data, name)
        )
        return Listing(sorted(found, key=lambda one: one.time, reverse=True), list(answers.values()))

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
        if "snapshot" in settings:
            # `latest` may be another one by the time of the confirmation
            order = replace(order, values={**order.values, "snapshot": data["snapshot"][:16]})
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

    async def lines(self, run: str, offset: int) -> tuple[list[hw.Json], int]:
        """Read its record."""
        lines, offset = await asyncio.to_thread(self._runs.read, run, offset)
        return list(lines), offset
