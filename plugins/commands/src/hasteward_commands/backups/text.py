"""The text output of `get backups`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING

from hasteward.cli.paint import Paint
from hasteward.cli.render.units import moment, table
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.gaps import FORKED, INCOMPLETE, REJECTED, SHRUNK, truncate_text
from hasteward.domain.snapshots.identity import describe
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward.domain.units import counted, size
from hasteward_commands.gap_text import gap_advice
from hasteward_commands.hold_output import holds_text
from hasteward_monitoring.prometheus import cluster_labels, gauge

if TYPE_CHECKING:
    from hasteward_commands.backups.request import BackupsData, SnapshotData
    from hasteward_commands.gap_output import GapData


def backups(data: BackupsData, paint: Paint, flag: str = "") -> Iterable[str]:
    """Yield one line per snapshot, newest first, then the saved logs, notes, open gaps and known damage.

    `flag` is appended to suggested commands. It names the repository if no setting does.
    """
    if not data.backups:
        yield "No snapshot matches."
    else:
        yield from _table(data, paint)
    yield from _log_lines(data, paint)
    yield from _successor_notes(data, paint)
    yield from _open_gap_lines(data, paint, flag)
    if data.damage_found:
        caveat = "backups that are newer than the last check may be affected too"
        yield f"{paint.bad('Damage')} was found at {moment(data.damage_found)}; {caveat}"
        yield Hint("  next: ", Suggestion("check", flag))


def _log_lines(data: BackupsData, paint: Paint) -> Iterator[str]:
    """Yield a line for each period of saved logs. Identifiers tell servers with one name apart."""
    for logs in data.logs:
        same_name = [other for other in data.logs if other.cluster == logs.cluster]
        has_namesake = logs.identity and any(other.identity != logs.identity for other in same_name)
        server = f" ({describe(logs.identity)})" if has_namesake else ""
        period = "nothing can be recovered"
        if logs.since and logs.until:
            period = f"from {moment(logs.since)} to {moment(logs.until)}"
        if logs.backup and logs is not same_name[0]:
            period += f", with --snapshot {logs.backup[:8]}"
        broken = f"; {paint.bad('broken')}: {logs.broken}" if logs.broken else ""
        yield f"Saved logs of {logs.cluster}{server}: {period}{broken}"


def _successor_notes(data: BackupsData, paint: Paint) -> Iterator[str]:
    """Yield a note for each cluster that was emptied or recreated, naming its last backup with data."""
    identities = {backup.id: backup.identity for backup in data.backups}
    # Each backup since such a change has the last backup before it as its `predecessor`.
    # They are sorted newest first, so the dict keeps the first backup after the change.
    first_successors = {backup.predecessor: backup for backup in data.backups if backup.predecessor}
    for predecessor, first in first_successors.items():
        if first.identity == identities.get(predecessor):
            change = f"of {first.cluster} hold no data; the last with data"
        else:
            change = "are of a new cluster that is empty or much smaller; the last of the one before"
        yield f"{paint.warn('note')}: from {first.id[:8]} on, the backups {change} is {predecessor[:8]}"


def _open_gap_lines(data: BackupsData, paint: Paint, flag: str) -> Iterator[str]:
    """Yield each open gap as its newest backup describes it, with the commands that resolve it."""
    newest = {}
    for backup in reversed(data.backups):
        for gap in backup.gaps:
            newest[gap.id] = (backup, gap)
    for gap_id in data.open_gaps:
        backup, gap = newest[gap_id]
        origin = f"of {backup.namespace}/{backup.cluster}, since {moment(gap.since)}"
        yield f"{paint.warn(f'Gap {gap.id}')} {origin}: {gap.text}"
        yield from gap_advice(
            gap, Flags(ClusterRef(backup.engine, backup.namespace, backup.cluster).flags, flag)
        )


def _table(data: BackupsData, paint: Paint) -> Iterable[str]:
    """Yield the table of snapshots. The columns SELECTION and HELD appear only if a snapshot needs them."""
    header = ["ID", "TIME", "TYPE", "NAMESPACE", "CLUSTER", "ENGINE", "SIZE", "PROOF", "VERIFIED"]
    has_selections = any(snapshot.selection for snapshot in data.backups)
    if has_selections:
        header.append("SELECTION")
    has_holds = any(snapshot.holds for snapshot in data.backups)
    if has_holds:
        header.append("HELD")
    rows = []
    for snapshot in data.backups:
        row = [
            snapshot.id[:8],
            moment(snapshot.time),
            _type_cell(snapshot),
            snapshot.namespace,
            snapshot.cluster,
            snapshot.engine,
            size(snapshot.size),
            _proof_cell(snapshot, paint),
            _verified_cell(snapshot, paint),
        ]
        if has_selections:
            row.append(", ".join(snapshot.selection))
        if has_holds:
            row.append(holds_text(snapshot.holds))
        rows.append(row)
    yield from table(header, rows, right=("SIZE",))


def _type_cell(snapshot: SnapshotData) -> str:
    if snapshot.expires:
        kind = snapshot.reason or snapshot.type
        return kind if snapshot.holds else f"{kind}, expires {snapshot.expires:%Y-%m-%d}"
    if snapshot.type in {"backup", "base", "imported"}:
        return snapshot.type
    # The file name tells the member, and whether this is its dump or its captured files.
    file_name = snapshot.path.rpartition("/")[2]
    return f"{snapshot.type} {file_name}"


def _proof_cell(snapshot: SnapshotData, paint: Paint) -> str:
    """Return "damaged", "unproven", "rejected", or "proven" followed by any incomplete databases and gaps."""
    if snapshot.damaged:
        return paint.bad("damaged")
    if not snapshot.proven:
        return paint.warn("unproven")
    if any(gap.code == REJECTED for gap in snapshot.gaps):
        return paint.bad("rejected")
    flaws = [f"incomplete: {', '.join(snapshot.incomplete)}"] if snapshot.incomplete else []
    if fork := next((gap for gap in snapshot.gaps if gap.code == FORKED), None):
        label = "given up" if fork.accepted else "branch"
        flaws.append(f"{label}: {truncate_text(snapshot.branch, 40)}")
    gaps = [gap for gap in snapshot.gaps if gap.code not in {INCOMPLETE, FORKED}]
    for label, accepted in (("gap", False), ("accepted gap", True)):
        names = [_gap_name(gap) for gap in gaps if gap.accepted is accepted]
        if len(names) == 1:
            flaws.append(f"{label}: {truncate_text(names[0], 40)}")
        elif names:
            flaws.append(counted(len(names), label))
    if flaws:
        return paint.warn(", ".join(("proven", *flaws)))
    return paint.good("proven")


def _gap_name(gap: GapData) -> str:
    if gap.code == SHRUNK:
        return f"{gap.subject} shrunk".lstrip()
    return gap.subject or gap.code


def _verified_cell(snapshot: SnapshotData, paint: Paint) -> str:
    """Return the date of the last restore test if the snapshot passed it, otherwise its verdict.

    An untested snapshot gets "-". So does a damaged snapshot, because its verdict no longer holds.
    """
    if snapshot.verdict is None or snapshot.verdict_time is None or snapshot.damaged:
        return paint.dim("-")
    if snapshot.verdict == VerdictResult.VERIFIED:
        return paint.good(f"{snapshot.verdict_time:%Y-%m-%d}")
    return paint.bad("differs") if snapshot.verdict == VerdictResult.DIFFERS else paint.warn(snapshot.verdict)


def metrics(data: BackupsData) -> Iterator[str]:
    """Yield Prometheus gauges for each cluster's newest proven, undamaged backup, and for known damage."""
    newest: dict[tuple[str, str, str], SnapshotData] = {}
    for backup in data.backups:
        if backup.proven and not backup.damaged and backup.type == "backup":
            newest.setdefault((backup.engine, backup.namespace, backup.cluster), backup)
    labelled = [(cluster_labels(backup, data.location), backup) for backup in newest.values()]
    yield from gauge(
        "backup_last_success_timestamp",
        "Time of the newest proven backup.",
        [(labels, backup.time.timestamp()) for labels, backup in labelled],
    )
    yield from gauge(
        "backup_size_bytes",
        "Size of the newest proven backup.",
        [(labels, backup.size) for labels, backup in labelled if backup.size is not None],
    )
    yield from gauge(
        "repository_damage_known",
        "1: a check has found damage that is still there.",
        [({"repository": data.location}, float(data.damage_found is not None))],
    )
