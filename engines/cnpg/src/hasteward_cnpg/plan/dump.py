"""Formats the plan of a dump. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import ClusterRef, Plan, Step
from hasteward_cnpg.facts.capacity import rounded_size


def dump_plan(
    cluster: ClusterRef,
    *,
    member: str,
    why: str,
    databases: Sequence[tuple[str, int]],
    excluded: Sequence[str],
    doubt: str,
) -> Plan:
    """Return the plan that is shown before `member` is dumped; `why` is the reason for choosing that member.

    `databases` are names with their size on disk, as an estimate. `doubt` says why the member may lack the
    latest data, or is "".
    """
    total = sum(size for _, size in databases)
    steps = [
        Step(f"read roles, memberships and tablespaces from {member} ({why})"),
        *(Step(f"dump database {name} (about {rounded_size(size)} on disk)") for name, size in databases),
    ]
    notes = [
        f"about {rounded_size(total)} on disk in {len(databases)} databases; nothing is written in the pod"
    ]
    if excluded:
        notes.append(f"not dumped: {', '.join(excluded)} (closed to connections, or left by a restore)")
    if doubt:
        notes.append(f"it is not proven that {member} has the latest data: {doubt}")
    title = f"dump {cluster.namespace}/{cluster.name} from {member}"
    return Plan(title, tuple(steps), notes=tuple(notes))
