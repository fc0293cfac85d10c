"""Triage all clusters, gather what else is known of them, and ask for the verdict."""

from __future__ import annotations

import os
import shlex
import threading
from collections.abc import Callable, Mapping, Sequence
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
from hasteward.builtin.status.leftovers import has_traces, leftover_facts
from hasteward.builtin.status.promises import BrokenData, ClusterPolicyData, read_promises, timetables
from hasteward.builtin.status.reasons import UNLISTED, ReasonData, UncoveredData, reasons_of
from hasteward.builtin.triage.request import data_of
from hasteward.builtin.triage.verdict import TriageState, verdict
from hasteward.builtin.verify.memory import failure_on_object
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.container import LABEL_PREFIX
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput
from hasteward.domain.events import Event, Warned
from hasteward.domain.reading import Forbidden, Unread
from hasteward.domain.report import Health
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.plugins import INSTALL_AN_ENGINE, Engine
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import PODS
from hasteward.ports.request import Access, ClusterRequest
from hasteward.scheduling.evidence import Evidence, Fact, Obstacle, Scheduled, Triaged, Uncovered
from hasteward.scheduling.verdict import HEALTH

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.fleet.request import Fleet
    from hasteward.builtin.status.machine import LocalMachine
    from hasteward.domain.option import Value

#: how long the triage of a named cluster may take
_TRIAGE_SECONDS = 120
_PAUSED = "it is hibernated: its servers were stopped on purpose"
#: the states in which a cluster is checked for an interrupted repair, even if nothing is paused
_UNWELL = frozenset({TriageState.UNHEALTHY, TriageState.SPLIT_BRAIN, TriageState.UNKNOWN})


