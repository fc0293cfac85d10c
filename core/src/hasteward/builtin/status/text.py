"""The text output of `get status`."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.builtin.fleet import text as fleet_text
from hasteward.builtin.triage.verdict import TriageState
from hasteward.cli.human import flags
from hasteward.cli.render.units import age, moment, table

if TYPE_CHECKING:
    from hasteward.builtin.status.request import ClusterStatusData, StatusData
    from hasteward.cli.paint import Paint

_HEADER = ("NAMESPACE", "CLUSTER", "ENGINE", "STATUS", "HEALTHY", "PRIMARY")
_PLANNED = ("LAST BACKUP", "VERIFIED", "NEXT RUN")
#: states for which `triage` shows more
_TO_LOOK_AT = {TriageState.UNHEALTHY, TriageState.SPLIT_BRAIN, TriageState.UNKNOWN, TriageState.UNREAD}


def status(data: StatusData, paint: Paint, *, wide: bool = False) -> Iterable[str]:
    """One line per cluster, the commands that show more, the promises that are not kept, and the engines
    whose clusters are not listed.

    The columns of policies are shown if a cluster has one.
    """
    if data.fleet is not None:
        yield from fleet_text.fleet(data.fleet, data.time, paint, wide=wide)
        return
    marks: dict[str, Callable[[str], str]] = {
        TriageState.HEALTHY: paint.good,
        TriageState.UNHEALTHY: paint.bad,
        TriageState.SPLIT_BRAIN: paint.bad,
        TriageState.UNTRIAGED: paint.dim,
    }
    planned = wide or any(one.policy for one in data.clusters)
    rows = [
        (
            one.cluster.namespace,
            one.cluster.name,
            one.cluster.engine,
            marks.get(one.state, paint.warn)(one.state),
            *_told(one),
            *(_planned(one, data.time, wide=wide) if planned else ()),
            # only the first of several reasons; triage shows them all
            one.reason.partition("; ")[0],
        )
        for one in data.clusters
    ]
    if rows:
        more = (*_PLANNED, *(("POLICY", "MODE") if wide else ())) if planned else ()
        yield from table((*_HEADER, *more, "REASON"), rows)
    elif any(one.asked for one in data.unlisted):
        yield "The clusters could not be listed."
    else:
        yield "No cluster was found."
    for one in data.clusters:
        if one.state in _TO_LOOK_AT:
            yield f"Look at it: hasteward triage {flags(one.cluster)}"
    yield from _policies(data, paint)
    for other in data.unlisted:
        mark = paint.warn if other.asked else paint.dim
        yield f"{mark('not listed')} {other.engine}: {other.reason}"
    yield from (f"  hint: {text}" for text in dict.fromkeys(one.next for one in data.unlisted) if text)


def metrics(data: StatusData) -> Iterable[str]:
    """Only the fleet has metrics."""
    return fleet_text.metrics(data.fleet) if data.fleet else ()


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
    for broken in data.broken:
        cluster = broken.cluster
        about = f"{cluster.namespace}/{cluster.name}" if cluster else f"repository {broken.repository}"
        yield f"{paint.bad('not kept')} {about}: {broken.message}"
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
    past = [
        "-" if time is None else moment(time) if wide else age((now - time).total_seconds())
        for time in (policy.last_backup, policy.last_native_backup, policy.last_verified)
    ]
    if (native := past.pop(1)) != "-":
        # a cluster with both dumps and native backups shows both times
        past[0] = f"{native} (native)" if past[0] == "-" else f"{past[0]}, {native} (native)"
    if policy.suspended:
        coming = "suspended"
    elif policy.next_run is None:
        coming = "-"
    else:
        left = age((policy.next_run - now).total_seconds())
        coming = f"{policy.next_command} {moment(policy.next_run) if wide else f'in {left}'}"
    return (*past, coming, *((policy.name or "-", policy.mode or "-") if wide else ()))
