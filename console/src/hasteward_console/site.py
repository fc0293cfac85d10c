"""What pages and API need from the place where the console runs: a machine, or the operator's Kubernetes."""

from __future__ import annotations

import asyncio
import contextlib
from abc import ABC, abstractmethod
from dataclasses import dataclass, field
from datetime import UTC, datetime

import hasteward as hw
from hasteward_console.orders import FLAGGED, Order
from hasteward_console.overview import Backup, Cluster, Overview
from hasteward_console.problem import Problem, refused, unknown
from hasteward_console.processes import Answer, Processes, Words, flag

#: seconds for reading all clusters
SURVEY_PATIENCE = 1800.0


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
    """The backups of a cluster, newest first, and the answers that they are from; None is still awaited."""

    backups: list[Backup]
    answers: list[Answer | None] = field(default_factory=list)


def status_words(inputs: hw.Inputs) -> Words:
    """The command for the clusters in Kubernetes that the console is to show."""
    namespace = inputs.settings.text("namespace")
    return ("get", "status", *(flag("namespace", namespace) if namespace else ("--all-namespaces",)))


def require_reachable(cluster: Cluster) -> None:
    """A command would look for the name in Kubernetes, and might find another cluster."""
    if not cluster.reachable:
        message = f"only the backups of {cluster.key} are known here, not the way to it"
        raise refused("console.unreachable", message, "add a [clusters.NAME] for it")


