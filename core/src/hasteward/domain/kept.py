"""What restores have left at their target, and which of it a ``discard`` means."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.plan import Plan, Reversal, Step, outdated
from hasteward.domain.units import size, some_of

_DAY = 86400


class KeptKind(StrEnum):
    """Why it is there, and so what ``hasteward discard`` does with it."""

    #: was live until a restore or an undo replaced it
    REPLACED = "replaced"
    #: partly loaded under a name of ours, by a restore that has not ended
    LEFTOVER = "leftover"
    #: the same under a user's name. It is the user's, so only its mark can be discarded
    INCOMPLETE = "incomplete"
    #: a whole server, which ``--keep-server`` has left
    RECOVERED = "recovered"


@dataclass(frozen=True, slots=True)
class KeptData:
    """A database, table or folder that a restore has left. `name` is unique in its target.

    `of` says whose data it is (``database shop``). `run` and `job` are those of the run that left it, "" if
    they are not known. `size` is in bytes, None if it could not be measured.
    """

    name: str
    of: str
    run: str
    job: str
    kind: KeptKind = KeptKind.REPLACED
    size: int | None = field(default=None, compare=False)

    @property
    def database(self) -> str:
        """The database or schema that `of` names; "" if it names something else."""
        noun, _, name = self.of.partition(" ")
        return name if noun in {"database", "schema"} else ""

    @property
    def time(self) -> datetime | None:
        """When its run began; None if that is not known."""
        try:
            return datetime.strptime(self.job, "%Y%m%dT%H%M%S%z")
        except ValueError:
            return None

    def age(self, now: datetime) -> int | None:
        """In seconds; None if it is not known, or one of the two clocks was wrong."""
        return None if self.time is None or self.time > now else int((now - self.time).total_seconds())


@dataclass(frozen=True, slots=True)
class Unwanted:
    """The kept data with these `names`, or of these runs (none: all), if it is `older_than` so many days.
    Or else only the `mark` of an incomplete database.
    """

    names: tuple[str, ...] = ()
    older_than: int | None = None
    mark: str | None = None

    def __post_init__(self) -> None:
        if self.mark is not None and (self.names or self.older_than is not None):
            raise InvalidInput(
                "--mark cannot be combined with a name or --older-than",
                hint="run one command for each",
                code="setting.conflict",
            )

    def choose(self, listed: Sequence[KeptData], now: datetime) -> tuple[KeptData, ...]:
        """Raises InvalidInput for a name that is not listed, or is that of a user's database."""
        marked = {data.name: data for data in listed if data.kind is KeptKind.INCOMPLETE}
        if self.mark is not None:
            if self.mark not in marked:
                raise _unknown(f"no database {self.mark!r} is marked as incomplete")
            return (marked[self.mark],)
        ours = [data for data in listed if data.name not in marked]
        for name in self.names:
            if name in marked:
                run = marked[name].run
                undo = f"to take that restore back: hasteward undo {shlex.quote(run)}; " if run else ""
                raise InvalidInput(
                    f"{name} is live, and may have been written to since its restore; it is never discarded",
                    hint=f"{undo}if it is whole: hasteward discard --mark {shlex.quote(name)}",
                    code="kept.live",
                )
            if not (name and any(name in _names_of(data) for data in ours)):
                raise _unknown(f"no kept data has the name or the run {name!r}")
        if self.older_than is not None and not self.names:
            # it may be in service by now, and a routine clean-up has nobody who reads its plan
            ours = [data for data in ours if data.kind is not KeptKind.RECOVERED]
        named = (data for data in ours if not self.names or _names_of(data) & set(self.names))
        return tuple(data for data in named if self._old_enough(data.age(now)))

    def _old_enough(self, age: int | None) -> bool:
        return self.older_than is None or (age is not None and age >= self.older_than * _DAY)


def _names_of(data: KeptData) -> set[str]:
    """Plans name a folder without its directory. The name of a database may have a slash too."""
    short = data.name.rpartition("/")[2] if data.name.startswith("/") else data.name
    return {data.name, short, data.run}


def _unknown(message: str) -> InvalidInput:
    return InvalidInput(message, hint="hasteward get kept", code="kept.unknown")


def discard_plan(cluster: ClusterRef, chosen: Sequence[KeptData], listed: Sequence[KeptData]) -> Plan:
    """Its token holds for as long as the same data is `listed`."""
    steps, gives_up = [], []
    for data in chosen:
        if data.kind is KeptKind.INCOMPLETE:
            subject, detail = f"the mark of {data.name}", "its backups will count as whole"
        else:
            since = f", since {data.time:%Y-%m-%d %H:%M:%S} UTC" if data.time else ""
            subject, detail = data.name, f"{data.kind} data of {data.of}, {size(data.size)}{since}"
        steps.append(Step(f"remove {subject}", Reversal.FORWARD_ONLY))
        gives_up.append(f"{subject} ({detail})")
    runs = sorted({data.run for data in chosen if data.kind is KeptKind.REPLACED and data.run})
    notes = (
        [f"kept data may be in no backup, and run {some_of(runs)} can no longer be undone"] if runs else []
    )
    about = (str(cluster), *(f"{data.name} {data.run} {data in chosen}" for data in listed))
    return Plan(
        f"discard kept data of {cluster}", tuple(steps), tuple(gives_up), tuple(notes), about, verb="removes"
    )


def still_in_use(reasons: Mapping[str, str]) -> Refused:
    """Return the error for the kept data that a discard has skipped. `reasons` are by name."""
    skipped = "; ".join(f"{name} is not discarded: {reason}" for name, reason in reasons.items())
    return Refused(
        f"kept data may hold new work, so {skipped}",
        hint="stop what uses it, and save what was written to it; to remove it all the same:"
        f" hasteward discard {shlex.join(reasons)} --force",
        code="discard.in_use",
    )


def require_listed(chosen: Iterable[KeptData], listed: Collection[KeptData]) -> None:
    """Raise Refused unless all that a plan has `chosen` is still `listed` as it was."""
    for data in chosen:
        if data not in listed:
            raise outdated(f"{data.name} has changed")
