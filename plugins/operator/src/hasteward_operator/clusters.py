"""Find all clusters, and determine the policy of each."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from itertools import chain

from hasteward.app.clusters import Search, discovering_engines
from hasteward.app.execution import Execution
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.option import Value
from hasteward.domain.reading import Forbidden
from hasteward.plugins import Engine
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiNotFound, Json
from hasteward.ports.request import Access, ClusterRequest
from hasteward_monitoring.scheduling.tasks import Task
from hasteward_operator.policies.effective_policy import policy_in_effect
from hasteward_operator.policies.kinds import POLICIES
from hasteward_operator.policies.objects import not_installed, policy_spec
from hasteward_operator.policies.rules import (
    PREFIX,
    ClusterPolicy,
    Mode,
    PolicyGap,
    PolicySpec,
    belongs_to,
    is_uncovered,
    policy_name,
)
from hasteward_operator.roster import Sighting

_GRANT_HINT = "; grant it by the chart's engineRights.clusters, or in the role hasteward-operator"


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

    `run` must use a `CachedClient`, so that `refresh` sends no requests.
    """

    def __init__(
        self, run: Execution, namespace: str, options: Mapping[str, Mapping[str, Value]], operator: str = ""
    ) -> None:
        """Track the clusters of `namespace`, "" for all. Nothing is read before `refresh`.

        `options` are the engines' own options, by engine. `operator` is the operator's own namespace, which
        tells its BackupPolicies from those of other operators.
        """
        self._run = run
        self._operator_namespace = operator
        self.namespace = namespace
        self._search = Search(Access(), namespace, options)
        self._engines = discovering_engines(run)
        self._by_engine: dict[str, list[tuple[Engine, FoundCluster]]] = {}
        self._by_namespace: dict[str, dict[ClusterRef, FoundCluster]] | None = None
        self._specs: dict[str, PolicySpec] = {}
        #: the last result, which is reused for clusters that have not changed
        self._managed: dict[ClusterRef, ManagedCluster] = {}
        #: the uid of each cluster in the last result
        self._managed_uids: dict[ClusterRef, str] = {}
        #: when each cluster's last task under an earlier leader was due
        self._last_task_due: dict[ClusterRef, datetime] = {}
        #: by engine, why its clusters cannot be listed
        self.unlisted: dict[str, str] = {}
        #: the engines whose clusters may not be listed
        self._forbidden: set[str] = set()
        #: the BackupPolicies of other operators, and the clusters that name one of them
        self._foreign_policies: set[str] = set()
        self.foreign: set[ClusterRef] = set()
        #: the clusters that were managed, and are now excluded
        self.released: list[FoundCluster] = []
        #: the reasons why policies or clusters could not be read
        self.problems: tuple[str, ...] = ()
        #: every BackupPolicy with the reason why it is invalid, "" if it is valid
        self.policies: Mapping[str, tuple[Json, str]] = {}

    def refresh(self, *, discover: bool = True) -> dict[ClusterRef, ManagedCluster]:
        """Read policies and clusters, and return all clusters that have a policy or have lost it.

        Without `discover`, only the policies are read again.
        """
        problems = list(self._read_policies())
        if discover or not self._by_engine:
            problems += self._discover()
        managed: dict[ClusterRef, ManagedCluster] = {}
        self.released = []
        self.foreign = set()
        for engine, discovered in self._valid_clusters_first():
            candidate = self._with_policy(engine, discovered)
            if candidate is None:
                continue
            first = managed.setdefault(discovered.cluster, candidate)
            if first is not candidate:
                if discovered.problem:
                    problems.append(f"{discovered.cluster}: {discovered.problem}")
                managed[discovered.cluster] = _resolve_duplicate(first, candidate)
        self._managed_uids = {cluster: _uid(managed[cluster].found) for cluster in managed}
        self._managed = {cluster: self._managed[cluster] for cluster in managed}
        self.problems = tuple(problems)
        return managed

    def _valid_clusters_first(self) -> list[tuple[Engine, FoundCluster]]:
        """Return all discovered clusters with their engines, the invalid clusters last.

        An invalid object may name the same cluster as a valid object, and must not take its place.
        """
        return sorted(chain.from_iterable(self._by_engine.values()), key=lambda row: bool(row[1].problem))

    def of(self, namespace: str) -> Mapping[ClusterRef, FoundCluster]:
        """Return all clusters of a namespace, with or without a policy."""
        if self._by_namespace is None:
            self._by_namespace = {}
            for _, discovered in self._valid_clusters_first():
                clusters = self._by_namespace.setdefault(discovered.cluster.namespace, {})
                clusters.setdefault(discovered.cluster, discovered)
        return self._by_namespace.get(namespace, {})

    def policy(self, cluster: ClusterRef) -> ClusterPolicy | None:
        """Return the policy of a cluster, if it has one."""
        return self._managed[cluster].policy if cluster in self._managed else None

    def restore(self, tasks: Iterable[Task]) -> None:
        """Remember from the `tasks` of earlier leaders when each cluster last had one.

        That shows that a cluster was managed, even if it has lost its annotations since.
        """
        self._last_task_due = {}
        for task in tasks:
            if task.cluster:
                self._last_task_due[task.cluster] = max(
                    task.due, self._last_task_due.get(task.cluster, task.due)
                )

    def unseen(self) -> set[ClusterRef]:
        """Return the formerly managed clusters that this leader has never seen.

        They had tasks, but their engine is not installed or has failed every listing. So they may still
        exist.
        """
        return {cluster for cluster in self._last_task_due if cluster.engine not in self._by_engine}

    def sighting(self) -> Sighting:
        """Return which clusters exist, and which of them are protected.

        An engine's last list outlasts a failure of the API server, but not the loss of our right to list.
        """
        policy_names = {
            cluster: managed.policy.policy
            for cluster, managed in self._managed.items()
            if managed.policy.mode is not Mode.DISABLED
        }
        protected = {cluster: name for cluster, name in policy_names.items() if name}
        unassigned = policy_names.keys() - protected.keys()
        unseen = {
            engine: why
            for engine, why in self.unlisted.items()
            if engine in self._forbidden or engine not in self._by_engine
        }
        present = {discovered.cluster for _, discovered in chain.from_iterable(self._by_engine.values())}
        engines = {engine.info.name for engine in self._engines}
        return Sighting(protected, present, unseen, engines, self.unseen(), unassigned)

    def uncovered(self) -> list[FoundCluster]:
        """Return the clusters that have no policy and are not excluded; none while an engine cannot list."""
        if self.unlisted:
            return []
        uncovered = []
        for _, discovered in chain.from_iterable(self._by_engine.values()):
            is_unmanaged = discovered.declared_by and discovered.cluster not in self._managed
            if is_unmanaged and is_uncovered(discovered.annotations):
                uncovered.append(discovered)
        return uncovered

    def _with_policy(self, engine: Engine, discovered: FoundCluster) -> ManagedCluster | None:
        """Return a cluster with its effective policy; None if this operator does not manage it.

        Another operator's cluster is added to `foreign`, and a formerly managed cluster to `released`. The
        last result is reused if the cluster has not changed.
        """
        cluster = discovered.cluster
        declared = discovered.declared_by
        if declared is None:
            return None
        if self._foreign_policies and policy_name(declared.annotations) in self._foreign_policies:
            self.foreign.add(cluster)
            return None
        managed = self._managed.get(cluster)
        if managed is not None and managed.found == discovered:
            return managed
        last_task_due = self._last_task_due.get(cluster)
        # a task from before the object was created belongs to an earlier cluster with this name
        had_tasks = (
            last_task_due is not None and declared.created is not None and last_task_due >= declared.created
        )
        was_managed = had_tasks or self._managed_uids.get(cluster) == declared.uid
        policy = policy_in_effect(engine, discovered, self._specs, was_managed=was_managed)
        if policy is None:
            self._last_task_due.pop(cluster, None)
            if was_managed or declared.annotations.get(f"{PREFIX}managed") == "true":
                self.released.append(discovered)
            return None
        managed = self._managed[cluster] = ManagedCluster(
            discovered, self._search.request(engine, discovered), policy
        )
        return managed

    def _read_policies(self) -> Iterable[str]:
        """Read the BackupPolicies, and yield the problems. An invalid policy keeps its last valid values."""
        try:
            bodies = self._run.kubernetes(Access()).list(POLICIES, "")
        except ApiNotFound:
            self._specs = {}
            self._managed = {}
            self.policies = {}
            missing = not_installed("BackupPolicies")
            yield f"{missing.message}; {missing.hint}"
            return
        except HastewardError as error:
            yield f"the BackupPolicies cannot be read: {error.message}"
            return
        specs = {}
        policies = {}
        self._foreign_policies = set()
        for body in bodies:
            name = str(body["metadata"]["name"])
            if not belongs_to(self._operator_namespace, body["metadata"].get("labels") or {}):
                self._foreign_policies.add(name)
                continue
            policies[name] = body, ""
            try:
                specs[name] = policy_spec(body)
            except HastewardError as error:
                policies[name] = body, error.message
                yield error.message
                if name in self._specs:
                    specs[name] = self._specs[name]
        self.policies = policies
        if specs != self._specs:
            self._specs = specs
            self._managed = {}  # the effective policies must be determined again

    def _discover(self) -> Iterable[str]:
        """List the clusters of all engines, and return the errors. A failing engine keeps its last list."""
        discovered, unread = self._search.all(self._run, self._engines)
        failed = {engine.info.name for engine, _ in unread}
        rows: dict[str, list[tuple[Engine, FoundCluster]]] = {
            engine.info.name: [] for engine in self._engines if engine.info.name not in failed
        }
        for engine, cluster in discovered:
            rows[engine.info.name].append((engine, cluster))
        self._by_engine |= rows
        self._by_namespace = None
        self.unlisted = {}
        self._forbidden = {engine.info.name for engine, reading in unread if isinstance(reading, Forbidden)}
        for engine, reading in unread:
            problem = f"the clusters of {engine.info.name} cannot be listed: {reading.reason}"
            if isinstance(reading, Forbidden):
                problem += _GRANT_HINT
            self.unlisted[engine.info.name] = problem
        return self.unlisted.values()


def _uid(discovered: FoundCluster) -> str:
    return discovered.declared_by.uid if discovered.declared_by else ""


def _resolve_duplicate(first: ManagedCluster, second: ManagedCluster) -> ManagedCluster:
    """Choose which of two objects that declare the same cluster is managed: the first, if it has a policy.

    If the second has an active policy too, a problem (`PolicyGap`) is added to the first, so that users learn
    that the second is not backed up.
    """
    # `policy.policy` is the name of the BackupPolicy
    if not first.policy.policy:
        return second
    other = second.found.declared_by
    if other is None or other == first.found.declared_by:
        return first
    if not second.policy.policy or not second.policy.active:
        return first
    why = second.found.problem or "give it another name"
    gap = PolicyGap(
        "cluster.duplicate", f"{other.name} also declares {first.found.cluster}, and is not backed up: {why}"
    )
    return replace(first, policy=replace(first.policy, gaps=(*first.policy.gaps, gap)))
