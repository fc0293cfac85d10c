"""The text output of `get status`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import astuple
from datetime import datetime
from itertools import groupby
from typing import TYPE_CHECKING

from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.units import moment, table
from hasteward.domain.suggestion import Hint
from hasteward.domain.units import short_age
from hasteward_commands.fleet import text as fleet_text
from hasteward_commands.status.possible_loss import loss_cell, loss_lines
from hasteward_commands.status.reasons import UNLISTED
from hasteward_commands.status.recoverable import recoverable_lines
from hasteward_commands.triage.merging import clauses_of
from hasteward_commands.triage.state import TriageState
from hasteward_monitoring.prometheus import gauge
from hasteward_monitoring.scheduling.attention import DAMAGED, GAP, HEALTH
from hasteward_monitoring.scheduling.metric_families import RECOVERY_POINT
from hasteward_monitoring.scheduling.possible_loss import LossExtent, recovery_point
from hasteward_monitoring.scheduling.promise import TaskKind

if TYPE_CHECKING:
    from hasteward.app.output.results import ClusterData
    from hasteward.cli.paint import Paint
    from hasteward_commands.status.reasons import ReasonData
    from hasteward_commands.status.results import ClusterStatusData, StatusData
    from hasteward_monitoring.promises import ClusterPolicyData

_HEADER = ("NAMESPACE", "CLUSTER", "ENGINE", "STATUS")
_MEMBER_HEADER = ("HEALTHY", "PRIMARY")
_SCHEDULE_HEADER = ("LAST BACKUP", "LAST TEST", "NEXT RUN")
_WIDE_HEADER = ("POLICY", "MODE")
_LOGS = TaskKind.LOGS.value
#: the codes of the reasons that the fleet's table and the lines below it already show
_SHOWN_BY_FLEET = {
    "backup.late",
    "backup.missing",
    "copy.late",
    DAMAGED,
    "repository.empty",
    "repository.unread",
}


def status(data: StatusData, paint: Paint, *, wide: bool = False) -> Iterable[str]:
    """Yield a line for each cluster, the reasons with their commands, and what is not covered or listed."""
    if data.fleet is not None:
        gaps = {(reason.cluster, reason.repository) for reason in data.reasons if reason.about == GAP}
        logs = {
            (reason.cluster, reason.repository): reason.summary
            for reason in data.reasons
            if reason.about == _LOGS
        }
        yield from fleet_text.fleet(data.fleet, data.time, paint, wide=wide, gaps=gaps, logs=logs)
        reasons = [reason for reason in data.reasons if reason.code not in _SHOWN_BY_FLEET]
        yield from _reason_lines(reasons, data, paint)
        yield from _note_lines(data, paint)
        return
    if data.clusters and data.repository:
        yield paint.dim(f"Backups and logs in {data.repository} only:")
    if data.clusters:
        yield from _table(data, paint, wide=wide)
    elif any(engine.asked for engine in data.unlisted):
        yield "The clusters could not be listed."
    else:
        yield "No cluster was found."
    shown_as_unlisted = {(UNLISTED, engine.reason) for engine in data.unlisted}
    reasons = [reason for reason in data.reasons if (reason.code, reason.message) not in shown_as_unlisted]
    yield from _reason_lines(reasons, data, paint)
    yield from _policy_warnings(data, paint)
    yield from _uncovered_lines(data, paint)
    yield from _note_lines(data, paint)
    for note in data.machine_notes:
        yield f"{paint.dim(note.summary)}: {note.message}"
        yield from indented_hint(note.hint)
    yield from _unlisted_lines(data, paint)
    selected = {each.cluster for each in data.recoverable}
    for row in data.clusters:
        if row.cluster in selected:
            yield from loss_lines(f"{row.cluster.namespace}/{row.cluster.name}", row.possible_loss, paint)
    yield from recoverable_lines(data.recoverable, paint)


def _uncovered_lines(data: StatusData, paint: Paint) -> Iterable[str]:
    """Yield a line for everything that no backup covers. Consecutive lines share their hint."""
    for command, group in groupby(data.uncovered, lambda uncovered: uncovered.next):
        for uncovered in group:
            yield f"{paint.warn('not covered')} {uncovered.name}: {uncovered.message}"
        yield from indented_hint(command)


def _note_lines(data: StatusData, paint: Paint) -> Iterable[str]:
    """Yield a line for each note. Notes with the same remedy share it."""
    by_hint = sorted(data.notes, key=lambda note: note.hint)
    for hint, group in groupby(by_hint, lambda note: note.hint):
        for note in group:
            yield f"{paint.dim(note.summary)} {note.cluster.namespace}/{note.cluster.name}: {note.message}"
        yield from indented_hint(hint)


def _unlisted_lines(data: StatusData, paint: Paint) -> Iterable[str]:
    """Yield a line for each engine whose clusters are not listed, and then each distinct hint."""
    for engine in data.unlisted:
        # Only a failed attempt is a warning. An engine that cannot list clusters was not `asked`.
        mark = paint.warn if engine.asked else paint.dim
        yield f"{mark('not listed')} {engine.engine}: {engine.reason}"
    for hint in dict.fromkeys(engine.next for engine in data.unlisted if engine.next):
        yield Hint("  hint: ", hint)


def _table(data: StatusData, paint: Paint, *, wide: bool) -> Iterable[str]:
    """Return the table of clusters. The columns for members and schedules appear only if they are of use."""
    # The reasons are sorted worst first, so in reverse the worst is stored last.
    worst_reasons = {reason.cluster: reason for reason in reversed(data.reasons)}
    shows_members = not all(_is_only_backed_up(row) for row in data.clusters)
    shows_schedule = wide or any(row.policy or row.last_backup for row in data.clusters)
    saved_columns = _saved_data_columns(data, paint, wide=wide)
    is_starting = any(note.code == "timer.starting" for note in data.machine_notes)
    header = list(_HEADER)
    if shows_members:
        header += _MEMBER_HEADER
    if shows_schedule:
        header += _SCHEDULE_HEADER
    header += saved_columns
    if wide:
        header += _WIDE_HEADER
    rows = []
    for row in data.clusters:
        state, reason = _status_cells(row, worst_reasons.get(row.cluster), paint, is_starting=is_starting)
        cells = [row.cluster.namespace, row.cluster.name, row.cluster.engine, state]
        if shows_members:
            cells += _member_cells(row)
        if shows_schedule:
            cells += _schedule_cells(row, data.time, wide=wide)
        cells += (cell_of(row) for cell_of in saved_columns.values())
        if wide:
            cells += _policy_cells(row.policy)
        rows.append((*cells, reason))
    return table((*header, "REASON"), rows)


def _saved_data_columns(
    data: StatusData, paint: Paint, *, wide: bool
) -> dict[str, Callable[[ClusterStatusData], str]]:
    """Return the columns LOGS and WOULD LOSE, each with what formats its cells, if a row has a value."""
    columns: dict[str, Callable[[ClusterStatusData], str]] = {}
    if any(row.logs_until for row in data.clusters):
        columns["LOGS"] = lambda row: _last_run_cell(row.logs_until, None, data.time, wide=wide)
    if any(row.possible_loss.places for row in data.clusters):
        columns["WOULD LOSE"] = lambda row: loss_cell(row.possible_loss, data.time, paint, wide=wide)
    return columns


def _is_only_backed_up(row: ClusterStatusData) -> bool:
    """Return whether the row is data that this machine backs up but does not triage, such as a directory.

    Such a row has no members and no health, so the table shows only whether it is protected by backups.
    """
    if row.state != TriageState.UNTRIAGED:
        return False
    if row.policy:
        # A BackupPolicy in Kubernetes has a name. The schedule of a job or a crontab has none.
        return not row.policy.name
    name_in_configuration = row.table
    return bool(name_in_configuration)


def _status_cells(
    row: ClusterStatusData, worst: ReasonData | None, paint: Paint, *, is_starting: bool
) -> tuple[str, str]:
    """Return the cells STATUS and REASON, from the cluster's `worst` reason or else from its triage.

    A cluster that is only backed up has no health, so its status says whether it is protected. While a new
    timer `is_starting`, the lack of a backup needs no attention, but protects nothing.
    """
    # A health problem is shown further down in the triage's own words, if the triage has given any.
    if worst and (worst.about != HEALTH or not row.reason):
        state = row.state
        if _is_only_backed_up(row):
            state = "unknown" if worst.unread else "at-risk"
        return paint.warn(state), paint.bad(worst.summary)
    if _is_only_backed_up(row):
        if is_starting and row.policy and not (row.last_backup or row.policy.last_backup):
            return paint.warn("pending"), "no backup yet"
        state = paint.good("protected") if row.policy and row.policy.managed else paint.dim("unscheduled")
        return state, ""
    marks: dict[str, Callable[[str], str]] = {
        TriageState.HEALTHY: paint.good,
        TriageState.UNHEALTHY: paint.bad,
        TriageState.SPLIT_BRAIN: paint.bad,
        TriageState.UNTRIAGED: paint.dim,
    }
    mark = marks.get(row.state, paint.warn)
    return mark(row.state), clauses_of(row.reason)[0]  # `triage` shows all of them


def _reason_lines(reasons: Sequence[ReasonData], data: StatusData, paint: Paint) -> Iterable[str]:
    """Yield a paragraph for each reason, without repeating the table or an earlier hint."""
    broken_promises = {(broken.cluster, broken.obstacle) for broken in data.broken}
    in_table = {(row.cluster, f"health.{row.state}") for row in data.clusters}
    shown_hints: set[str] = set()
    for reason in reasons:
        key = (reason.cluster, reason.code)
        if key in in_table:
            yield Hint("Look at it: ", reason.next)
            continue
        if reason.cluster and reason.code == "repository.unread":
            continue  # the repository has the same reason
        yield from _reason_heading(reason, paint, is_broken_promise=key in broken_promises)
        if reason.last_good:
            what = {GAP: "backup", _LOGS: "log backup"}.get(reason.about, reason.about)
            yield f"  last good {what}: {moment(reason.last_good)}"
        yield Hint("  next: ", reason.next)
        if reason.hint not in shown_hints:
            yield from indented_hint(reason.hint)
            shown_hints.add(reason.hint)


def _reason_heading(reason: ReasonData, paint: Paint, *, is_broken_promise: bool) -> Iterable[str]:
    """Yield the lines that name the cluster or repository of a reason, and say what has happened."""
    cluster = reason.cluster
    message = " ".join(reason.message.split())
    repository = f"repository {reason.repository}" if reason.repository else ""
    subject = f"{cluster.namespace}/{cluster.name}" if cluster else repository
    if is_broken_promise:
        yield f"{paint.bad('not kept')} {subject}: {message}"
        return
    heading = paint.bad(reason.summary)
    if subject:
        heading = f"{subject}: {heading}"
    if cluster and repository:
        heading += f" ({repository})"
    yield heading
    yield f"  {message}"


def metrics(data: StatusData) -> Iterable[str]:
    """Yield gauges: the reasons for attention, and the fleet's figures or the ends of the saved data."""
    if data.fleet:
        yield from fleet_text.metrics(data.fleet)
    elif logged := {row.cluster: row.logs_until for row in data.clusters if row.logs_until}:
        ends = [(_labels(cluster), end.timestamp()) for cluster, end in logged.items()]
        yield from gauge("logs_saved_until_timestamp", fleet_text.LOGS_HELP, ends)
    points = {
        row.cluster: point
        for row in data.clusters
        if (point := recovery_point(LossExtent(row.possible_loss.extent), row.possible_loss.since))
        is not None
    }
    if points:
        samples_of_points = [(_labels(cluster), point) for cluster, point in points.items()]
        yield from gauge(RECOVERY_POINT.name, RECOVERY_POINT.help, samples_of_points)
    label_names = ("engine", "namespace", "cluster", "repository", "about", "code")
    # Several reasons can have the same labels, which must appear only once.
    samples = {}
    for reason in data.reasons:
        cluster = astuple(reason.cluster) if reason.cluster else ("", "", "")
        label_values = (*cluster, reason.repository, reason.about, reason.code)
        labels = dict(zip(label_names, label_values, strict=True))
        samples[label_values] = (labels, 1)
    name = "fleet_needs_attention" if data.fleet else "needs_attention"
    yield from gauge(name, "1 for each reason why a person is needed.", samples.values())


