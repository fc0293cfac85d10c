"""The retentions of the BackupPolicies, for ``prune``."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from hasteward.app.execution import Execution
from hasteward.domain.backups.retention_policy import ConfiguredRetention, Policy
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.request import Access
from hasteward_operator.policies.reading import read_policies

#: stands for a retention that is not known
_EVERYTHING = Policy(9999, 9999, 9999, 9999, 9999, within="99y", after_loss=9999, logs=9999)


def retentions(
    run: Execution, access: Access, clusters: Callable[[], Sequence[FoundCluster]], *, by_policy: bool
) -> Iterator[ConfiguredRetention]:
    """Yield the retention of each cluster that has a BackupPolicy, and warn of invalid policies.

    With `by_policy` (``prune --by-policy``), the retentions decide what is removed, so suspended and invalid
    clusters are left out. Otherwise they only make a prune keep more, and a suspended policy still
    says what its owner wants to keep. `clusters` lists the clusters to consider.
    """
    policies = read_policies(run.kubernetes(access))
    for text in policies.broken:
        #: A BackupPolicy or an annotation is invalid. `hasteward get policies` lists them.
        run.warn("policy.invalid", text)
    for cluster in clusters():
        policy = policies.of(cluster)
        if policy is None:
            continue
        if by_policy:
            if cluster.problem or not policy.active:
                continue
            for problem in policy.problems:
                run.warn("policy.invalid", f"{cluster.cluster}: {problem}")
        if policy.retention:
            yield ConfiguredRetention(f"BackupPolicy {policy.policy}", policy.retention, (cluster.cluster,))
        elif not by_policy:
            run.warn(
                "policy.unread",
                f"the retention of {cluster.cluster} is not known, so its backups stay; correct its"
                " BackupPolicy, or prune it by hand with every --keep option",
            )
            yield ConfiguredRetention("an unknown BackupPolicy", _EVERYTHING, (cluster.cluster,))
