"""Triage all clusters, gather the other evidence on them, and find the reasons for attention."""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING, ClassVar, NamedTuple

from hasteward.app.clusters import Search
from hasteward.app.output.results import ClusterData
from hasteward.app.threads import map_in_threads
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.reading import Forbidden, Unread
from hasteward.domain.suggestion import Flags, Suggestion
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.plugins import INSTALL_AN_ENGINE, Engine
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import NO_KUBERNETES
from hasteward.ports.request import Access, ClusterRequest
from hasteward_commands.permissions import connect
from hasteward_commands.status.health import check_health, check_health_with_timeout, published_health
from hasteward_commands.status.leftovers import has_traces, host_repair_facts, leftover_facts
from hasteward_commands.status.point_in_time import (
    RecoveryCheck,
    check_recovery,
    recovery_of_listed,
    wanted_by,
)
from hasteward_commands.status.possible_loss import possible_loss_of
from hasteward_commands.status.promises import only_about, read_promises, timetables
from hasteward_commands.status.reasons import (
    UNLISTED,
    UncoveredData,
    facts_by_subject,
    machine_notes_of,
    notes_of,
    reasons_of,
)
from hasteward_commands.status.results import ClusterStatusData, StatusData, UnlistedData
from hasteward_commands.triage.state import TriageState
from hasteward_commands.verify.archive_failures import verdict_on_object
from hasteward_monitoring.promises import ClusterPolicyData
from hasteward_monitoring.scheduling.attention import HEALTH
from hasteward_monitoring.scheduling.evidence import Evidence, Fact, Obstacle, Scheduled, Triaged, Uncovered
from hasteward_monitoring.scheduling.saved_logs import logs_until

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward_commands.fleet.request import Fleet
    from hasteward_commands.status.machine import LocalMachine

#: the states in which a cluster is checked for an interrupted repair, even if nothing is paused
_SUSPECT_STATES = frozenset(
    {TriageState.CHANGING, TriageState.UNHEALTHY, TriageState.SPLIT_BRAIN, TriageState.UNKNOWN}
)


class _ListedCluster(NamedTuple):
    """A cluster that an engine has found in Kubernetes, with its policy if it has one."""

    engine: Engine
    cluster: FoundCluster
    policy: ClusterPolicyData | None


