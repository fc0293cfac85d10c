"""Find all clusters, and determine the policy of each."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime

from hasteward.app.clusters import Search, discovering
from hasteward.app.execution import Execution
from hasteward.builtin.operator.policies.effective_policy import policy_in_effect
from hasteward.builtin.operator.policies.kinds import POLICIES
from hasteward.builtin.operator.policies.objects import not_installed, policy_spec
from hasteward.builtin.operator.policies.rules import (
    PREFIX,
    ClusterPolicy,
    PolicyGap,
    PolicySpec,
    belongs_to,
    is_uncovered,
    policy_name,
)
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.option import Value
from hasteward.domain.reading import Forbidden
from hasteward.plugins import Engine
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiNotFound, Json
from hasteward.ports.request import Access, ClusterRequest
from hasteward.scheduling.tasks import Task

_GRANT = "; grant it by the chart's engineRights.clusters, or in the role hasteward-operator"


@dataclass(frozen=True, slots=True)
class ManagedCluster:
    """A cluster with a policy. `request` is used to triage it."""

    found: FoundCluster
    request: ClusterRequest
    policy: ClusterPolicy

    @property
    def since(self) -> datetime | None:
        """When the operator began to manage it; None if it has just begun."""
        return annotated_time(self.found, "managed-since")


class Clusters:
    """The clusters that the hook `discover` of all engines returns.

    `run` must use a `CachedClient`, so that `refresh` sends no requests. `options` are values of the engines'
    own options, by engine. `operator` is the operator's own namespace.
    """

    def __init__(
        self, run: Execution, namespace: str, options: Mapping[str, Mapping[str, Value]], operator: str = ""
    ) -> None:
        self._run = run
        self._operator = operator
        self._search = Search(Access(), namespace, options)
        self._engines = discovering(run)
        self._found: dict[str, list[tuple[Engine, FoundCluster]]] = {}
        self._by_namespace: dict[str, dict[ClusterRef, FoundCluster]] | None = None
        self._specs: dict[str, PolicySpec] = {}
        #: the last result, which is reused for clusters that have not changed
        self._managed: dict[ClusterRef, ManagedCluster] = {}
        #: the uid of each cluster in the last result, and when the last task of each was due before that
        self._objects: dict[ClusterRef, str] = {}
        self._history: dict[ClusterRef, datetime] = {}
        #: by engine, why its clusters cannot be listed
        self.unlisted: dict[str, str] = {}
        #: the BackupPolicies of other operators, and the clusters that name one of them
        self._others: set[str] = set()
        self.foreign: set[ClusterRef] = set()
        #: the clusters that were managed, and are now excluded
        self.released: list[FoundCluster] = []
        #: the reasons why policies or clusters could not be read
        self.problems: tuple[str, ...] = ()
        #: every BackupPolicy with the reason why it is invalid, "" if it is valid
        self.policies: Mapping[str, tuple[Json, str]] = {}

    def refresh(self, *, discover: bool = True) -> dict[ClusterRef, ManagedCluster]:
        """Return all clusters that have a policy or have lost it. Without `discover`, only the policies are
        read again.
        """
        problems = [*self._read_policies()]
        if discover or not self._found:
            problems += self._discover()
        managed: dict[ClusterRef, ManagedCluster] = {}
        self.released, self.foreign = [], set()
        rows = [one for rows in self._found.values() for one in rows]
        # an invalid object may have the name of a valid one's cluster, and must not take its place
        for engine, found in sorted(rows, key=lambda row: bool(row[1].problem)):
            one = self._with_policy(engine, found)
            if one is None:
                continue
            first = managed.setdefault(found.cluster, one)
            if first is not one:
                problems += [f"{found.cluster}: {found.problem}"] if found.problem else []
                managed[found.cluster] = _one_of(first, one)
        self._objects = {cluster: _uid(one.found) for cluster, one in managed.items()}
        self._managed = {cluster: self._managed[cluster] for cluster in managed}
        self.problems = tuple(problems)
        return managed

    def of(self, namespace: str) -> Mapping[ClusterRef, FoundCluster]:
        """All clusters of a namespace, with or without a policy."""
        if self._by_namespace is None:
            self._by_namespace = {}
            rows = (found for rows in self._found.values() for _, found in rows)
            for found in sorted(rows, key=lambda one: bool(one.problem)):
                self._by_namespace.setdefault(found.cluster.namespace, {}).setdefault(found.cluster, found)
        return self._by_namespace.get(namespace, {})

    def policy(self, cluster: ClusterRef) -> ClusterPolicy | None:
        """The policy of a cluster, if it has one."""
        return self._managed[cluster].policy if cluster in self._managed else None

    def restore(self, tasks: Iterable[Task]) -> None:
        """Set which tasks were started before, to notice a cluster that has lost all its annotations."""
        self._history = {}
        for task in tasks:
            if task.cluster:
                self._history[task.cluster] = max(task.due, self._history.get(task.cluster, task.due))

    def unseen(self) -> dict[ClusterRef, str]:
        """The clusters that had tasks and may still exist, but whose engine has never listed any; and why."""
        return {
            cluster: self.unlisted.get(cluster.engine, f"the engine {cluster.engine} is not installed")
            for cluster in self._history
            if cluster.engine not in self._found
        }

    def uncovered(self) -> list[FoundCluster]:
        """The clusters that have no policy and are not excluded; none while some cannot be listed."""
        every = (found for rows in self._found.values() for _, found in rows if found.declared_by)
        others = (found for found in every if found.cluster not in self._managed)
        return [] if self.unlisted else [found for found in others if is_uncovered(found.annotations)]

    def _with_policy(self, engine: Engine, found: FoundCluster) -> ManagedCluster | None:
        cluster, declared = found.cluster, found.declared_by
        if declared is None:
            return None
        if self._others and policy_name(declared.annotations) in self._others:
            self.foreign.add(cluster)
            return None
        known = self._managed.get(cluster)
        if known is not None and known.found == found:
            return known
        last = self._history.get(cluster)
        had_tasks = last is not None and declared.created is not None and last >= declared.created
        was_managed = had_tasks or self._objects.get(cluster) == declared.uid
        policy = policy_in_effect(engine, found, self._specs, was_managed=was_managed)
        if policy is None:
            self._history.pop(cluster, None)
            if was_managed or declared.annotations.get(f"{PREFIX}managed") == "true":
                self.released.append(found)
            return None
        known = self._managed[cluster] = ManagedCluster(found, self._search.request(engine, found), policy)
        return known

    def _read_policies(self) -> Iterable[str]:
        """Update the BackupPolicies. One that has become invalid keeps its last valid values."""
        try:
            bodies = self._run.kubernetes(Access()).list(POLICIES, "")
        except ApiNotFound:
            self._specs, self._managed, self.policies = {}, {}, {}
            missing = not_installed("BackupPolicies")
            yield f"{missing.message}; {missing.hint}"
            return
        except HastewardError as error:
            yield f"the BackupPolicies cannot be read: {error.message}"
            return
        specs, read, self._others = {}, {}, set()
        for body in bodies:
            name = str(body["metadata"]["name"])
            if not belongs_to(self._operator, body["metadata"].get("labels") or {}):
                self._others.add(name)
                continue
            read[name] = body, ""
            try:
                specs[name] = policy_spec(body)
            except HastewardError as error:
                read[name] = body, error.message
                yield error.message
                if name in self._specs:
                    specs[name] = self._specs[name]
        self.policies = read
        if specs != self._specs:
            self._specs, self._managed = specs, {}

    def _discover(self) -> Iterable[str]:
        """Update the clusters of all engines. If an engine cannot list them, the old ones are kept."""
        found, unread = self._search.all(self._run, self._engines)
        failed = {engine.info.name for engine, _ in unread}
        rows: dict[str, list[tuple[Engine, FoundCluster]]] = {
            engine.info.name: [] for engine in self._engines if engine.info.name not in failed
        }
        for engine, cluster in found:
            rows[engine.info.name].append((engine, cluster))
        self._found |= rows
        self._by_namespace = None
        self.unlisted = {
            engine.info.name: f"the clusters of {engine.info.name} cannot be listed: {reading.reason}"
            + (_GRANT if isinstance(reading, Forbidden) else "")
            for engine, reading in unread
        }
        return self.unlisted.values()


def _uid(found: FoundCluster) -> str:
    return found.declared_by.uid if found.declared_by else ""


def _one_of(first: ManagedCluster, second: ManagedCluster) -> ManagedCluster:
    """Two objects declare the same cluster. Only one can be managed, so the other's policy is not kept."""
    if not first.policy.policy:
        return second
    other = second.found.declared_by
    if (
        other is None
        or other == first.found.declared_by
        or not (second.policy.policy and second.policy.active)
    ):
        return first
    why = second.found.problem or "give it another name"
    gap = PolicyGap(
        "cluster.duplicate", f"{other.name} also declares {first.found.cluster}, and is not backed up: {why}"
    )
    return replace(first, policy=replace(first.policy, gaps=(*first.policy.gaps, gap)))
