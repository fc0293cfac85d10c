"""What the BackupPolicies keep."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from hasteward.app.execution import Execution
from hasteward.builtin.operator.policies.reading import read_policies
from hasteward.builtin.prune.configured import UNREAD
from hasteward.domain.retention_policy import ConfiguredRetention
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.request import Access


def retentions(
    run: Execution, access: Access, clusters: Callable[[], Sequence[FoundCluster]], *, by_policy: bool
) -> Iterator[ConfiguredRetention]:
    """That of each cluster. A suspended policy removes nothing, but says what its owner wants to keep."""
    policies = read_policies(run.kubernetes(access))
    for text in policies.broken:
        run.warn("policy.invalid", text)
    for found in clusters():
        policy = policies.of(found)
        if policy is None or (by_policy and (found.problem or not policy.active)):
            continue
        for problem in policy.problems if by_policy else ():
            run.warn("policy.invalid", f"{found.cluster}: {problem}")
        if policy.retention:
            yield ConfiguredRetention(f"BackupPolicy {policy.policy}", policy.retention, (found.cluster,))
        elif not by_policy:
            run.warn("policy.unread", f"the retention of {found.cluster} is not known, {UNREAD}")
