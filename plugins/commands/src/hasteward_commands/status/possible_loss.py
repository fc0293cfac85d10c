"""What would be lost with a cluster's machine, as ``get status`` shows it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.output.document import Result
from hasteward.cli.render.units import moment, table
from hasteward.domain.reading import Known, why_not
from hasteward.domain.units import short_age
from hasteward_monitoring.scheduling.evidence import Fact, Stored
from hasteward_monitoring.scheduling.possible_loss import LossExtent, possible_loss

if TYPE_CHECKING:
    from hasteward.cli.paint import Paint

_WHERE = {True: "elsewhere", False: "same-machine", None: "unknown"}


@dataclass(frozen=True, slots=True)
class StoredData(Result):
    """What a repository or an archive has of a cluster. `form` is backup, logs or archive. `where` is
    elsewhere, same-machine or unknown, as seen from the cluster.

    It has every commit before `until`. If that is null, `reason` says why. `selection` is empty unless it has
    only a part of the cluster.
    """

    place: str
    form: str
    where: str
    until: datetime | None
    reason: str
    selection: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PossibleLossData(Result):
    """What would be lost if the cluster's machine were gone now. `extent` is since, at-most, everything or
    unknown. With the first two, every commit before `since` survives in `place`; otherwise `since` is null.

    `doubts` say why more may survive. `places` include those that would be lost with the machine.
    """

    extent: str = LossExtent.UNKNOWN.value
    since: datetime | None = None
    place: str = ""
    doubts: tuple[str, ...] = ()
    places: tuple[StoredData, ...] = ()


def possible_loss_of(facts: Sequence[Fact]) -> PossibleLossData:
    """Return the answer for the cluster that the `facts` are about."""
    loss = possible_loss(facts)
    places = tuple(map(_stored_data, loss.places))
    return PossibleLossData(loss.extent.value, loss.since, loss.place, loss.doubts, places)


def _stored_data(stored: Stored) -> StoredData:
    return StoredData(
        place=stored.place,
        form=stored.form.value,
        where=_WHERE[stored.is_apart],
        until=stored.until.value if isinstance(stored.until, Known) else None,
        reason=why_not(stored.until),
        selection=(*stored.selection.included, *(f"!{entry}" for entry in stored.selection.excluded)),
    )


def loss_cell(loss: PossibleLossData, now: datetime, paint: Paint, *, wide: bool) -> str:
    """Format the cell WOULD LOSE: an age or, if `wide`, a time."""
    if loss.since is None:
        return paint.warn(loss.extent)
    amount = f"since {moment(loss.since)}" if wide else short_age(max(0, (now - loss.since).total_seconds()))
    return f"at most {amount}" if loss.extent == LossExtent.AT_MOST else amount


def loss_lines(name: str, loss: PossibleLossData, paint: Paint) -> Iterable[str]:
    """Yield the paragraph on the cluster `name`: the answer, and a row for each place."""
    if not loss.places:
        return
    if loss.since:
        limit = "at most " if loss.extent == LossExtent.AT_MOST else ""
        answer = f"{limit}the writes since {moment(loss.since)} would be lost; the rest is in {loss.place}"
    elif loss.extent == LossExtent.EVERYTHING:
        answer = f"{paint.warn('everything')} would be lost"
    else:
        answer = f"it is {paint.warn('unknown')} what would be lost"
    yield ""
    yield f"If the machine of {name} were gone now, {answer}"
    rows = [(stored.place, stored.where, _describe(stored)) for stored in loss.places]
    yield from (f"  {line}" for line in table(("STORED IN", "WHERE", "NEWEST DATA"), rows))


def _describe(stored: StoredData) -> str:
    if stored.until is None:
        return " ".join(stored.reason.split())
    part = f" ({', '.join(stored.selection)})" if stored.selection else ""
    return f"{moment(stored.until)}, {stored.form}{part}"
