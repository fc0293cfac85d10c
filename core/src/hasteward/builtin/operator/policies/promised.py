"""What the policy of a cluster promises."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime

from hasteward.builtin.operator.policies.rules import ClusterPolicy, Method, PolicyGap
from hasteward.scheduling.promise import POLICY, Breach, Promise, TaskKind
from hasteward.scheduling.schedule import Schedule


def promises(policy: ClusterPolicy) -> Iterator[tuple[Promise, Schedule | None]]:
    """All that a policy promises, with the schedules. Copies have none: they follow the backups."""
    if not policy.active:
        return
    repositories, dumps = policy.repositories, policy.method is not Method.NATIVE
    if policy.backup and policy.method is not Method.DUMP:
        yield Promise(TaskKind.NATIVE), policy.backup
    if policy.backup and dumps and repositories:
        yield from ((Promise(TaskKind.BACKUP, one), policy.backup) for one in repositories)
        yield from ((Promise(TaskKind.COPY, repositories[0], one), None) for one in policy.copy_to)
    if policy.verify and dumps and repositories:
        yield Promise(TaskKind.VERIFY, repositories[0]), policy.verify
    if policy.native_verify:
        yield Promise(TaskKind.NATIVE_VERIFY), policy.native_verify
    for one in policy.upkeep:
        if one.check:
            yield Promise(TaskKind.CHECK, one.repository), one.check
        if one.prune:
            yield Promise(TaskKind.PRUNE, one.repository), one.prune


def gaps(policy: ClusterPolicy, repositories: Collection[str] | None, since: datetime) -> Iterator[Breach]:
    """Why runs that were asked for are not even attempted. `repositories` are the names of those that exist,
    None if they are not known.
    """
    if not policy.active:
        return
    used = {name for promise, _ in promises(policy) for name in (promise.repository, promise.target) if name}
    missing = sorted(used.difference(repositories)) if repositories is not None else []
    for gap in (
        *policy.gaps,
        *(PolicyGap("repository.gone", f"there is no BackupRepository {one}") for one in missing),
    ):
        yield Breach(POLICY, "", since, gap.code, gap.text)
