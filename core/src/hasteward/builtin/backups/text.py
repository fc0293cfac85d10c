"""The text output of `get backups`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint
from hasteward.cli.render.gaps import ways_out
from hasteward.cli.render.prometheus import cluster_labels, gauge
from hasteward.cli.render.units import moment, table
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.gaps import INCOMPLETE, SHRUNK, clipped
from hasteward.domain.units import counted, size
from hasteward.domain.verdict import VerdictResult

if TYPE_CHECKING:
    from hasteward.builtin.backups.request import BackupsData, SnapshotData


def backups(data: BackupsData, paint: Paint, flag: str = "") -> Iterable[str]:
    """One line per snapshot, newest first. `flag` leads to the repository if no setting does."""
    if not data.backups:
        yield "No snapshot matches."
    else:
        yield from _table(data, paint)
    identities = {backup.id: backup.identity for backup in data.backups}
    for last, first in {backup.predecessor: backup for backup in data.backups if backup.predecessor}.items():
        what = "are of a new cluster that is empty or much smaller; the last of the one before"
        if first.identity == identities.get(last):
            what = f"of {first.cluster} hold no data; the last with data"
        yield f"{paint.warn('note')}: from {first.id[:8]} on, the backups {what} is {last[:8]}"
    newest = {gap.id: (backup, gap) for backup in reversed(data.backups) for gap in backup.gaps}
    for backup, gap in (newest[name] for name in data.open_gaps):
        whose = f"of {backup.namespace}/{backup.cluster}, since {moment(gap.since)}"
        yield f"{paint.warn(f'Gap {gap.id}')} {whose}: {gap.text}"
        yield from ways_out(gap, ClusterRef(backup.engine, backup.namespace, backup.cluster).flags + flag)
    if data.damage_found:
        since = "backups that are newer than the last check may be hurt too"
        yield f"{paint.bad('Damage')} was found at {moment(data.damage_found)}; {since}"
        yield f"  next: hasteward check{flag}"


def _table(data: BackupsData, paint: Paint) -> Iterable[str]:
    selected = any(one.selection for one in data.backups)
    rows = [
        (
            one.id[:8],
            moment(one.time),
            _type(one),
            one.namespace,
            one.cluster,
            one.engine,
            size(one.size),
            _proof(one, paint),
            _verified(one, paint),
            *((", ".join(one.selection),) if selected else ()),
        )
        for one in data.backups
    ]
    header = ("ID", "TIME", "TYPE", "NAMESPACE", "CLUSTER", "ENGINE", "SIZE", "PROOF", "VERIFIED")
    yield from table((*header, "SELECTION") if selected else header, rows, right=("SIZE",))


def _type(snapshot: SnapshotData) -> str:
    if snapshot.expires:
        return f"{snapshot.type}, expires {snapshot.expires:%Y-%m-%d}"
    # a member can have a dump and captured files; the file name says which member and which of them
    return (
        snapshot.type if snapshot.type == "backup" else f"{snapshot.type} {snapshot.path.rpartition('/')[2]}"
    )


def _proof(one: SnapshotData, paint: Paint) -> str:
    if one.damaged:
        return paint.bad("damaged")
    flaws = [f"incomplete: {', '.join(one.incomplete)}"] if one.incomplete else []
    gaps = [gap for gap in one.gaps if gap.code != INCOMPLETE]
    for label, accepted in (("gap", False), ("accepted gap", True)):
        names = [
            f"{gap.subject} shrunk".lstrip() if gap.code == SHRUNK else gap.subject or gap.code
            for gap in gaps
            if gap.accepted is accepted
        ]
        if names:
            flaws.append(
                f"{label}: {clipped(names[0], 40)}" if len(names) == 1 else counted(len(names), label)
            )
    if one.proven and flaws:
        return paint.warn(", ".join(("proven", *flaws)))
    return paint.good("proven") if one.proven else paint.warn("unproven")


def _verified(one: SnapshotData, paint: Paint) -> str:
    """The date of the last drill if the snapshot has passed it, else the verdict. Damage outdates both."""
    if one.verdict is None or one.verdict_time is None or one.damaged:
        return paint.dim("-")
    if one.verdict == VerdictResult.VERIFIED:
        return paint.good(f"{one.verdict_time:%Y-%m-%d}")
    return paint.warn("sealed") if one.verdict == VerdictResult.SEALED else paint.bad("differs")


def metrics(data: BackupsData) -> Iterator[str]:
    """The newest proven backup of each cluster that is not known to be damaged."""
    newest: dict[tuple[str, str, str], SnapshotData] = {}
    for one in data.backups:
        if one.proven and not one.damaged and one.type == "backup":
            newest.setdefault((one.engine, one.namespace, one.cluster), one)
    named = [(cluster_labels(one, data.location), one) for one in newest.values()]
    yield from gauge(
        "backup_last_success_timestamp",
        "Time of the newest proven backup.",
        [(labels, one.time.timestamp()) for labels, one in named],
    )
    yield from gauge(
        "backup_size_bytes",
        "Size of the newest proven backup.",
        [(labels, one.size) for labels, one in named if one.size is not None],
    )
    yield from gauge(
        "repository_damage_known",
        "1: a check has found damage that is still there.",
        [({"repository": data.location}, float(data.damage_found is not None))],
    )
