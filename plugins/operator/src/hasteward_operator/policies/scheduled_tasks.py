"""What the policy of a cluster promises."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime

from hasteward_monitoring.scheduling.promise import POLICY, TEST_KINDS, Breach, Promise, TaskKind
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_monitoring.scheduling.tasks import Task
from hasteward_operator.policies.rules import ClusterPolicy, Method, PolicyGap


def promises(policy: ClusterPolicy) -> Iterator[tuple[Promise, Schedule | None]]:
    """Yield each recurring task of a policy with its schedule. Copies have none: they follow the backups."""
    if not policy.active:
        return
    if policy.backup and policy.method is not Method.DUMP:
        yield Promise(TaskKind.NATIVE), policy.backup
    if policy.repositories and policy.method is not Method.NATIVE:
        yield from _dump_promises(policy)
    if policy.native_verify and not policy.saves_logs:
        yield Promise(TaskKind.NATIVE_VERIFY), policy.native_verify
    for maintenance in policy.upkeep:
        if maintenance.check:
            yield Promise(TaskKind.CHECK, maintenance.repository), maintenance.check
        if maintenance.prune:
            yield Promise(TaskKind.PRUNE, maintenance.repository), maintenance.prune


def _dump_promises(policy: ClusterPolicy) -> Iterator[tuple[Promise, Schedule | None]]:
    """Yield a backup to each repository, and the copies, logs and tests, which use the first one."""
    first_repository = policy.repositories[0]
    if policy.backup:
        for repository in policy.repositories:
            yield Promise(TaskKind.BACKUP, repository), policy.backup
        for target in policy.copy_to:
            yield Promise(TaskKind.COPY, first_repository, target), None
    if policy.logs:
        yield Promise(TaskKind.LOGS, first_repository), policy.logs
    if policy.verify:
        yield Promise(TaskKind.VERIFY, first_repository), policy.verify
    if policy.native_verify and policy.saves_logs:
        yield Promise(TaskKind.NATIVE_VERIFY, first_repository), policy.native_verify


def deadline_of(task: Task, policy: ClusterPolicy | None, now: datetime) -> datetime | None:
    """Return when a scheduled restore test that begins `now` must have ended; None for any other task."""
    if policy is None or task.kind not in TEST_KINDS:
        return None
    schedule = dict(promises(policy)).get(task.promise)
    return schedule.deadline(now) if schedule else None


def policy_breaches(
    policy: ClusterPolicy, repositories: Collection[str] | None, since: datetime
) -> Iterator[Breach]:
    """Yield the reasons why runs of a policy are not even attempted: invalid values or missing repositories.

    `repositories` are the names of the existing BackupRepositories, or None if they are not known.
    """
    if not policy.active:
        return
    for gap in policy.gaps:
        yield Breach(POLICY, "", since, gap.code, gap.text)
    if repositories is None:
        return
    used = set()
    for promise, _ in promises(policy):
        used |= {promise.repository, promise.target}
    used.discard("")
    for name in sorted(used.difference(repositories)):
        gap = PolicyGap("repository.gone", f"there is no BackupRepository {name}")
        yield Breach(POLICY, "", since, gap.code, gap.text)
