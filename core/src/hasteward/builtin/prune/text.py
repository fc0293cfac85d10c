"""The text output of `prune`."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import moment, table
from hasteward.domain.pins import DEFAULT_DAYS
from hasteward.domain.units import counted

if TYPE_CHECKING:
    from hasteward.builtin.prune.request import PruneData, PrunedData, RetentionInEffectData


def prune(data: PruneData, paint: Paint, *, command: str = "") -> Iterable[str]:
    """The policy, and the removed snapshots with the reasons; in a dry run also those that would be kept.
    `command` is this prune without ``--dry-run``.
    """
    yield from map(_policy, data.policies)
    shown = [(one, paint.warn("remove")) for one in data.removed]
    shown += [(one, paint.good("keep")) for one in data.kept if data.dry_run]
    if shown:
        header = ("TIME", "ID", "TYPE", "NAMESPACE", "CLUSTER", "PROOF", "", "WHY")
        yield from table(header, sorted((_row(*each) for each in shown), reverse=True))
    if data.left_alone:
        yield f"left alone, because no policy is in effect for them: {', '.join(data.left_alone)}"
    stay = f"{len(data.kept)} {'stays' if len(data.kept) == 1 else 'stay'}"
    if data.dry_run:
        yield f"Dry run: nothing was changed; {len(data.removed)} would be removed, {stay}."
        if command and data.token:
            loss = (
                "remove exactly these, for good"
                if data.removed
                else "delete only data that no snapshot needs"
            )
            yield f"  hint: to {loss}"
            yield f"  next: {command} --confirm {data.token}"
    else:
        yield f"{paint.good('Pruned')}: {len(data.removed)} removed, {stay}"
    yield from (line for choice in data.choices for line in indented_hint(choice))
    if data.locked:
        yield f"Object locks were extended for {counted(data.locked, 'file')}"
    if data.lock_error:
        yield f"{paint.bad('error')}: {data.lock_error.message}"
        yield from indented_hint(data.lock_error.hint)


def _policy(one: RetentionInEffectData) -> str:
    """With all defaults, because they keep backups too."""
    whose = f" of {one.cluster}" if one.cluster else ""
    within = f" --keep-within {one.within}" if one.within else ""
    after_loss = "" if one.after_loss == DEFAULT_DAYS else f" --keep-after-loss {one.after_loss}"
    taken = f" (raised to the retention of {' and '.join(one.taken_from)})" if one.taken_from else ""
    return (
        f"Policy{whose}: --keep-last {one.last} --keep-daily {one.daily}"
        f" --keep-weekly {one.weekly} --keep-monthly {one.monthly} --keep-yearly {one.yearly}{within}"
        f" --min-backups {one.min_backups}{after_loss}{taken}"
    )


def _row(one: PrunedData, fate: str) -> tuple[str, ...]:
    proof = "verified" if one.verified else "proven" if one.proven else "unproven"
    cluster = f"{one.cluster} ({', '.join(one.selection)})" if one.selection else one.cluster
    about = (one.type, one.namespace, cluster, "damaged" if one.damaged else proof)
    return moment(one.time), one.id[:8], *about, fate, ", ".join(one.reasons)