def _labels(cluster: ClusterData) -> dict[str, str]:
    return {"engine": cluster.engine, "namespace": cluster.namespace, "cluster": cluster.name}


def _policy_warnings(data: StatusData, paint: Paint) -> Iterable[str]:
    """Yield warnings about policies: invalid values, clusters without an operator, and unjudged tasks."""
    unmanaged = []
    for row in data.clusters:
        if not row.policy:
            continue
        name = f"{row.cluster.namespace}/{row.cluster.name}"
        for problem in row.policy.problems:
            yield f"{paint.warn('policy')} {name}: {problem}"
        if row.policy.next_run and not row.policy.managed:
            unmanaged.append(name)
    if unmanaged:
        names = ", ".join(unmanaged)
        yield f"{paint.warn('no operator')} has taken over {names}: the next run will not start by itself"
    if data.unjudged:
        yield f"{paint.dim('not judged')} prunes and checks: {data.unjudged}"


def _member_cells(row: ClusterStatusData) -> tuple[str, str]:
    """Return the cells HEALTHY and PRIMARY."""
    count = "-" if row.members is None else f"{row.healthy}/{row.members}"
    return count, ", ".join(row.primaries) or "-"


def _schedule_cells(row: ClusterStatusData, now: datetime, *, wide: bool) -> tuple[str, str, str]:
    """Return the cells LAST BACKUP, LAST TEST and NEXT RUN."""
    policy = row.policy
    if policy is None:
        last_backup = _last_run_cell(row.last_backup, None, now, wide=wide)
        return last_backup, _last_run_cell(row.last_tested, None, now, wide=wide), "-"
    return (
        _last_run_cell(policy.last_backup, policy.last_native_backup, now, wide=wide),
        _last_run_cell(policy.last_verified, policy.last_native_verified, now, wide=wide),
        _next_run_cell(policy, now, wide=wide),
    )


def _last_run_cell(dump: datetime | None, native: datetime | None, now: datetime, *, wide: bool) -> str:
    """Format the last runs of the methods dump and native as ages or, if `wide`, as times."""
    texts = []
    for time, suffix in ((dump, ""), (native, " (native)")):
        if time:
            text = moment(time) if wide else short_age((now - time).total_seconds())
            texts.append(text + suffix)
    return ", ".join(texts) or "-"


def _next_run_cell(policy: ClusterPolicyData, now: datetime, *, wide: bool) -> str:
    """Format the next command with the time left until it runs or, if `wide`, with its time."""
    if policy.suspended:
        return "suspended"
    if policy.next_run is None:
        return "-"
    if wide:
        return f"{policy.next_command} {moment(policy.next_run)}"
    if policy.next_run < now:
        return f"{policy.next_command} is due"
    time_left = short_age((policy.next_run - now).total_seconds())
    return f"{policy.next_command} in {time_left}"


def _policy_cells(policy: ClusterPolicyData | None) -> tuple[str, str]:
    """Return the cells POLICY and MODE."""
    if policy is None:
        return "-", "-"
    return policy.name or "-", policy.mode or "-"
