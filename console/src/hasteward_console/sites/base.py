"""What pages and API need from the place where the console runs: a machine, or the operator's Kubernetes."""

from __future__ import annotations

import asyncio
import contextlib
import math
import secrets
from abc import ABC, abstractmethod
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import UTC, datetime

import hasteward as hw
from hasteward_console.model.orders import FLAGGED, Order
from hasteward_console.model.overview import Backup, Cluster, Overview
from hasteward_console.model.problem import Problem, refused, unknown
from hasteward_console.model.time_line import Recoverable, only_backups
from hasteward_console.sites.processes import Answer, Processes, Words, flag

#: seconds for reading all clusters
SURVEY_TIMEOUT = 1800.0
#: how many recent runs a page may list, and how many of them are watched for their end
RUNS_SEARCHED = 300
_RUNS_WATCHED = 50
#: The overview is out of date after this many of its intervals, and these seconds for reading it.
_MISSED_REFRESHES, _READING_SECONDS = 3, 30.0
#: Their runs change nothing. The pages start `diff` themselves, and would refresh for ever.
_READING_COMMANDS = frozenset({"diff", "export"})


@dataclass(frozen=True, slots=True)
class Draft:
    """A plan as a site has made it: its JSON, and the command that does the same. `ticket` is what that site
    needs to carry out exactly this plan.
    """

    plan: hw.Json
    command_line: str
    ticket: Words
    warnings: tuple[Problem, ...] = ()


@dataclass(frozen=True, slots=True)
class Listing:
    """A cluster's backups, newest first, and each repository's answer (None while it is awaited)."""

    backups: list[Backup]
    answers: list[Answer | None] = field(default_factory=list)


def status_words(inputs: hw.Inputs) -> Words:
    """Return the arguments of ``get status`` for the console's namespace, or for all namespaces."""
    namespace = inputs.settings.text("namespace")
    scope = flag("namespace", namespace) if namespace else ("--all-namespaces",)
    return ("get", "status", *scope)


def require_reachable(cluster: Cluster) -> None:
    """Raise Denied if only the cluster's backups are known here.

    A command would look for the name in Kubernetes, and might find another cluster.
    """
    if not cluster.reachable:
        message = f"{cluster.key} has backups here, but no connection is configured"
        raise refused("console.unreachable", message, "add a [clusters.NAME] config section")


def _ended(runs: Iterable[hw.RunRecord]) -> set[tuple[str, datetime]]:
    """Return the id and start of each run that has ended, and may have changed something."""
    changing = (run for run in runs if run.command not in _READING_COMMANDS)
    return {(run.id, run.begun) for run in changing if run.state != "running"}