@dataclass(frozen=True, slots=True)
class FleetRequest:
    """Judge the clusters of some repositories by their backups."""

    command: ClassVar[str] = "get status"
    fleet: Fleet

    def perform(self, run: Execution) -> StatusData:
        """Read the repositories. Neither Kubernetes nor a database is asked."""
        fleet, evidence = self.fleet.survey(run)
        now = run.clock.now()
        data = StatusData(clusters=(), unlisted=(), time=now, fleet=fleet, reasons=reasons_of(evidence, now))
        data = replace(data, notes=notes_of(evidence))
        if self.fleet.name and not fleet.clusters:
            _report_unknown_cluster(run, self.fleet.name, data)
        return data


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
        """Assess all clusters, or the one that ``--cluster`` selects."""
        machine = self.machine() if self.machine else None
        if machine is None or not machine.only:
            return self._survey(run, machine)
        configured = machine.named.get(machine.only)
        if configured is None:
            data = self._survey(run, machine)
            if not data.clusters and not any(reason.cluster for reason in data.reasons):
                _report_unknown_cluster(run, machine.only, data)
            return data
        if configured.via is not None:
            return self.of_machine(run, machine)
        # The config section says in which Kubernetes and namespace the cluster is.
        located = replace(self, access=configured.access, namespace=configured.cluster.namespace)
        return located._survey(run, machine)  # noqa: SLF001  an instance of this class

    def _survey(self, run: Execution, machine: LocalMachine | None) -> StatusData:
        """Assess the clusters of Kubernetes and of this machine. An unreadable cluster stops no other.

        If Kubernetes cannot be read, that error is only raised if the machine has no clusters or jobs itself.
        """
        named = dict(machine.named) if machine else {}
        with machine.reading() if machine else nullcontext():
            try:
                data, evidence = self._survey_kubernetes(run, machine)
            except HastewardError as error:
                return self._survey_without_kubernetes(run, machine, error)
            rows = self._add_named_clusters(run, data.clusters, named)
            if machine:
                evidence += machine.evidence([item.subject for item in evidence])
        evidence += _interrupted_repairs_of_named(run, rows, named)
        return _complete_status(replace(data, clusters=rows), evidence, machine)

    def _survey_without_kubernetes(
        self, run: Execution, machine: LocalMachine | None, error: HastewardError
    ) -> StatusData:
        """Assess this machine. If it has no clusters or jobs, raise the `error` of Kubernetes."""
        # A plain host: it has no Kubernetes, and the user has named neither a kubeconfig nor a context.
        has_no_kubernetes = error.code in NO_KUBERNETES and self.access == Access()
        if machine is None or not (has_no_kubernetes or machine.named):
            raise error
        failure = UnlistedData("Kubernetes", asked=True, reason=error.message, next=error.hint)
        data, evidence = self._survey_machine(run, machine)
        if not machine.named and not _has_local_work(evidence):
            machine.explain(error)
            raise error
        unlisted = () if has_no_kubernetes else (failure,)
        return _complete_status(replace(data, unlisted=unlisted), evidence, machine)

    def of_machine(self, run: Execution, machine: LocalMachine) -> StatusData:
        """Judge this machine and its named clusters, without listing the clusters of Kubernetes."""
        with machine.reading():
            data, evidence = self._survey_machine(run, machine)
        return _complete_status(data, evidence, machine)

    def _survey_machine(self, run: Execution, machine: LocalMachine) -> tuple[StatusData, list[Evidence]]:
        """Return the rows of the named clusters, and the evidence. They are triaged while restic lists."""
        rows = self._add_named_clusters(run, (), machine.named)
        evidence = [*machine.evidence(None), *_interrupted_repairs_of_named(run, rows, machine.named)]
        return StatusData(rows, (), run.clock.now()), evidence

    def _survey_kubernetes(
        self, run: Execution, machine: LocalMachine | None
    ) -> tuple[StatusData, list[Evidence]]:
        """List and triage the clusters in Kubernetes. Return their rows, and the other evidence on them."""
        engines, without_discovery = self._engines(run)
        connect(run.kubernetes(self.access), self.namespace)
        search = Search(self.access, self.namespace, self.options)
        discovered, unread = search.all(run, engines)
        if machine:
            discovered = [(engine, item) for engine, item in discovered if machine.selects(item.cluster)]
        clusters = tuple(cluster for _, cluster in discovered)
        promises = only_about(read_promises(run, self.access, clusters), partial(self._selects, machine))
        now = run.clock.now()

        listed = [
            _ListedCluster(engine, cluster, promises.policy_of(cluster)) for engine, cluster in discovered
        ]
        rows = tuple(map_in_threads(listed, partial(self._row_of_listed, run, search), self.at_once))
        failures = [self._describe_unlisted(engine, why) for engine, why in unread]
        data = StatusData(rows, (*failures, *without_discovery), now, promises.broken, promises.unjudged)

        evidence = [_coverage_evidence(cluster, policy) for _, cluster, policy in listed]
        evidence += promises.evidence
        evidence += map_in_threads(
            listed, partial(self._recovery_evidence, run, search, machine), self.at_once
        )
        evidence += [Evidence(cluster.cluster, verdict_on_object(cluster)) for cluster in clusters]
        for cluster, row in zip(clusters, rows, strict=True):
            # Looking for the leftovers of dead runs costs API calls, so it needs a suspicion.
            if has_traces(cluster) or (row.state in _SUSPECT_STATES and not self.published):
                api = run.kubernetes(self.access)
                facts = leftover_facts(api, cluster, cluster.cluster.flags, run.clock.now())
                evidence.append(Evidence(cluster.cluster, tuple(facts)))
        if self.published:
            evidence += promises.if_published
        return data, evidence

    def _selects(self, machine: LocalMachine | None, cluster: ClusterRef) -> bool:
        """Return whether the options ask about a cluster, be it listed or not."""
        has_engine = self.engine.lower() in {"", cluster.engine}
        return (
            has_engine
            and self.namespace in {"", cluster.namespace}
            and (not machine or machine.selects(cluster))
        )

    def _row_of_listed(self, run: Execution, search: Search, listed: _ListedCluster) -> ClusterStatusData:
        """Return the row of a cluster in Kubernetes, from a new triage or from the published one."""
        engine, cluster, policy = listed
        request = search.request(engine, cluster)
        row = published_health(cluster) if self.published else check_health(run, request, engine, cluster)
        return replace(row, policy=policy, kind=run.plugins.kind(engine.info.name, request.options))

    def _recovery_evidence(
        self, run: Execution, search: Search, machine: LocalMachine | None, listed: _ListedCluster
    ) -> Evidence:
        """Return whether a cluster in Kubernetes has point-in-time recovery, as checked or published."""
        engine, cluster, _ = listed
        check = RecoveryCheck.published(cluster)
        if not (self.published or cluster.paused or cluster.problem):
            world = replace(run.world, loaded=run.plugins)
            check = check_recovery(world, search.request(engine, cluster), wanted=wanted_by(cluster)).after(
                check
            )
        if machine:
            machine.note_check(cluster.cluster, check)
        return Evidence(cluster.cluster, recovery_of_listed(cluster, check))

    def _add_named_clusters(
        self, run: Execution, listed: Sequence[ClusterStatusData], named: Mapping[str, ClusterRequest]
    ) -> tuple[ClusterStatusData, ...]:
        """Return the `listed` rows plus a row for each cluster that the configuration names.

        A named cluster that is already listed is not triaged again. But a cluster on a host or in another
        Kubernetes is a different cluster, even if it has the name of a listed one.
        """
        by_cluster = {row.cluster: row for row in listed}
        already_listed = {}
        for name, request in named.items():
            row = by_cluster.get(ClusterData.of(request.cluster))
            if (
                row
                and request.via is None
                and _kubeconfig_and_context(request.access) == _kubeconfig_and_context(self.access)
            ):
                already_listed[name] = row
        why_untriaged = "no operator has triaged it" if self.published else ""

        def row_of_named(name: str) -> ClusterStatusData:
            request = named[name]
            cluster = FoundCluster(request.cluster, untriaged=why_untriaged)
            kind = run.plugins.kind(request.cluster.engine, request.options)
            row = already_listed.get(name) or check_health_with_timeout(run, request, cluster)
            return replace(row, table=name, kind=kind)

        unnamed_rows = [row for row in listed if row not in already_listed.values()]
        named_rows = map_in_threads(list(named), row_of_named, self.at_once)
        return (*unnamed_rows, *named_rows)

    def _engines(self, run: Execution) -> tuple[list[Engine], list[UnlistedData]]:
        """Return the selected engines that can list their clusters, and a note for each engine that
        cannot.
        """
        plugins = run.plugins
        if self.engine:
            name = self.engine if self.engine in plugins.engines else self.engine.lower()
            engine = plugins.engine(name)
            engine.require(Capability.DISCOVER)
            return [engine], []
        if not plugins.engines:
            raise InvalidInput("no engine is installed", hint=INSTALL_AN_ENGINE, code="engine.unknown")
        able = []
        unable = []
        for name, engine in sorted(plugins.engines.items()):
            try:
                engine.require(Capability.DISCOVER)
                able.append(engine)
            except InvalidInput as error:
                unable.append(UnlistedData(name, asked=False, reason=error.message, next=""))
        off = (entry.name for entry in plugins.off if entry.group == ENGINE_GROUP)
        unable += [UnlistedData(name, asked=False, reason="it is switched off", next="") for name in off]
        return able, unable

    def _describe_unlisted(self, engine: Engine, unread: Unread) -> UnlistedData:
        """Describe why an engine could not list its clusters. Suggest a namespace if all were forbidden."""
        may_need_namespace = isinstance(unread, Forbidden) and not self.namespace
        hint = "give --namespace" if may_need_namespace else ""
        return UnlistedData(engine.info.name, asked=True, reason=unread.reason, next=hint)


