"""Remember which clusters are protected, and notice when one of them is missing.

A deleted cluster takes its annotations with it. So the status of each BackupPolicy lists its clusters, and a
new leader notices what was deleted while no operator ran.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.ports.kubernetes import Json
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind
from hasteward_operator.policies.missing_clusters import (
    MISSING_FIELD,
    PROTECTED_FIELD,
    FinalBackup,
    MissingCluster,
    first_repository,
    missing_of,
    protected_by,
)

#: An API server may deny for a moment that a kind exists, and a tool may replace an object.
_GRACE = timedelta(minutes=2)
#: A BackupPolicy may be replaced, or deleted together with its clusters. Without it, nobody can accept a
#: loss, so its clusters are watched and reported for only this long.
_AFTER_POLICY = timedelta(hours=1)


@dataclass(frozen=True, slots=True)
class Sighting:
    """What one listing of all engines has shown.

    `protected` has the policy that each cluster names. `present` are all listed clusters. `unseen` says
    for each engine why its clusters cannot be listed. `had_tasks` are clusters of these engines that earlier
    leaders have worked for. `unassigned` are clusters that have lost the annotation with their policy.
    """

    protected: Mapping[ClusterRef, str]
    present: Collection[ClusterRef]
    unseen: Mapping[str, str]
    engines: Collection[str]
    had_tasks: Collection[ClusterRef] = ()
    unassigned: Collection[ClusterRef] = ()

    def why_unseen(self, cluster: ClusterRef) -> str:
        """Return why the listing says nothing about a cluster; "" if it does."""
        if cluster.engine not in self.engines:
            return f"the engine {cluster.engine} is not installed"
        return self.unseen.get(cluster.engine, "")


class Roster:
    """The protected clusters of `namespace` ("" for all). It does no I/O."""

    def __init__(self, namespace: str = "") -> None:
        self._namespace = namespace
        #: the missing clusters whose grace has passed
        self.missing: dict[ClusterRef, MissingCluster] = {}
        #: those whose grace has not
        self._awaited: dict[ClusterRef, MissingCluster] = {}
        #: the name of each cluster's policy, also while it is missing; "" if that is not known
        self._policy_names: dict[ClusterRef, str] = {}
        self._last_backups: dict[ClusterRef, FinalBackup] = {}
        self._policies: Mapping[str, Json] = {}
        #: when each policy was deleted, if that was recently
        self._deleted: dict[str, datetime] = {}
        #: the clusters that have come back, or that need no report any more, since the last `review`
        self._changed: set[ClusterRef] = set()

    def update(self, sighting: Sighting, policies: Mapping[str, Json], now: datetime) -> None:
        """Compare a listing with the clusters that were protected. `policies` are the BackupPolicies."""
        for name in policies.keys() - self._policies.keys():
            self._read_status(name, policies[name])
            self._deleted.pop(name, None)
        self._deleted |= dict.fromkeys(self._policies.keys() - policies.keys(), now)
        self._policies = policies
        for cluster in sighting.had_tasks:
            self._policy_names.setdefault(cluster, "")
        for cluster, policy in (self._policy_names | dict(sighting.protected)).items():
            unseen = sighting.why_unseen(cluster)
            lost_policy = policy in self._deleted and cluster in self._policy_names
            if policy and policy not in policies and not lost_policy:
                self._forget(cluster)  # A cluster that outlives its policy has a report of its own.
            elif unseen or (policy and cluster not in sighting.present):
                self._policy_names[cluster] = policy
                since = now.replace(microsecond=0)
                self._note_missing(MissingCluster(cluster, policy, since, unseen, lost_policy=lost_policy))
            elif cluster in sighting.protected or (policy and cluster in sighting.unassigned):
                self._policy_names[cluster] = policy
                self._end_report(cluster)
            else:
                self._forget(cluster)

    def _read_status(self, name: str, policy: Json) -> None:
        """Take over what an earlier leader has written to a BackupPolicy."""
        for cluster in filter(self._is_ours, protected_by(policy)):
            self._policy_names.setdefault(cluster, name)
        for missing in missing_of(policy):
            if self._is_ours(missing.cluster):
                self._policy_names.setdefault(missing.cluster, name)
                self.missing[missing.cluster] = missing
                self._changed.add(missing.cluster)

    def _is_ours(self, cluster: ClusterRef) -> bool:
        return self._namespace in {"", cluster.namespace}

    def _note_missing(self, seen: MissingCluster) -> None:
        """Start the grace of a missing cluster, or update its report. A person may have accepted it."""
        cluster = seen.cluster
        reported = self.missing.get(cluster)
        if reported is None:
            self._awaited[cluster] = replace(seen, since=self._awaited.get(cluster, seen).since)
            return
        policy = self._policies.get(seen.policy)
        updated = replace(reported, unseen=seen.unseen and reported.unseen, lost_policy=seen.lost_policy)
        if policy and not seen.unseen and reported.is_accepted_by(policy):
            self._forget(cluster)
        elif updated != reported:
            self.missing[cluster] = updated
            self._changed.add(cluster)

    def _end_report(self, cluster: ClusterRef) -> None:
        self._awaited.pop(cluster, None)
        if self.missing.pop(cluster, None):
            self._changed.add(cluster)

    def _forget(self, cluster: ClusterRef) -> None:
        self._end_report(cluster)
        self._policy_names.pop(cluster, None)
        self._last_backups.pop(cluster, None)

    def _forget_policy(self, name: str) -> None:
        del self._deleted[name]
        for cluster, policy in tuple(self._policy_names.items()):
            if policy == name:
                self._forget(cluster)

    def left(self, cluster: ClusterRef, backup: FinalBackup) -> None:
        """Remember the last backup on the object of a cluster that has gone, unless a task tells of one."""
        self._last_backups.setdefault(cluster, backup)

    def task_ended(self, task: Task, outcome: Outcome) -> None:
        """Remember a cluster's last backup. Call this in the order in which the tasks have ended."""
        is_backup = task.kind in {TaskKind.BACKUP, TaskKind.NATIVE} and outcome.is_done
        if not is_backup or task.cluster not in self._policy_names:
            return
        earlier = self._last_backups.get(task.cluster)
        # Only a backup in a repository can be restored by us.
        if task.kind is TaskKind.BACKUP or earlier is None or not earlier.repository:
            self._last_backups[task.cluster] = FinalBackup(
                outcome.begun.replace(microsecond=0), task.repository
            )

    def review(self, now: datetime) -> set[ClusterRef]:
        """Report the clusters whose grace has passed. Return all whose report has changed."""
        for name, deleted in tuple(self._deleted.items()):
            if now - deleted >= _AFTER_POLICY:
                self._forget_policy(name)
        for cluster, awaited in tuple(self._awaited.items()):
            if now - awaited.since >= _GRACE:
                del self._awaited[cluster]
                self.missing[cluster] = replace(
                    awaited,
                    last_backup=self._last_backups.get(cluster),
                    policy_repository=first_repository(self._policies.get(awaited.policy, {})),
                )
                self._changed.add(cluster)
        changed = self._changed
        self._changed = set()
        return changed

    def status_of(self, name: str, policy: Json) -> Json:
        """Return the fields of a BackupPolicy's status that list its clusters.

        Operators for different namespaces may share a policy, so each keeps the entries of the others.
        """
        listed = protected_by(policy) if self._namespace else ()
        protected = [cluster for cluster in listed if not self._is_ours(cluster)]
        protected += [cluster for cluster, policy_name in self._policy_names.items() if policy_name == name]
        missing = [entry for entry in missing_of(policy) if not self._is_ours(entry.cluster)]
        missing += [entry for entry in self.missing.values() if entry.policy == name]
        fields = {
            PROTECTED_FIELD: sorted(map(str, protected)),
            MISSING_FIELD: [entry.row for entry in sorted(missing, key=lambda entry: str(entry.cluster))],
        }
        return {
            field: rows for field, rows in fields.items() if rows or field in (policy.get("status") or {})
        }