class Site(ABC):
    """Keeps the overview current. Methods that return an `Answer` never wait: None means "ask again"."""

    #: the commands that this site can start as runs, and its read-only commands
    acts: tuple[str, ...]
    reads: tuple[str, ...]
    #: the seconds between two looks for runs that have ended
    run_poll_seconds = 2.0

    def __init__(self, inputs: hw.Inputs, processes: Processes, *surveys: Words) -> None:
        self._inputs = inputs
        self.processes = processes
        #: the commands that the overview is made from
        self.surveys = surveys
        self.overview = Overview()
        #: the clusters whose page has seen another health than the overview has
        self.outdated: set[str] = set()
        #: whether a run has ended since the overview was read
        self.behind = False
        #: why the last ``get status`` has failed, if it has
        self._status_problem: Problem | None = None
        #: rises whenever an open page may have become outdated
        self._changes = 0
        #: a console that is started again counts from 0 too, while its pages are still open
        self._instance = secrets.token_hex(4)
        self._refresh_seconds = math.inf
        #: the full names of the clusters whose point-in-time recovery is not set up
        self._without_archive: set[str] = set()
        self._changed = asyncio.Event()
        #: the id and start of each run that is known to have ended
        self._ended_runs: set[tuple[str, datetime]] = set()

    @property
    def out_of_touch(self) -> str:
        """Why the overview's figures cannot be taken for the present; "" if they can."""
        if self._status_problem:
            return f"its last reading has failed: {self._status_problem.message}"
        time = self.overview.time
        longest = _MISSED_REFRESHES * self._refresh_seconds + _READING_SECONDS
        if time and (datetime.now(UTC) - time).total_seconds() > longest:
            return "a repository or a server is slow to answer"
        return ""

    @property
    def edition(self) -> str:
        """A text that changes whenever an open page may have become outdated."""
        edition = f"{self._instance}-{self._changes}"
        return f"{edition}-stale" if self.out_of_touch else edition

    async def watch(self, every: float) -> None:
        """Refresh the whole overview each `every` seconds, and in between whenever something has changed."""
        self._refresh_seconds = every
        # The first survey includes what these runs have done.
        self._ended_runs |= _ended(await self._listed_runs(RUNS_SEARCHED))
        async with asyncio.TaskGroup() as group:
            group.create_task(self._watch_runs())
            group.create_task(self._keep_surveying(every))

    async def _watch_runs(self) -> None:
        """Notice the end of each run, no matter whether the timer, a person or the console has started it."""
        while True:
            await asyncio.sleep(self.run_poll_seconds)
            self.notice(await self._listed_runs(_RUNS_WATCHED))

    async def _listed_runs(self, last: int) -> list[hw.RunRecord]:
        """Return the `last` runs; none if they cannot be listed, which the pages report."""
        with contextlib.suppress(hw.HastewardError):
            return await self.runs(last)
        return []

    async def _keep_surveying(self, every: float) -> None:
        clock = asyncio.get_running_loop().time
        while True:
            await self.survey(whole=True)
            self._changes += 1
            with contextlib.suppress(TimeoutError):
                due = clock() + every
                while True:
                    await asyncio.wait_for(self._changed.wait(), due - clock())
                    self._changed.clear()
                    await self.survey(whole=bool(self.outdated))
                    self.behind = self._changed.is_set()
                    self._changes += 1

    def notice(self, runs: Iterable[hw.RunRecord]) -> None:
        """Refresh if one of these runs has newly ended.

        A page calls this before it shows runs beside the overview, so that it knows if that is `behind` them.
        """
        newly_ended = _ended(runs) - self._ended_runs
        if newly_ended:
            self._ended_runs |= newly_ended
            self.changed()

    def changed(self) -> None:
        """Drop the cached answers and trigger a refresh of the overview, because a run has ended."""
        self.processes.forget()
        self.behind = True
        self._changes += 1
        self._changed.set()

    def cluster(self, key: str) -> Cluster:
        """Return the overview's cluster with this key, or raise Denied."""
        for cluster in self.overview.clusters:
            if cluster.key == key:
                return cluster
        raise unknown("cluster", key)

    def layout(self, cluster: Cluster) -> hw.DumpLayout | None:
        """Return the format and features of the cluster's backups, or None if they are not known.

        The layout depends on the cluster's engine options, but only its `kind` (such as PostgreSQL) is known
        here. So each choice of each option is tried until one results in that kind.
        """
        plugins = self._inputs.execution.plugins
        with contextlib.suppress(hw.HastewardError):
            engine = plugins.engine(cluster.engine)
            for spec in engine.options:
                for choice in spec.choices:
                    options = {spec.name: choice}
                    if plugins.kind(cluster.engine, options) == cluster.kind:
                        return engine.layout(options)
            return engine.layout({})
        return None

    def recovers(self, cluster: Cluster) -> list[str]:
        """Return the kinds of point-in-time recovery that the cluster supports, if any.

        "time" recovers to a moment, and "before" to just before a transaction.
        """
        layout = self.layout(cluster)
        if not (cluster.reachable and layout and (layout.recovers_in_pods or self._is_on_a_host(cluster))):
            return []
        engine = self._inputs.execution.plugins.engine(cluster.engine)
        supported = {"time": engine.supports(hw.Capability.RECOVER), "before": engine.supports("changes")}
        return [target for target in layout.recovers if supported.get(target)]

    def offered_recoveries(self, cluster: Cluster) -> list[str]:
        """Return the kinds of point-in-time recovery that pages link to; none if it is not set up."""
        return [] if cluster.full_name in self._without_archive else self.recovers(cluster)

    def compares_rows(self, cluster: Cluster) -> bool:
        """Whether ``diff --rows`` can compare the cluster's live data."""
        layout = self.layout(cluster)
        if not cluster.reachable or layout is None or hw.Feature.TABLE not in layout.features:
            return False
        return self._inputs.execution.plugins.engine(cluster.engine).supports("compare_rows")

    def _is_on_a_host(self, cluster: Cluster) -> bool:
        """Whether the cluster runs outside Kubernetes. By default, no cluster does."""
        del cluster
        return False

    def require_repository(self, name: str) -> None:
        """Refuse a name that is not that of a configured repository."""
        if name and all(repository.name != name for repository in self.overview.repositories):
            raise unknown("repository", name)

    def words(self, command: str, cluster: Cluster | None = None, repository: str = "") -> Words:
        """Return the arguments that run `command` on a cluster, a repository or both."""
        words: Words = FLAGGED.get(command) or tuple(command.split())
        if cluster is not None and cluster.key != cluster.full_name:
            # the key is its name in the configuration file, which supplies engine and namespace
            words += flag("cluster", cluster.key)
        elif cluster is not None:
            words += flag("engine", cluster.engine) + flag("namespace", cluster.namespace)
            words += flag("cluster", cluster.name)
        return words + (flag("backups_path", repository) if repository else ())

    def command(self, order: Order) -> Words:
        """Return the arguments that carry out an order. Its `run` or `name` is positional."""
        words = self.words(order.command, order.cluster, order.repository)
        for name, value in order.values.items():
            if name in {"run", "name"}:
                words += (value,)
            elif value is True:
                words += ("--" + name.replace("_", "-"),)
            elif isinstance(value, list):
                words += flag(name, *value)
            elif value is not False:
                words += flag(name, value)
        return words

    def hint(self, text: str, cluster: Cluster) -> str:
        """Return a hint about a cluster, with each command on a line of its own, ready to be pasted."""
        del cluster
        return hw.Hint.of_lines(hw.pasteable(self._inputs.settings, text))

    def peek(self, words: Words) -> Answer | None:
        """Return a recent answer of a read-only command, or start the command and return None."""
        task = self.processes.recent(words)
        return task.result() if task.done() else None

    async def read(self, command: str, cluster: Cluster | None, repository: str) -> Answer:
        """Return a recent answer of a read-only command, or run the command and wait for it."""
        if command in {"triage", "get kept"} and cluster:
            require_reachable(cluster)
        # other requests may wait for the same answer
        return await asyncio.shield(self.processes.recent(self.words(command, cluster, repository)))

    @abstractmethod
    async def survey(self, *, whole: bool) -> None:
        """Read `overview` again.

        `whole` is False for the quick refresh after a run, which may skip slow parts such as the triage.
        """

    @abstractmethod
    def triage(self, cluster: Cluster) -> Answer | None:
        """Return the report of triage. It has neither data nor a problem if there is no report."""

    @abstractmethod
    def backups(self, cluster: Cluster) -> Listing:
        """Return the backups of a cluster."""

    def recoverable(self, cluster: Cluster) -> Recoverable | None:
        """Return what can be recovered; None while that is read. By default, only backups are known."""
        return self._only_backups(
            cluster, "this console reads no repository, and lists only the last backups"
        )

    def _only_backups(self, cluster: Cluster, why: str) -> Recoverable | None:
        listing = self.backups(cluster)
        if None in listing.answers or cluster.protection.state == "pending":
            return None
        return only_backups(listing.backups, why, datetime.now(UTC).replace(microsecond=0))

    def kept(self, cluster: Cluster) -> Answer | None:
        """Return the answer of ``get kept``: the former data that restores have kept.

        This default runs nothing. Its answer has only the command line, for the user to run.
        """
        return Answer(self.processes.line(self.words("get kept", cluster)), datetime.now(UTC))

    @abstractmethod
    async def draft(self, order: Order, asked_by: str) -> Draft:
        """Plan an act, and change no data. Raises Denied if it is refused."""

    async def discard(self, draft: Draft) -> None:
        """Remove what was created for a plan that has expired. By default, there is nothing to remove."""
        del draft

    @abstractmethod
    async def start(self, order: Order, draft: Draft, asked_by: str) -> hw.RunRecord:
        """Start the run of a plan. It does not end with the console."""

    @abstractmethod
    async def runs(self, last: int) -> list[hw.RunRecord]:
        """Return the last runs, newest first."""

    @abstractmethod
    def runs_command(self, run: str = "") -> str:
        """Return the command that shows a run, or lists them."""

    @abstractmethod
    async def run(self, run: str) -> hw.RunRecord:
        """Return the record of the run with this id, or raise Denied if there is none."""

    async def cancel(self, run: hw.RunRecord, asked_by: str) -> hw.RunRecord:
        """Ask a run that has not ended to stop. By default, that is refused."""
        del asked_by
        raise refused("run.not_cancellable", "the console cannot cancel this run", self.cancel_hint(run))

    @abstractmethod
    def cancel_hint(self, run: hw.RunRecord) -> str:
        """Explain how a person stops a run that is not `cancellable`."""

    @abstractmethod
    async def lines(self, run: str, offset: int) -> tuple[list[hw.Json], int]:
        """Return the lines of ``--output jsonl`` from this offset on, and the offset of the next one."""
