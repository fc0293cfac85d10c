"""Prune in a Job with an older image (4866807c), which has one policy for all clusters and no real token."""

from __future__ import annotations

from dataclasses import replace
from itertools import chain

from hasteward.app.execution import Execution
from hasteward.builtin.backups.request import BackupsRequest
from hasteward.builtin.prune.request import PruneRequest
from hasteward.builtin.prune.retention_sources import ByHand
from hasteward.domain.backups.retention_policy import widen_policy
from hasteward.domain.plan import Plan
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags

#: such a Job gives every prune this token, whatever it removes; it refuses any other token itself
ANY_PRUNE = Plan("prune the repository", ()).token


def with_one_policy(run: Execution, request: PruneRequest, by_hand: ByHand) -> PruneRequest:
    """Return the request with a single policy that keeps what is configured for any of its clusters.

    An older Job cannot apply a retention per cluster, and must not remove a backup that a cluster should
    keep.
    """
    listed = run.perform(BackupsRequest(request.repository, "", request.namespace, request.cluster))
    backups = [
        Snapshot(
            row.id, row.time, row.path, SnapshotTags(row.engine, row.cluster, row.namespace, row.type), ""
        )
        for row in listed.backups
    ]
    policy = request.policy
    retentions = by_hand.retentions(run, request.policy, backups)
    for configured in retentions.policies.values():
        policy = widen_policy(policy, configured, by_hand.rules, run.begun)
    sources = sorted(set(chain.from_iterable(retentions.sources.values())))
    if sources:
        text = f"every cluster of this prune gets the retention of {' and '.join(sources)}"
        run.warn("claim.release", f"the operator's image is older, so {text}")
    return replace(request, policy=policy, by_hand=None)
