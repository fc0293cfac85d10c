"""Summarize the policy of a cluster, its last backups and its next run."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.document import Result
from hasteward.builtin.operator.policies.rules import PREFIX, ClusterPolicy
from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Absent, Known, Reading, Unread

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.operator.policies.reading import Policies
    from hasteward.ports.discovery import FoundCluster
    from hasteward.ports.request import Access

#: with much earlier times, schedules cannot be computed
_FIRST_YEAR = 1970


@dataclass(frozen=True, slots=True)
class ClusterPolicyData(Result):
    """The policy of a cluster. `name` is empty if the cluster no longer has one. `managed` says whether an
    operator carries it out.

    `last_backup`, `last_native_backup` (made by the database's operator) and `last_verified` are annotations
    that hasteward's operator has written. `next_run` is when `next_command` is due, null if nothing is due or
    it is not known. `problems` are invalid values.
    """

    name: str = ""
    mode: str = ""
    suspended: bool = False
    managed: bool = False
    last_backup: datetime | None = None
    last_native_backup: datetime | None = None
    last_verified: datetime | None = None
    next_run: datetime | None = None
    next_command: str = ""
    problems: tuple[str, ...] = ()


def policies_for(run: Execution, access: Access, found: Sequence[FoundCluster]) -> Reading[Policies]:
    """The BackupPolicies. If no cluster refers to one, they are not read, so that no right is needed."""
    if not any(_annotation(one, "policy") for one in found):
        return Absent("no cluster names a policy")
    # imports pydantic, which is slow and only needed for policies
    from hasteward.builtin.operator.policies.reading import read_policies

    try:
        return Known(read_policies(run.kubernetes(access)), "the API server")
    except HastewardError as error:
        return Unread(error.message)


def policy_data(found: FoundCluster, policies: Reading[Policies], now: datetime) -> ClusterPolicyData | None:
    """The policy of a cluster; None if it has none and never had one."""
    policy = policies.value.of(found) if isinstance(policies, Known) else None
    if policy is not None:
        due, command = _next(policy, now)
        data = ClusterPolicyData(policy.policy, policy.mode.value, policy.suspended, problems=policy.problems)
        return replace(_with_times(data, found), next_run=due, next_command=command)
    if isinstance(policies, Unread) and (name := _annotation(found, "policy")):
        due = annotated_time(found, "next-backup")
        data = _with_times(ClusterPolicyData(name), found)
        return replace(data, next_run=due, next_command="backup" if due else "")
    data = replace(_with_times(ClusterPolicyData(), found), managed=False)
    return None if data == ClusterPolicyData() else data


def _with_times(data: ClusterPolicyData, found: FoundCluster) -> ClusterPolicyData:
    return replace(
        data,
        managed=_annotation(found, "managed") == "true",
        last_backup=annotated_time(found, "last-backup"),
        last_native_backup=annotated_time(found, "last-native-backup"),
        last_verified=annotated_time(found, "last-verify"),
    )


def _next(policy: ClusterPolicy, now: datetime) -> tuple[datetime | None, str]:
    """The next backup or drill."""
    if not policy.active:
        return None, ""
    schedules = ((policy.backup, "backup"), (policy.verify, "verify"))
    times = [(schedule.next(now), command) for schedule, command in schedules if schedule]
    return min(times, default=(None, ""))


def _annotation(found: FoundCluster, name: str) -> str:
    return found.declared_by.annotations.get(PREFIX + name, "").strip() if found.declared_by else ""


def annotated_time(found: FoundCluster, name: str) -> datetime | None:
    """The time in an annotation of the cluster's object; None if it is missing or invalid."""
    try:
        time = datetime.fromisoformat(_annotation(found, name))
    except ValueError:
        return None
    return time if time.tzinfo and time.year >= _FIRST_YEAR else None