@dataclass(frozen=True, slots=True)
class ClusterStatusData(Result):
    """A cluster. `state` is healthy, unhealthy or split-brain; unknown if triage could not tell, unread if it
    has failed, untriaged if the engine does not support it or the cluster is hibernated. `reason` is empty
    for a healthy cluster.

    `members` and `healthy` are numbers, null without a triage. `policy` is null if the cluster has none; for
    backups that a job or a crontab makes, it has the times and no name. `table` is the name that the
    configuration file or a plugin gives the cluster. It is not `reachable` if only its backups are known.
    `kind` is what people call it, such as PostgreSQL. `failoverOff` is set if triage has found the database's
    operator paused.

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
    table: str = ""
    reachable: bool = True
    kind: str = ""
    failover_off: bool = False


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

    `reasons` are all that needs attention, the worst first. `uncovered` does not change the exit status.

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
    reasons: tuple[ReasonData, ...] = ()
    uncovered: tuple[UncoveredData, ...] = ()

    @property
    def status(self) -> ExitCode:
        """What is known to be wrong takes precedence over what could not be read."""
        if not all(reason.unread for reason in self.reasons):
            return ExitCode.UNHEALTHY
        if not self.reasons:
            return ExitCode.OK
        read = self.fleet.status is not ExitCode.DEPENDENCY if self.fleet else self.clusters
        return ExitCode.PARTIAL if read else ExitCode.DEPENDENCY


@dataclass(frozen=True, slots=True)
class FleetRequest:
    """Judge the clusters of some repositories by their backups."""

    command: ClassVar[str] = "get status"
    fleet: Fleet

    def perform(self, run: Execution) -> StatusData:
        """Read the repositories. Neither Kubernetes nor a database is asked."""
        (found, evidence), now = self.fleet.survey(run), run.clock.now()
        return StatusData((), (), now, fleet=found, reasons=reasons_of(evidence, now))


@dataclass(frozen=True, slots=True)
class StatusRequest:
    """Triage all clusters, up to `at_once` at a time. An empty `engine` or `namespace` matches all.
    With `published`, take the operator's last triage instead. With `machine`, its clusters and jobs are
    judged too, and Kubernetes is not needed.
    """

    command: ClassVar[str] = "get status"
    access: Access = field(default_factory=Access)
    engine: str = ""
    namespace: str = ""
    options: Mapping[str, Mapping[str, Value]] = field(default_factory=dict)
    at_once: int = 4
    published: bool = False
    machine: Callable[[], LocalMachine] | None = None

    def perform(self, run: Execution) -> StatusData:
        """Triage them. If one cannot be read, the others are still triaged."""
        machine = self.machine() if self.machine else None
        named = dict(machine.named) if machine else {}
        try:
            data, evidence = self._kubernetes(run)
            evidence += machine.evidence([known.subject for known in evidence]) if machine else ()
        except HastewardError as error:
            absent = error.code == "kubeconfig.missing" and self.access == Access()
            evidence = machine.evidence(None) if machine and (absent or named) else []
            if not named and not any(_is_work(fact) for known in evidence for fact in known.facts):
                if machine and absent:
                    machine.explain(error)
                raise
            unlisted = UnlistedData("Kubernetes", asked=True, reason=error.message, next=error.hint)
            data = StatusData((), () if absent else (unlisted,), run.clock.now())
        rows = self._with_named(run, data.clusters, named)
        return _judged(replace(data, clusters=rows), [*evidence, *_left_on_named(run, rows, named)])

    def of_machine(self, run: Execution, machine: LocalMachine) -> StatusData:
        """Judge this machine and its named clusters, without listing the clusters of Kubernetes."""
        rows = self._with_named(run, (), machine.named)
        evidence = [*machine.evidence(None), *_left_on_named(run, rows, machine.named)]
        return _judged(StatusData(rows, (), run.clock.now()), evidence)

    def _kubernetes(self, run: Execution) -> tuple[StatusData, list[Evidence]]:
        """The clusters that the engines list, with evidence on each."""
        engines, unable = self._engines(run)
        connect(run.kubernetes(self.access), self.namespace)
        search = Search(self.access, self.namespace, self.options)
        found, unread = search.all(run, engines)
        promises = read_promises(run, self.access, tuple(cluster for _, cluster in found))
        now = run.clock.now()

        def look(row: tuple[Engine, FoundCluster, ClusterPolicyData | None]) -> ClusterStatusData:
            engine, cluster, policy = row
            request = search.request(engine, cluster)
            status = _published(cluster) if self.published else _look(run, request, engine, cluster)
            return replace(status, policy=policy, kind=run.plugins.kind(engine.info.name, request.options))

        rows = [(engine, cluster, promises.policy_of(cluster)) for engine, cluster in found]
        clusters = tuple(each(rows, look, self.at_once))
        unlisted = (*(self._unlisted(engine, why) for engine, why in unread), *unable)
        evidence = [
            Evidence(cluster.cluster, () if policy else _uncovered(cluster)) for _, cluster, policy in rows
        ]
        data = StatusData(clusters, unlisted, now, promises.broken, promises.unjudged)
        evidence += promises.evidence
        evidence += [Evidence(cluster.cluster, failure_on_object(cluster)) for _, cluster in found]
        for (_, cluster), row in zip(found, clusters, strict=True):
            if has_traces(cluster) or (row.state in _UNWELL and not self.published):
                facts = leftover_facts(
                    run.kubernetes(self.access), cluster, cluster.cluster.flags, run.clock.now()
                )
                evidence.append(Evidence(cluster.cluster, tuple(facts)))
        return data, [*evidence, *(promises.if_published if self.published else ())]

    def _with_named(
        self, run: Execution, listed: Sequence[ClusterStatusData], named: Mapping[str, ClusterRequest]
    ) -> tuple[ClusterStatusData, ...]:
        """A named cluster on a host, or in another Kubernetes, is only a namesake of one that is listed."""
        by_cluster = {row.cluster: row for row in listed}
        same = {
            name: row
            for name, request in named.items()
            if (row := by_cluster.get(ClusterData.of(request.cluster)))
            if request.via is None and _resolved(request.access) == _resolved(self.access)
        }

        def look(name: str) -> ClusterStatusData:
            request = named[name]
            found = FoundCluster(request.cluster, untriaged="no operator has triaged it" * self.published)
            kind = run.plugins.kind(request.cluster.engine, request.options)
            return replace(same.get(name) or _look_in_time(run, request, found), table=name, kind=kind)

        return (*(row for row in listed if row not in same.values()), *each(list(named), look, self.at_once))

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


def _left_on_named(
    run: Execution, rows: Sequence[ClusterStatusData], named: Mapping[str, ClusterRequest]
) -> list[Evidence]:
    """Return the interrupted repairs that have paused named clusters, which may be in another Kubernetes."""
    evidence = []
    for row in rows:
        if row.table and row.failover_off:
            request = named[row.table]
            cluster = FoundCluster(request.cluster, failover_off=True)
            flags = shlex.join(["-c", row.table])
            facts = leftover_facts(run.kubernetes(request.access), cluster, flags, run.clock.now())
            evidence.append(Evidence(request.cluster, tuple(facts)))
    return evidence


def _is_work(fact: Fact) -> bool:
    """Whether it shows that this machine has something to do of its own, so that Kubernetes may be absent."""
    return isinstance(fact, Scheduled) or (isinstance(fact, Obstacle) and fact.about == "configuration")


def _resolved(access: Access) -> tuple[str, str]:
    """A table may name the very kubeconfig that is used anyway."""
    path = access.kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"
    return os.path.realpath(os.path.expanduser(path)), access.context  # noqa: PTH111  it never raises


def _uncovered(found: FoundCluster) -> tuple[Uncovered, ...]:
    if found.annotation("exclude").lower() == "true":
        return ()
    return (Uncovered(str(found.cluster), "it has no BackupPolicy", "hasteward get policies"),)


def _judged(data: StatusData, evidence: Sequence[Evidence]) -> StatusData:
    """Add the verdict, the times of jobs, and a line for each cluster that is only known by its backups."""
    scheduled, rows, evidence = timetables(evidence), [], list(evidence)
    listed = {row.cluster for row in data.clusters}
    others = (cluster for cluster in map(ClusterData.of, scheduled) if cluster not in listed)
    only_backups = (
        ClusterStatusData(cluster, TriageState.UNTRIAGED, "only its backups are known", reachable=False)
        for cluster in others
    )
    for row in (*data.clusters, *only_backups):
        cluster = ClusterRef(row.cluster.engine, row.cluster.namespace, row.cluster.name)
        flags = shlex.join(["-c", row.table]) if row.table else cluster.flags
        facts: list[Fact] = [Triaged(row.state, row.reason, flags)]
        if row.table and not row.policy:
            facts.append(Uncovered(str(cluster), "no backup of it is scheduled", "hasteward get jobs"))
        evidence.append(Evidence(cluster, tuple(facts)))
        rows.append(replace(row, policy=row.policy or scheduled.get(cluster)))
    for engine in data.unlisted:
        if engine.asked:
            said = UNLISTED, f"clusters of {engine.engine} are not listed", engine.reason
            evidence.append(Evidence("", (Obstacle(HEALTH, *said, "hasteward doctor", unread=True),)))
    uncovered = {
        (fact.name, fact.text if known.subject == "" else ""): UncoveredData(fact.name, fact.text, fact.next)
        for known in evidence
        for fact in known.facts
        if isinstance(fact, Uncovered) and known.subject not in scheduled
    }
    rows.sort(key=lambda row: (row.cluster.namespace, row.cluster.name, row.cluster.engine))
    reasons = reasons_of(evidence, data.time)
    return replace(data, clusters=tuple(rows), reasons=reasons, uncovered=tuple(uncovered.values()))


def _published(found: FoundCluster) -> ClusterStatusData:
    written = found.annotations.items()
    ours = {name.removeprefix(LABEL_PREFIX): text for name, text in written if name.startswith(LABEL_PREFIX)}
    state, reason = ours.get("last-triage-result", ""), ours.get("last-triage-reason", "")
    if found.problem:
        state, reason = TriageState.UNREAD, found.problem
    elif found.paused:
        state, reason = TriageState.UNTRIAGED, _PAUSED
    elif state not in set(TriageState):
        state, reason = TriageState.UNTRIAGED, found.untriaged or "no operator has triaged it"
    triaged = annotated_time(found, "last-triage")
    return ClusterStatusData(ClusterData.of(found.cluster), state, reason, triaged=triaged, annotations=ours)


def _look_in_time(run: Execution, request: ClusterRequest, found: FoundCluster) -> ClusterStatusData:
    """An API server that never answers takes minutes for each read, and would hide all other clusters."""
    engine, text = run.plugins.engine(request.cluster.engine), f"no answer within {_TRIAGE_SECONDS} s"
    rows = [ClusterStatusData(ClusterData.of(found.cluster), TriageState.UNREAD, text)]
    thread = threading.Thread(target=lambda: rows.append(_look(run, request, engine, found)), daemon=True)
    thread.start()
    thread.join(_TRIAGE_SECONDS)
    return rows[-1]


def _look(run: Execution, request: ClusterRequest, engine: Engine, found: FoundCluster) -> ClusterStatusData:
    status = _triaged(run, request, engine, found)
    if found.untriaged_without_exec and status.state in {TriageState.UNKNOWN, TriageState.UNREAD}:
        with suppress(HastewardError):
            if not run.kubernetes(request.access).may("create", PODS, found.cluster.namespace, "exec"):
                reason = "this role may not query its servers; --published shows the operator's triage"
                return ClusterStatusData(status.cluster, TriageState.UNTRIAGED, reason)
    return status


def _triaged(
    run: Execution, request: ClusterRequest, engine: Engine, found: FoundCluster
) -> ClusterStatusData:
    about = ClusterData.of(found.cluster)
    if found.problem:
        return ClusterStatusData(about, TriageState.UNREAD, found.problem)
    if found.paused:
        return ClusterStatusData(about, TriageState.UNTRIAGED, _PAUSED)
    if found.untriaged:
        return ClusterStatusData(about, TriageState.UNTRIAGED, found.untriaged)
    try:
        spec = engine.require(Capability.TRIAGE)
    except InvalidInput as error:
        return ClusterStatusData(about, TriageState.UNTRIAGED, error.message)
    context = replace(run.context(request), reporter=_Warnings(run, found.cluster))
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
        failover_off=report.failover_off,
    )


@dataclass(frozen=True, slots=True)
class _Warnings:
    """Only forwards the warnings, with the name of the cluster, because many clusters are triaged at once."""

    run: Execution
    cluster: ClusterRef

    def emit(self, event: Event) -> None:
        if isinstance(event, Warned):
            self.run.warn(event.code, f"{self.cluster}: {event.text}")
