"""Triage all clusters, and summarize each."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.clusters import Search, each
from hasteward.app.document import Result
from hasteward.app.report import known
from hasteward.app.results import ClusterData
from hasteward.app.rights import connect
from hasteward.builtin.fleet.results import FleetData
from hasteward.builtin.status.promises import BrokenData, ClusterPolicyData, read_promises
from hasteward.builtin.triage.request import data_of
from hasteward.builtin.triage.verdict import TriageState, verdict
from hasteward.domain.capability import Capability
from hasteward.domain.container import LABEL_PREFIX
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput
from hasteward.domain.events import Event, Warned
from hasteward.domain.reading import Forbidden, Unread
from hasteward.domain.report import Health
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.plugins import INSTALL_AN_ENGINE, Engine
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import PODS
from hasteward.ports.request import Access

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.fleet.request import Fleet
    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.option import Value


@dataclass(frozen=True, slots=True)
class ClusterStatusData(Result):
    """A cluster. `state` is healthy, unhealthy or split-brain; unknown if triage could not tell, unread if it
    has failed, untriaged if the engine does not support it. `reason` is empty for a healthy cluster.

    `members` and `healthy` are numbers, null without a triage. `policy` is null if the cluster has none.

    With ``--published``, `triaged` is the time of the operator's last triage, and `annotations` are those of
    ours on the cluster's object, without their prefix.
    """

    cluster: ClusterData
    state: str
    reason: str
    members: int | None = None
    healthy: int | None = None
    primaries: tuple[str, ...] = ()
    policy: ClusterPolicyData | None = None
    triaged: datetime | None = None
    annotations: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class UnlistedData(Result):
    """An engine whose clusters are not listed, and why. `asked` is false if it does not support discovery."""

    engine: str
    asked: bool
    reason: str
    next: str


@dataclass(frozen=True, slots=True)
class StatusData(Result):
    """All clusters, by namespace and name. `time` is the time of the triage.

    `broken` are the promises of policies that are not kept. `unjudged` says why prunes and checks could not
    be judged; it is empty if they could.

    With ``--fleet`` nothing is triaged, and `fleet` is the answer; otherwise it is null.
    """

    clusters: tuple[ClusterStatusData, ...]
    unlisted: tuple[UnlistedData, ...]
    time: datetime
    broken: tuple[BrokenData, ...] = ()
    unjudged: str = ""
    fleet: FleetData | None = None

    @property
    def status(self) -> ExitCode:
        """UNHEALTHY takes precedence over clusters that could not be triaged."""
        if self.fleet is not None:
            return self.fleet.status
        states = {one.state for one in self.clusters}
        if self.broken or states & {TriageState.UNHEALTHY, TriageState.SPLIT_BRAIN, TriageState.UNKNOWN}:
            return ExitCode.UNHEALTHY
        if TriageState.UNREAD in states or any(one.asked for one in self.unlisted):
            return ExitCode.PARTIAL if self.clusters else ExitCode.DEPENDENCY
        return ExitCode.OK


@dataclass(frozen=True, slots=True)
class FleetRequest:
    """Judge the clusters of some repositories by their backups."""

    command: ClassVar[str] = "get status"
    fleet: Fleet

    def perform(self, run: Execution) -> StatusData:
        """Read the repositories. Neither Kubernetes nor a database is asked."""
        found = self.fleet.read(run)
        return StatusData((), (), run.clock.now(), fleet=found)


@dataclass(frozen=True, slots=True)
class StatusRequest:
    """Triage all clusters, up to `at_once` at a time. An empty `engine` or `namespace` matches all.
    With `published`, take the operator's last triage instead.
    """

    command: ClassVar[str] = "get status"
    access: Access = field(default_factory=Access)
    engine: str = ""
    namespace: str = ""
    options: Mapping[str, Mapping[str, Value]] = field(default_factory=dict)
    at_once: int = 4
    published: bool = False

    def perform(self, run: Execution) -> StatusData:
        """Triage them. If one cannot be read, the others are still triaged."""
        engines, unable = self._engines(run)
        connect(run.kubernetes(self.access), self.namespace)
        search = Search(self.access, self.namespace, self.options)
        found, unread = search.all(run, engines)
        promises = read_promises(run, self.access, tuple(cluster for _, cluster in found))
        now = run.clock.now()

        def look(row: tuple[Engine, FoundCluster, ClusterPolicyData | None]) -> ClusterStatusData:
            engine, cluster, policy = row
            status = _published(cluster) if self.published else _look(run, search, engine, cluster)
            return replace(status, policy=policy)

        rows = [(engine, cluster, promises.policy_of(cluster)) for engine, cluster in found]
        clusters = tuple(each(rows, look, self.at_once))
        unlisted = (*(self._unlisted(engine, why) for engine, why in unread), *unable)
        return StatusData(clusters, unlisted, now, promises.broken, promises.unjudged)

    def _engines(self, run: Execution) -> tuple[list[Engine], list[UnlistedData]]:
        """The engines that can list their clusters, and those that cannot."""
        plugins = run.plugins
        if self.engine:
            name = self.engine if self.engine in plugins.engines else self.engine.lower()
            engine = plugins.engine(name)
            engine.require(Capability.DISCOVER)
            return [engine], []
        if not plugins.engines:
            raise InvalidInput("no engine is installed", hint=INSTALL_AN_ENGINE, code="engine.unknown")
        able, unable = [], []
        for name, engine in sorted(plugins.engines.items()):
            try:
                engine.require(Capability.DISCOVER)
                able.append(engine)
            except InvalidInput as error:
                unable.append(UnlistedData(name, asked=False, reason=error.message, next=""))
        off = (entry.name for entry in plugins.off if entry.group == ENGINE_GROUP)
        unable += [UnlistedData(name, asked=False, reason="it is switched off", next="") for name in off]
        return able, unable

    def _unlisted(self, engine: Engine, unread: Unread) -> UnlistedData:
        elsewhere = isinstance(unread, Forbidden) and not self.namespace
        hint = "give --namespace" if elsewhere else ""
        return UnlistedData(engine.info.name, asked=True, reason=unread.reason, next=hint)


def _published(found: FoundCluster) -> ClusterStatusData:
    written = found.annotations.items()
    ours = {name.removeprefix(LABEL_PREFIX): text for name, text in written if name.startswith(LABEL_PREFIX)}
    state, reason = ours.get("last-triage-result", ""), ours.get("last-triage-reason", "")
    if found.problem:
        state, reason = TriageState.UNREAD, found.problem
    elif state not in set(TriageState):
        state, reason = TriageState.UNTRIAGED, found.untriaged or "no operator has triaged it"
    triaged = annotated_time(found, "last-triage")
    return ClusterStatusData(ClusterData.of(found.cluster), state, reason, triaged=triaged, annotations=ours)


def _look(run: Execution, search: Search, engine: Engine, found: FoundCluster) -> ClusterStatusData:
    status = _triaged(run, search, engine, found)
    if found.untriaged_without_exec and status.state in {TriageState.UNKNOWN, TriageState.UNREAD}:
        with suppress(HastewardError):
            if not run.kubernetes(search.access).may("create", PODS, found.cluster.namespace, "exec"):
                reason = "this role may not query its servers; --published shows the operator's triage"
                return ClusterStatusData(status.cluster, TriageState.UNTRIAGED, reason)
    return status


def _triaged(run: Execution, search: Search, engine: Engine, found: FoundCluster) -> ClusterStatusData:
    about = ClusterData.of(found.cluster)
    if found.problem:
        return ClusterStatusData(about, TriageState.UNREAD, found.problem)
    if found.untriaged:
        return ClusterStatusData(about, TriageState.UNTRIAGED, found.untriaged)
    try:
        spec = engine.require(Capability.TRIAGE)
    except InvalidInput as error:
        return ClusterStatusData(about, TriageState.UNTRIAGED, error.message)
    context = replace(run.context(search.request(engine, found)), reporter=_Warnings(run, found.cluster))
    try:
        report = spec.triage(context=context, cluster=found.cluster)
    except Exception as failure:  # noqa: BLE001  it must not stop the triage of other clusters
        return ClusterStatusData(about, TriageState.UNREAD, known(failure).message)
    state, reason = verdict(data_of(report))
    return ClusterStatusData(
        cluster=about,
        state=state,
        reason=reason,
        members=len(report.assessments),
        healthy=sum(one.health is Health.HEALTHY for one in report.assessments),
        primaries=report.primaries,
    )


@dataclass(frozen=True, slots=True)
class _Warnings:
    """Only forwards the warnings, with the name of the cluster, because many clusters are triaged at once."""

    run: Execution
    cluster: ClusterRef

    def emit(self, event: Event) -> None:
        if isinstance(event, Warned):
            self.run.warn(event.code, f"{self.cluster}: {event.text}")
