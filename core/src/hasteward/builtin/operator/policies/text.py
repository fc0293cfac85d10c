"""The text output of `get policies`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.render.units import table

if TYPE_CHECKING:
    from hasteward.builtin.operator.policies.request import PoliciesData, PolicyData
    from hasteward.cli.paint import Paint


def policies(data: PoliciesData, paint: Paint, *, wide: bool = False) -> Iterable[str]:
    """One line per policy, then the problems."""
    if data.policies:
        header = ("NAME", "BACKUP", "TRIAGE", "MODE", "REPOSITORIES", "CLUSTERS")
        rows = [(*_told(one, paint), *(_more(one) if wide else ())) for one in data.policies]
        yield from table((*header, *(_WIDE if wide else ())), rows, right=("CLUSTERS",))
    else:
        yield "No BackupPolicy was found."
    for text in data.problems:
        yield f"{paint.warn('problem')} {text}"


_WIDE = ("VERIFY", "CHECK", "PRUNE", "ZONE", "METHOD", "COPY TO", "KEEP")


def _told(one: PolicyData, paint: Paint) -> tuple[str, ...]:
    return (
        one.name,
        one.backup_schedule or "-",
        one.triage_schedule or "-",
        paint.warn("suspended") if one.suspend else one.mode,
        ",".join(one.repositories) or "-",
        str(len(one.clusters)),
    )


def _more(one: PolicyData) -> tuple[str, ...]:
    counts = {
        "last": one.keep_last,
        "daily": one.keep_daily,
        "weekly": one.keep_weekly,
        "monthly": one.keep_monthly,
        "yearly": one.keep_yearly,
    }
    keep = [f"{count} {name}" for name, count in counts.items() if count]
    native = one.native_verify_schedule and f"{one.native_verify_schedule} (native)"
    return (
        ", ".join(filter(None, (one.verify_schedule, native))) or "-",
        one.check_schedule or "-",
        one.prune_schedule or "-",
        one.time_zone,
        one.method,
        ",".join(one.copy_to) or "-",
        ", ".join([*keep, *([f"within {one.keep_within}"] if one.keep_within else [])]),
    )
