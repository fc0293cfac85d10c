"""The text output of `get policies`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.render.units import table

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint
    from hasteward_operator.policies.request import PoliciesData, PolicyData


_HEADER = ("NAME", "BACKUP", "TRIAGE", "MODE", "REPOSITORIES", "CLUSTERS")
_WIDE_HEADER = (*_HEADER, "VERIFY", "CHECK", "PRUNE", "ZONE", "METHOD", "COPY TO", "KEEP")


def policies(data: PoliciesData, paint: Paint, *, wide: bool = False) -> Iterable[str]:
    """Yield a table with a line for each policy, and then the problems."""
    header: tuple[str, ...] = _WIDE_HEADER if wide else _HEADER
    has_logs = any(policy.logs_schedule for policy in data.policies)
    if has_logs:
        header += ("LOGS",)
    rows = []
    for policy in data.policies:
        cells = _cells(policy, paint)
        if wide:
            cells += _wide_cells(policy)
        if has_logs:
            cells += (policy.logs_schedule or "-",)
        rows.append(cells)
    if rows:
        yield from table(header, rows, right=("CLUSTERS",))
    else:
        yield "No BackupPolicy was found."
    for text in data.problems:
        yield f"{paint.warn('problem')} {text}"


def _cells(policy: PolicyData, paint: Paint) -> tuple[str, ...]:
    """Return the table cells that are always shown for a policy."""
    return (
        policy.name,
        policy.backup_schedule or "-",
        policy.triage_schedule or "-",
        paint.warn("suspended") if policy.suspend else policy.mode,
        ",".join(policy.repositories) or "-",
        str(len(policy.clusters)),
    )


def _wide_cells(policy: PolicyData) -> tuple[str, ...]:
    """Return the table cells that ``--output wide`` adds for a policy."""
    counts = {
        "last": policy.keep_last,
        "daily": policy.keep_daily,
        "weekly": policy.keep_weekly,
        "monthly": policy.keep_monthly,
        "yearly": policy.keep_yearly,
    }
    keep = [f"{count} {name}" for name, count in counts.items() if count]
    if policy.keep_within:
        keep.append(f"within {policy.keep_within}")
    if policy.logs_schedule:
        keep.append(f"{policy.keep_logs} days of logs")
    verify_schedules = []
    if policy.verify_schedule:
        verify_schedules.append(policy.verify_schedule)
    if policy.native_verify_schedule:
        verify_schedules.append(f"{policy.native_verify_schedule} (native)")
    return (
        ", ".join(verify_schedules) or "-",
        policy.check_schedule or "-",
        policy.prune_schedule or "-",
        policy.time_zone,
        policy.method,
        ",".join(policy.copy_to) or "-",
        ", ".join(keep),
    )
