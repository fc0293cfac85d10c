"""The text output of `get status`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import astuple
from datetime import datetime
from itertools import groupby
from typing import TYPE_CHECKING

from hasteward.builtin.fleet import text as fleet_text
from hasteward.builtin.status.reasons import UNLISTED
from hasteward.builtin.triage.verdict import TriageState
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.prometheus import gauge
from hasteward.cli.render.units import age, moment, table
from hasteward.scheduling.verdict import DAMAGED, GAP, HEALTH

if TYPE_CHECKING:
    from hasteward.builtin.status.reasons import ReasonData
    from hasteward.builtin.status.request import ClusterStatusData, StatusData
    from hasteward.cli.paint import Paint

_HEADER = ("NAMESPACE", "CLUSTER", "ENGINE", "STATUS")
_MEMBERS = ("HEALTHY", "PRIMARY")
_PLANNED = ("LAST BACKUP", "VERIFIED", "NEXT RUN")
#: what the table of the fleet and the lines below it say already
_IN_FLEET = {"backup.late", "backup.missing", "copy.late", DAMAGED, "repository.empty", "repository.unread"}


def status(data: StatusData, paint: Paint, *, wide: bool = False) -> Iterable[str]:
    """One line per cluster, the reasons with their commands, and what is not covered or not listed."""
    if data.fleet is not None:
        gaps = {(reason.cluster, reason.repository) for reason in data.reasons if reason.about == GAP}
        yield from fleet_text.fleet(data.fleet, data.time, paint, wide=wide, gaps=gaps)
        yield from _reasons([reason for reason in data.reasons if reason.code not in _IN_FLEET], data, paint)
        return
    if data.clusters:
        yield from _table(data, paint, wide=wide)
    elif any(engine.asked for engine in data.unlisted):
        yield "The clusters could not be listed."
    else:
        yield "No cluster was found."
    below = {(UNLISTED, engine.reason) for engine in data.unlisted}
    reasons = [reason for reason in data.reasons if (reason.code, reason.message) not in below]
    yield from _reasons(reasons, data, paint)
    yield from _policies(data, paint)
    for command, group in groupby(data.uncovered, lambda uncovered: uncovered.next):
        yield from (
            f"{paint.warn('not covered')} {uncovered.name}: {uncovered.message}" for uncovered in group
        )
        yield from indented_hint(command)
    for engine in data.unlisted:
        mark = paint.warn if engine.asked else paint.dim
        yield f"{mark('not listed')} {engine.engine}: {engine.reason}"
    yield from (f"  hint: {text}" for text in dict.fromkeys(engine.next for engine in data.unlisted) if text)


def _table(data: StatusData, paint: Paint, *, wide: bool) -> Iterable[str]:
    """The columns of policies are shown if a cluster has one, and those of members unless none has any."""
    worst = {reason.cluster: reason for reason in reversed(data.reasons)}
    planned = wide or any(row.policy for row in data.clusters)
    members = not all(map(_only_backed_up, data.clusters))
    rows = []
    for row in data.clusters:
        state, why = _standing(row, worst.get(row.cluster), paint)
        more = (*(_told(row) if members else ()), *(_planned(row, data.time, wide=wide) if planned else ()))
        rows.append((row.cluster.namespace, row.cluster.name, row.cluster.engine, state, *more, why))
    header = (*_HEADER, *(_MEMBERS if members else ()), *(_PLANNED if planned else ()))
    return table((*header, *(("POLICY", "MODE") if wide else ()), "REASON"), rows)


def _only_backed_up(row: ClusterStatusData) -> bool:
    """Whether it is a cluster of this machine that has no triage, such as a directory."""
    is_ours = not row.policy.name if row.policy else bool(row.table)
    return is_ours and row.state == TriageState.UNTRIAGED


def _standing(row: ClusterStatusData, worst: ReasonData | None, paint: Paint) -> tuple[str, str]:
    """The columns STATUS and REASON."""
    if worst and (worst.about != HEALTH or not row.reason):
        state = ("unknown" if worst.unread else "at-risk") if _only_backed_up(row) else row.state
        return paint.warn(state), paint.bad(worst.summary)
    if _only_backed_up(row):
        return paint.good("protected") if row.policy else paint.dim("unscheduled"), ""
    marks: dict[str, Callable[[str], str]] = {
        TriageState.HEALTHY: paint.good,
        TriageState.UNHEALTHY: paint.bad,
        TriageState.SPLIT_BRAIN: paint.bad,
        TriageState.UNTRIAGED: paint.dim,
    }
    # only the first of several reasons; triage shows them all
    return marks.get(row.state, paint.warn)(row.state), row.reason.partition("; ")[0]


def _reasons(reasons: Sequence[ReasonData], data: StatusData, paint: Paint) -> Iterable[str]:
    unkept = {(broken.cluster, broken.obstacle) for broken in data.broken}
    in_table = {(row.cluster, f"health.{row.state}") for row in data.clusters}
    said: set[str] = set()
    for reason in reasons:
        cluster, message = reason.cluster, " ".join(reason.message.split())
        repository = reason.repository and f"repository {reason.repository}"
        about = f"{cluster.namespace}/{cluster.name}" if cluster else repository
        if (cluster, reason.code) in in_table:
            yield f"Look at it: {reason.next}"
            continue
        if cluster and reason.code == "repository.unread":
            continue  # the repository has the same reason
        if (cluster, reason.code) in unkept:
            yield f"{paint.bad('not kept')} {about}: {message}"
        else:
            place = f" ({repository})" if cluster and repository else ""
            yield f"{about and f'{about}: '}{paint.bad(reason.summary)}{place}"
            yield f"  {message}"
        if reason.last_good:
            what = "backup" if reason.about == GAP else reason.about
            yield f"  last good {what}: {moment(reason.last_good)}"
        yield f"  next: {reason.next}"
        yield from () if reason.hint in said else indented_hint(reason.hint)
        said.add(reason.hint)


def metrics(data: StatusData) -> Iterable[str]:
    """The verdict; with ``--fleet``, also its figures."""
    yield from fleet_text.metrics(data.fleet) if data.fleet else ()
    names = "engine", "namespace", "cluster", "repository", "about", "code"
    rows = dict.fromkeys(
        (
            *(astuple(reason.cluster) if reason.cluster else ("",) * 3),
            reason.repository,
            reason.about,
            reason.code,
        )
        for reason in data.reasons
    )
    samples = ((dict(zip(names, row, strict=True)), 1) for row in rows)
    name = "fleet_needs_attention" if data.fleet else "needs_attention"
    yield from gauge(name, "1 for each reason why a person is needed.", samples)


def _policies(data: StatusData, paint: Paint) -> Iterable[str]:
    for one in data.clusters:
        for text in one.policy.problems if one.policy else ():
            yield f"{paint.warn('policy')} {_path(one)}: {text}"
    alone = [
        _path(one) for one in data.clusters if one.policy and one.policy.next_run and not one.policy.managed
    ]
    if alone:
        names = ", ".join(alone)
        yield f"{paint.warn('no operator')} has taken over {names}: the next run will not start by itself"
    if data.unjudged:
        yield f"{paint.dim('not judged')} prunes and checks: {data.unjudged}"


def _path(one: ClusterStatusData) -> str:
    return f"{one.cluster.namespace}/{one.cluster.name}"


def _told(one: ClusterStatusData) -> tuple[str, str]:
    count = "-" if one.members is None else f"{one.healthy}/{one.members}"
    return count, ", ".join(one.primaries) or "-"


def _planned(one: ClusterStatusData, now: datetime, *, wide: bool) -> tuple[str, ...]:
    """The last backup, the last drill and the next run; all columns of `_PLANNED`, and two more if `wide`."""
    policy = one.policy
    if policy is None:
        return ("-",) * (len(_PLANNED) + (2 if wide else 0))

    def last(of_dumps: datetime | None, native: datetime | None) -> str:
        times = ((time, mark) for time, mark in ((of_dumps, ""), (native, " (native)")) if time)
        texts = ((moment(time) if wide else age((now - time).total_seconds())) + mark for time, mark in times)
        return ", ".join(texts) or "-"

    past = (
        last(policy.last_backup, policy.last_native_backup),
        last(policy.last_verified, policy.last_native_verified),
    )
    if policy.suspended:
        coming = "suspended"
    elif policy.next_run is None:
        coming = "-"
    elif policy.next_run < now and not wide:
        coming = f"{policy.next_command} is due"
    else:
        left = age((policy.next_run - now).total_seconds())
        coming = f"{policy.next_command} {moment(policy.next_run) if wide else f'in {left}'}"
    return (*past, coming, *((policy.name or "-", policy.mode or "-") if wide else ()))