class Site(ABC):
    """Keeps the overview current. Methods that return an `Answer` never wait: None means "ask again"."""

    #: the commands that it can carry out, and those that it can ask
    acts: tuple[str, ...]
    reads: tuple[str, ...]

    def __init__(self, inputs: hw.Inputs, processes: Processes, *surveys: Words) -> None:
        self._inputs, self.processes = inputs, processes
        #: the commands that the overview is made from
        self.surveys = surveys
        self.overview = Overview()
        #: the clusters whose page has seen another health than the overview has
        self.outdated: set[str] = set()
        #: whether a run has ended since the overview was read
        self.behind = False
        self._changed = asyncio.Event()

    async def watch(self, every: float) -> None:
        """Read everything again and again, and the backups also after a run."""
        clock = asyncio.get_running_loop().time
        while True:
            await self.survey(whole=True)
            with contextlib.suppress(TimeoutError):
                due = clock() + every
                while True:
                    await asyncio.wait_for(self._changed.wait(), due - clock())
                    self._changed.clear()
                    await self.survey(whole=bool(self.outdated))
                    self.behind = self._changed.is_set()

    def changed(self) -> None:
        """A run has ended."""
        self.processes.forget()
        self.behind = True
        self._changed.set()

    def cluster(self, key: str) -> Cluster:
        """The cluster that a request names."""
        if found := next((one for one in self.overview.clusters if one.key == key), None):
            return found
        raise unknown("cluster", key)

    def layout(self, cluster: Cluster) -> hw.DumpLayout | None:
        """Format and features of its backups, if they follow from its engine and its kind."""
        plugins = self._inputs.execution.plugins
        with contextlib.suppress(hw.HastewardError):
            engine = plugins.engine(cluster.engine)
            choices = ({spec.name: choice} for spec in engine.options for choice in spec.choices)
            fitting = (choice for choice in choices if plugins.kind(cluster.engine, choice) == cluster.kind)
            return engine.layout(next(fitting, {}))
        return None

    def recovers(self, cluster: Cluster) -> list[str]:
        """How a point in time can be named for it: by "time", by "before", or not at all."""
        layout = self.layout(cluster)
        if not (cluster.reachable and layout and (layout.recovers_in_pods or self._is_on_a_host(cluster))):
            return []
        engine = self._inputs.execution.plugins.engine(cluster.engine)
        supported = {"time": engine.supports(hw.Capability.RECOVER), "before": engine.supports("changes")}
        return [target for target in layout.recovers if supported.get(target)]

    def compares_rows(self, cluster: Cluster) -> bool:
        """Whether ``diff --rows`` can compare the cluster's live data."""
        layout = self.layout(cluster)
        if not cluster.reachable or layout is None or hw.Feature.TABLE not in layout.features:
            return False
        return self._inputs.execution.plugins.engine(cluster.engine).supports("compare_rows")

    def _is_on_a_host(self, cluster: Cluster) -> bool:
        del cluster
        return False

    def require_repository(self, name: str) -> None:
        """Refuse a name that is not that of a configured repository."""
        if name and all(one.name != name for one in self.overview.repositories):
            raise unknown("repository", name)

    def words(self, command: str, cluster: Cluster | None = None, repository: str = "") -> Words:
        """A command for a cluster, a repository or both."""
        words: Words = FLAGGED.get(command) or tuple(command.split())
        if cluster is not None and cluster.key != cluster.full_name:
            words += flag("cluster", cluster.key)
        elif cluster is not None:
            words += flag("engine", cluster.engine) + flag("namespace", cluster.namespace)
            words += flag("cluster", cluster.name)
        return words + (flag("backups_path", repository) if repository else ())

    def command(self, order: Order) -> Words:
        """The command for an act."""
        words = self.words(order.command, order.cluster, order.repository)
        for name, value in order.values.items():
            if name in {"run", "name"}:
                words += (value,)
            elif value is True:
                words += ("--" + name.replace("_", "-"),)
            elif value is not False:
                words += flag(name, *(value if isinstance(value, list) else [value]))
        return words

    def hint(self, text: str, cluster: Cluster) -> str:
        """A hint about a cluster, with each command on a line of its own, ready to be pasted."""
        del cluster
        return "\n".join(hw.pasteable(self._inputs.settings, text))

    def peek(self, words: Words) -> Answer | None:
        """The answer of a command that only reads. It is started if there is no recent one."""
        task = self.processes.recent(words)
        return task.result() if task.done() else None

    async def read(self, command: str, cluster: Cluster | None, repository: str) -> Answer:
        """The same, but wait for it."""
        if command in {"triage", "get kept"} and cluster:
            require_reachable(cluster)
        # other requests may wait for the same answer
        return await asyncio.shield(self.processes.recent(self.words(command, cluster, repository)))

    @abstractmethod
    async def survey(self, *, whole: bool) -> None:
        """Renew `overview`. Unless it is `whole`, what a run does not change may be left as it is."""

    @abstractmethod
    def triage(self, cluster: Cluster) -> Answer | None:
        """The report of triage. It has neither data nor a problem if there is no report."""

    @abstractmethod
    def backups(self, cluster: Cluster) -> Listing:
        """The backups of a cluster."""

    def kept(self, cluster: Cluster) -> Answer | None:
        """What restores have kept in a cluster that is reachable. By default, only the command is known."""
        return Answer(self.processes.line(self.words("get kept", cluster)), datetime.now(UTC))

    @abstractmethod
    async def draft(self, order: Order, asked_by: str) -> Draft:
        """Plan an act, and change no data. Raises Denied if it is refused."""

    async def discard(self, draft: Draft) -> None:
        """A plan has expired. Remove what was created for it."""
        del draft

    @abstractmethod
    async def start(self, order: Order, draft: Draft, asked_by: str) -> hw.RunRecord:
        """Start the run of a plan. It does not end with the console."""

    @abstractmethod
    async def runs(self, last: int) -> list[hw.RunRecord]:
        """The last runs, newest first."""

    @abstractmethod
    def runs_command(self, run: str = "") -> str:
        """The command that shows a run, or lists them."""

    @abstractmethod
    async def run(self, run: str) -> hw.RunRecord:
        """One run. Raises Denied if there is none."""

    async def cancel(self, run: hw.RunRecord, asked_by: str) -> hw.RunRecord:
        """Ask a run that has not ended to stop. By default, that is refused."""
        del asked_by
        raise refused("run.not_cancellable", "the console cannot cancel this run", self.cancel_hint(run))

    @abstractmethod
    def cancel_hint(self, run: hw.RunRecord) -> str:
        """How a person stops a run that is not `cancellable`."""

    @abstractmethod
    async def lines(self, run: str, offset: int) -> tuple[list[hw.Json], int]:
        """The lines of ``--output jsonl`` from this offset on, and the offset of the next one."""
