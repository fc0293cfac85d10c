"""For a prune by hand: what the jobs and BackupPolicies keep, so that a default removes none of it."""

from __future__ import annotations

import threading
from collections.abc import Sequence
from concurrent.futures import Future
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.app.clusters import Search
from hasteward.builtin.prune.retentions import Key, Retentions, cluster_key, key_of, read_cluster_policies
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.retention_policy import Policy, widened
from hasteward.domain.snapshot import Snapshot

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.prune.retentions import ClusterPolicies

_UNREAD = "so this prune does not keep more than its own options and the jobs say"


@dataclass(frozen=True, slots=True)
class ConfiguredRetention:
    """The retention of a job or BackupPolicy, which `source` names. No `clusters` means all."""

    source: str
    policy: Policy
    clusters: tuple[ClusterRef, ...] = ()


@dataclass(frozen=True, slots=True)
class ByHand:
    """`rules` are the fields of `Policy` that were not given. Kubernetes has `seconds` to answer."""

    rules: tuple[str, ...]
    jobs: tuple[ConfiguredRetention, ...]
    search: Search
    seconds: float

    def retentions(self, run: Execution, given: Policy, backups: Sequence[Snapshot]) -> Retentions:
        """The policy for each cluster of `backups`."""
        policies = dict.fromkeys(map(key_of, backups), given)
        sources: dict[Key, tuple[str, ...]] = {}
        for retention in self.configured(run, backups):
            for key in policies.keys() & (set(map(cluster_key, retention.clusters)) or policies.keys()):
                wider = widened(policies[key], retention.policy, self.rules, run.begun)
                if wider != policies[key]:
                    policies[key], sources[key] = wider, (*sources.get(key, ()), retention.source)
        return Retentions(policies, sources)

    def configured(self, run: Execution, backups: Sequence[Snapshot]) -> tuple[ConfiguredRetention, ...]:
        """The retentions of the jobs and the BackupPolicies."""
        return (*self.jobs, *self._of_policies(run, backups))

    def _of_policies(self, run: Execution, backups: Sequence[Snapshot]) -> list[ConfiguredRetention]:
        try:
            found, warnings = self._read(run)
        except TimeoutError:
            why = f"Kubernetes did not answer within {self.seconds:g} s"
        except HastewardError as error:
            absent = error.code in {"kubeconfig.missing", "resource.not_installed"}
            if absent and not _may_have_policy(run, backups, asked=error.code != "kubeconfig.missing"):
                return []
            why = error.message
        else:
            for code, text in warnings:
                run.warn(code, text)
            keys = set(map(key_of, backups))
            for cluster, policy in found:
                if policy.retention is None and cluster_key(cluster.cluster) in keys:
                    run.warn("policy.unread", f"the retention of {cluster.cluster} is not known, {_UNREAD}")
            # also a suspended one: it says what its owner wants to keep
            return [
                ConfiguredRetention(f"BackupPolicy {policy.policy}", policy.retention, (cluster.cluster,))
                for cluster, policy in found
                if policy.retention
            ]
        run.warn("policy.unread", f"the BackupPolicies could not be read, {_UNREAD}: {why}")
        return []

    def _read(self, run: Execution) -> ClusterPolicies:
        """In a daemon thread: the client retries for minutes, and a credential plugin may wait for ever."""
        answer: Future[ClusterPolicies] = Future()

        def read() -> None:
            try:
                answer.set_result(
                    read_cluster_policies(run, self.search, "and their policies are not applied")
                )
            except HastewardError as error:
                answer.set_exception(error)

        threading.Thread(target=read, daemon=True).start()
        return answer.result(self.seconds)


def _may_have_policy(run: Execution, backups: Sequence[Snapshot], *, asked: bool) -> bool:
    """Whether the operator has made one of them; or, if no API server was `asked`, could have. A host
    without Kubernetes needs no warning.
    """
    in_kubernetes = {name for name, engine in run.plugins.engines.items() if not (asked or engine.info.via)}
    return any(
        backup.tags.schedule_name == "policy" or backup.tags.engine in in_kubernetes for backup in backups
    )