def _report_unknown_cluster(run: Execution, name: str, data: StatusData) -> None:
    """Raise InvalidInput because no cluster matches ``--cluster``.

    If something could not be read, the cluster may be there. Then only warn, so that the result shows the
    cause; its exit status is not 0.
    """
    message = f"no cluster {name!r} was found"
    if not any(reason.unread for reason in data.reasons):
        hint = Suggestion("get status", fleet=data.fleet is not None)
        raise InvalidInput(message, hint=hint, code="cluster.not_found")
    run.warn("cluster.not_found", message)


def _interrupted_repairs_of_named(
    run: Execution, rows: Sequence[ClusterStatusData], named: Mapping[str, ClusterRequest]
) -> list[Evidence]:
    """Look for an interrupted repair on the configuration's clusters that are on a host or lack failover.

    A repair pauses the database's operator, and leaves it paused if it dies. `row.table` is the cluster's
    name in the configuration. Each cluster is read with its own access, as it may be in another Kubernetes.
    """
    evidence = []
    for row in rows:
        if not row.table:
            continue
        request = named[row.table]
        flags = Flags(cluster=row.table)
        if request.via is not None:
            engine = run.plugins.engines.get(request.cluster.engine)
            if engine and engine.supports(Capability.HEAL):
                facts = host_repair_facts(run.context(request), request.cluster, flags)
                evidence.append(Evidence(request.cluster, tuple(facts)))
        elif row.failover_off:
            cluster = FoundCluster(request.cluster, failover_off=True)
            facts = leftover_facts(run.kubernetes(request.access), cluster, flags, run.clock.now())
            evidence.append(Evidence(request.cluster, tuple(facts)))
    return evidence


