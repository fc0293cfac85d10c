"""List all BackupPolicies, with the clusters that they apply to."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import dataclass, field, fields
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.clusters import Search, discovering_engines
from hasteward.app.output.document import Result
from hasteward.app.output.results import ClusterData
from hasteward.domain.backups.retention_policy import LOG_DAYS
from hasteward.domain.snapshots.pins import DEFAULT_DAYS
from hasteward.ports.request import Access

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.option import Value
    from hasteward.ports.discovery import FoundCluster


@dataclass(frozen=True, slots=True)
class PolicyData(Result):
    """A BackupPolicy. Empty schedules are disabled."""

    name: str
    backup_schedule: str
    triage_schedule: str
    verify_schedule: str
    check_schedule: str
    prune_schedule: str
    time_zone: str
    mode: str
    method: str
    suspend: bool
    repositories: tuple[str, ...]
    copy_to: tuple[str, ...]
    keep_last: int
    keep_daily: int
    keep_weekly: int
    keep_monthly: int
    keep_yearly: int
    keep_within: str
    clusters: tuple[ClusterData, ...]
    native_verify_schedule: str = ""
    keep_after_loss: int = DEFAULT_DAYS
    keep_logs: int = LOG_DAYS
    logs_schedule: str = ""
    logs_may_contain: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class PoliciesData(Result):
    """All policies by name. `problems` are invalid or unreadable policies, annotations and clusters."""

    policies: tuple[PolicyData, ...]
    problems: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PoliciesRequest:
    """List the policies, and their clusters in `namespace` (in all if it is empty)."""

    command: ClassVar[str] = "get policies"
    access: Access = field(default_factory=Access)
    namespace: str = ""
    options: Mapping[str, Mapping[str, Value]] = field(default_factory=dict)

    def perform(self, run: Execution) -> PoliciesData:
        """List the policies with their clusters and problems. No database is contacted."""
        from hasteward_operator.policies.reading import read_policies

        policies = read_policies(run.kubernetes(self.access))
        clusters, problems = self._clusters(run)
        by_policy: dict[str, list[ClusterData]] = defaultdict(list)
        for cluster in clusters:
            policy = policies.of(cluster)
            if policy is None:
                continue
            by_policy[policy.policy].append(ClusterData.of(cluster.cluster))
            problems += [f"{cluster.cluster}: {text}" for text in policy.problems]
        spec_fields = {column.name for column in fields(PolicyData)} - {"name", "clusters"}
        rows = []
        for name, spec in sorted(policies.specs.items()):
            values = {field_name: getattr(spec, field_name) for field_name in spec_fields}
            rows.append(PolicyData(name=name, clusters=tuple(by_policy[name]), **values))
        return PoliciesData(tuple(rows), problems=(*policies.broken, *problems))

    def _clusters(self, run: Execution) -> tuple[list[FoundCluster], list[str]]:
        """Return the clusters of all engines, and a message for each engine whose listing has failed."""
        listed, unread = Search(self.access, self.namespace, self.options).all(run, discovering_engines(run))
        problems = [
            f"the clusters of {engine.info.name} are not known: {failure.reason}"
            for engine, failure in unread
        ]
        return [cluster for _, cluster in listed], problems
