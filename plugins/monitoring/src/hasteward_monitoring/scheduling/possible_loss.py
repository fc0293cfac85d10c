"""Decide how much of a cluster's data would be lost if its machine were gone now.

The text and JSON of ``get status``, the metrics and the console all show this answer.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum

from hasteward.domain.reading import Absent, Known, Unread
from hasteward_monitoring.scheduling.evidence import Fact, Promised, SavedLogs, Scheduled, Stored, StoredAs
from hasteward_monitoring.scheduling.promise import TaskKind
from hasteward_monitoring.scheduling.saved_logs import logs_until

NO_BACKUP = Absent("it has no good backup of the cluster")
_NO_PLACE = "no repository or archive of the cluster is known here"


class LossExtent(StrEnum):
    """What would be lost."""

    #: the writes since a known time
    SINCE = "since"
    #: no more than that; a place that could not be judged may have newer data
    AT_MOST = "at-most"
    EVERYTHING = "everything"
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class PossibleLoss:
    """What would be lost. All commits before `since` survive in `place`; None if that holds for no time.

    `doubts` say why more may survive. `places` are all that were considered, whether they count or not.
    """

    extent: LossExtent
    since: datetime | None = None
    place: str = ""
    doubts: tuple[str, ...] = ()
    places: tuple[Stored, ...] = ()


def recovery_point(extent: LossExtent, since: datetime | None) -> float | None:
    """Return the value of the metric: 0 if everything would be lost, which breaks any limit on its age."""
    if since:
        return since.timestamp()
    return 0 if extent is LossExtent.EVERYTHING else None


def possible_loss(facts: Sequence[Fact]) -> PossibleLoss:
    """Return what would be lost with the machine of the cluster that all `facts` are about.

    Only data that is known to lie elsewhere counts. If several jobs save different databases, the one that is
    furthest behind decides.
    """
    places = tuple(dict.fromkeys(_places(facts)))
    if not places:
        return PossibleLoss(LossExtent.UNKNOWN, doubts=(_NO_PLACE,))
    backups = [place for place in places if place.form is StoredAs.BACKUP and _time_of(place)]
    losses = [
        _loss_by([place for place in places if not place.selection.lacks(part)])
        for part in dict.fromkeys(backup.selection for backup in backups)
    ]
    return replace(min(losses or [_loss_by(places)], key=_worst_first), places=places)


def _worst_first(loss: PossibleLoss) -> tuple[float, bool]:
    return loss.since.timestamp() if loss.since else 0, bool(loss.doubts)


def _loss_by(places: Sequence[Stored]) -> PossibleLoss:
    """Return the loss of data that each of the `places` is meant to have."""
    surviving = [(time, each.place) for each in places if each.is_apart and (time := _time_of(each))]
    since, place = max(surviving, default=(None, ""))
    doubts = tuple(dict.fromkeys(doubt for each in places if (doubt := _doubt(each, since))))
    if since is None:
        return PossibleLoss(LossExtent.UNKNOWN if doubts else LossExtent.EVERYTHING, doubts=doubts)
    return PossibleLoss(LossExtent.AT_MOST if doubts else LossExtent.SINCE, since, place, doubts)


def _doubt(stored: Stored, since: datetime | None) -> str:
    """Return why writes after `since` may survive in this place; "" if none do."""
    if stored.is_apart is False:
        return ""
    if isinstance(stored.until, Unread):
        return f"{stored.place}: {stored.until.reason}"
    time = _time_of(stored)
    if time and (since is None or time > since):
        return f"{stored.place} may be on the cluster's machine"
    return ""


def _time_of(stored: Stored) -> datetime | None:
    return stored.until.value if isinstance(stored.until, Known) else None


def _places(facts: Sequence[Fact]) -> Iterator[Stored]:
    for fact in facts:
        if isinstance(fact, Stored):
            yield _with_idle_runs(fact, facts) if fact.form is StoredAs.LOGS else fact
        elif isinstance(fact, Promised):
            yield from _stored_by_operator(fact)


def _with_idle_runs(logs: Stored, facts: Sequence[Fact]) -> Stored:
    """Extend saved logs to the last run of the job for that very repository, which may have found no more."""
    stored = [fact for fact in facts if isinstance(fact, SavedLogs) and fact.repository == logs.place]
    jobs = [fact for fact in facts if isinstance(fact, Scheduled) and fact.repository == logs.place]
    # The job continues only the newest chain.
    if _time_of(logs) == logs_until(stored) and (until := logs_until([*stored, *jobs])):
        return replace(logs, until=Known(until, logs.place))
    return logs


def _stored_by_operator(fact: Promised) -> Iterator[Stored]:
    """Yield what the operator's record says. Its repositories are never on a database's volumes."""
    promise, record = fact.promise, fact.record
    if promise.kind not in {TaskKind.BACKUP, TaskKind.LOGS, TaskKind.NATIVE}:
        return
    place = promise.repository or str(promise)
    form = StoredAs.LOGS if promise.kind is TaskKind.LOGS else StoredAs.BACKUP
    # A native backup may be a snapshot of the volume, on the same disk.
    is_apart = None if promise.kind is TaskKind.NATIVE else True
    if record.last_stored:
        # A run saves what was committed before it began.
        begun = record.last_stored - timedelta(seconds=record.seconds or 0)
        yield Stored(place, form, Known(begun, "the operator"), is_apart)
    elif form is StoredAs.BACKUP:
        yield Stored(place, form, NO_BACKUP, is_apart)