def _has_local_work(evidence: Sequence[Evidence]) -> bool:
    """Return whether this machine has schedules, or a broken configuration, to report without Kubernetes."""
    for item in evidence:
        for fact in item.facts:
            if isinstance(fact, Scheduled) or (isinstance(fact, Obstacle) and fact.about == "configuration"):
                return True
    return False


def _kubeconfig_and_context(access: Access) -> tuple[str, str]:
    """Return the real path of the kubeconfig and the context, to tell whether two accesses are the same.

    A cluster's table may name the very kubeconfig that is the default anyway.
    """
    path = access.kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"
    return os.path.realpath(os.path.expanduser(path)), access.context  # noqa: PTH111  it never raises


def _coverage_evidence(cluster: FoundCluster, policy: ClusterPolicyData | None) -> Evidence:
    """Report a cluster as not covered if it has no policy and is not excluded. Otherwise report no facts."""
    if policy or cluster.annotation("exclude").lower() == "true":
        return Evidence(cluster.cluster, ())
    fact = Uncovered(str(cluster.cluster), "it has no BackupPolicy", Suggestion("get policies"))
    return Evidence(cluster.cluster, (fact,))


def _complete_status(
    data: StatusData, evidence: Sequence[Evidence], machine: LocalMachine | None
) -> StatusData:
    """Complete the result from the evidence.

    This adds the reasons for attention, what no backup covers, the times of jobs, and a row for each cluster
    that is only known by its backups.
    """
    scheduled = dict(timetables(evidence))
    known = facts_by_subject(evidence)
    for cluster, timetable in scheduled.items():
        if any(isinstance(fact, Uncovered) and fact.has_lost_its_job for fact in known[cluster]):
            scheduled[cluster] = replace(timetable, managed=False, next_run=None, next_command="")
    evidence = list(evidence)
    rows = []
    for row in (*data.clusters, *_rows_known_by_backups(scheduled, data.clusters)):
        cluster = ClusterRef(row.cluster.engine, row.cluster.namespace, row.cluster.name)
        # `row.table` is the cluster's name in the configuration, if it has one.
        flags = Flags(cluster=row.table) if row.table else cluster.flags
        facts: list[Fact] = [Triaged(row.state, row.reason, flags)]
        if row.table and not row.policy and cluster not in scheduled:
            facts.append(Uncovered(str(cluster), "no backup of it is scheduled", Suggestion("get jobs")))
        evidence.append(Evidence(cluster, tuple(facts)))
        policy = row.policy or scheduled.get(cluster)
        saved = known.get(cluster, [])
        saved = machine.in_chosen_repository(saved) if machine else saved
        loss = possible_loss_of(saved)
        rows.append(replace(row, policy=policy, logs_until=logs_until(saved), possible_loss=loss))
    notes = list(notes_of(evidence))
    if machine:
        rows = [machine.with_last_backup(row) for row in rows]
        rows = [replace(row, down=machine.down.get(row.table, "")) if row.table else row for row in rows]
        notes += [note for row in rows for note in machine.pin_notes(row.cluster)]
    evidence += [_unlisted_evidence(engine) for engine in data.unlisted if engine.asked]
    rows.sort(key=lambda row: (row.cluster.namespace, row.cluster.name, row.cluster.engine))
    return replace(
        data,
        clusters=tuple(rows),
        reasons=reasons_of(evidence, data.time),
        uncovered=_uncovered_rows(evidence, scheduled, rows),
        notes=tuple(notes),
        machine_notes=machine_notes_of(evidence),
        recoverable=machine.recoverable(row.cluster for row in rows) if machine else (),
        repository=machine.chosen if machine else "",
    )


