"""The text output of `prune`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import moment, table
from hasteward.domain.backups.retention_policy import LOG_DAYS
from hasteward.domain.snapshots.pins import DEFAULT_DAYS
from hasteward.domain.suggestion import Hint, with_flags
from hasteward.domain.units import counted

if TYPE_CHECKING:
    from hasteward_commands.prune.request import PruneData, PrunedData, RetentionInEffectData


def prune(data: PruneData, paint: Paint, *, command: str = "") -> Iterable[str]:
    """Yield the policies, and the removed snapshots with the reasons. A dry run also lists the kept ones.

    `command` is the command line of this prune without ``--dry-run``.
    """
    for policy in data.policies:
        yield _policy_line(policy)
    rows = [_row(snapshot, paint.warn("remove")) for snapshot in data.removed]
    if data.dry_run:
        rows += [_row(snapshot, paint.good("keep")) for snapshot in data.kept]
    if rows:
        header = ("TIME", "ID", "TYPE", "NAMESPACE", "CLUSTER", "PROOF", "", "WHY")
        yield from table(header, sorted(rows, reverse=True))
    for logs in data.logs:
        yield f"{logs.cluster}: {logs.text}"
    if data.left_alone:
        yield f"left alone, because no policy is in effect for them: {', '.join(data.left_alone)}"
    yield from _totals(data, paint, command)
    for choice in data.choices:
        yield from indented_hint(choice)
    if data.locked:
        yield f"Object locks were extended for {counted(data.locked, 'file')}"
    if data.lock_error:
        yield f"{paint.bad('error')}: {data.lock_error.message}"
        yield from indented_hint(data.lock_error.hint)


def _totals(data: PruneData, paint: Paint, command: str) -> Iterable[str]:
    """Yield how many snapshots are removed and kept and, after a dry run, the command that confirms it."""
    verb = "stays" if len(data.kept) == 1 else "stay"
    staying = f"{len(data.kept)} {verb}"
    if data.kept_after_loss:
        staying += f" ({data.kept_after_loss} only pinned after losses)"
    if not data.dry_run:
        yield f"{paint.good('Pruned')}: {len(data.removed)} removed, {staying}"
        return
    yield f"Dry run: nothing was changed; {len(data.removed)} would be removed, {staying}."
    if command and data.token:
        if data.removes_any:
            yield "  hint: to remove exactly these, for good"
        else:
            yield "  hint: to delete only data that no snapshot needs"
        yield Hint("  next: ", with_flags(command, confirm=data.token))


def _policy_line(policy: RetentionInEffectData) -> str:
    """Format a policy as ``--keep`` options. Default counts are shown too, because they also keep backups."""
    whose = f" of {policy.cluster}" if policy.cluster else ""
    within = f" --keep-within {policy.within}" if policy.within else ""
    after_loss = "" if policy.after_loss == DEFAULT_DAYS else f" --keep-after-loss {policy.after_loss}"
    logs = "" if policy.logs == LOG_DAYS else f" --keep-logs {policy.logs}"
    raised = f" (raised to the retention of {' and '.join(policy.taken_from)})" if policy.taken_from else ""
    return (
        f"Policy{whose}: --keep-last {policy.last} --keep-daily {policy.daily}"
        f" --keep-weekly {policy.weekly} --keep-monthly {policy.monthly}"
        f" --keep-yearly {policy.yearly}{within}"
        f" --min-backups {policy.min_backups}{after_loss}{logs}{raised}"
    )


def _row(snapshot: PrunedData, action: str) -> tuple[str, ...]:
    """Return the table cells for a snapshot. `action` is "keep" or "remove", with its colour."""
    cluster = snapshot.cluster
    if snapshot.selection:
        cluster += f" ({', '.join(snapshot.selection)})"
    return (
        moment(snapshot.time),
        snapshot.id[:8],
        snapshot.type,
        snapshot.namespace,
        cluster,
        _proof_cell(snapshot),
        action,
        ", ".join(snapshot.reasons),
    )


def _proof_cell(snapshot: PrunedData) -> str:
    if snapshot.damaged:
        return "damaged"
    if snapshot.rejected:
        return "rejected"
    if snapshot.verified:
        return "verified"
    return "proven" if snapshot.proven else "unproven"