def _rows_known_by_backups(
    scheduled: Collection[ClusterRef], rows: Sequence[ClusterStatusData]
) -> Iterator[ClusterStatusData]:
    """Yield a row for each cluster that has scheduled backups, but is not among the `rows`."""
    listed = {row.cluster for row in rows}
    for cluster in map(ClusterData.of, scheduled):
        if cluster not in listed:
            yield ClusterStatusData(
                cluster, TriageState.UNTRIAGED, "only its backups are known", reachable=False
            )


def _unlisted_evidence(unlisted: UnlistedData) -> Evidence:
    """Report that the health of an engine's clusters is unknown, because they could not be listed."""
    fact = Obstacle(
        about=HEALTH,
        code=UNLISTED,
        summary=f"clusters of {unlisted.engine} are not listed",
        text=unlisted.reason,
        next=Suggestion("doctor"),
        unread=True,
    )
    return Evidence("", (fact,))


def _uncovered_rows(
    evidence: Sequence[Evidence],
    scheduled: Mapping[ClusterRef, ClusterPolicyData],
    clusters: Sequence[ClusterStatusData],
) -> tuple[UncoveredData, ...]:
    """Return what is reported as not covered, except for clusters whose backups are `scheduled` after all.

    A cluster is listed once. Other data on the machine is listed once for each distinct text. A server
    that the configuration omits is not listed if a crontab or another file backs it up under its name.
    """
    kept_up = {cluster for cluster, timetable in scheduled.items() if timetable.managed}
    known_by_backups = {
        row.cluster for row in clusters if not row.table and row.state == TriageState.UNTRIAGED
    }
    saved_otherwise = {cluster.name for cluster in kept_up if ClusterData.of(cluster) in known_by_backups}
    rows = {}
    for item in evidence:
        if item.subject in kept_up:
            continue
        for fact in item.facts:
            if not isinstance(fact, Uncovered) or fact.name in saved_otherwise:
                continue
            # A retired cluster has lost its job on purpose.
            if item.subject in scheduled or not fact.has_lost_its_job:
                detail = fact.text if item.subject == "" else ""
                rows[fact.name, detail] = UncoveredData(fact.name, fact.text, fact.next)
    return tuple(rows.values())
