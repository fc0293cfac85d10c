"""The data that restores have left at their target, and the choice of what ``discard`` removes."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.plan import GivenUp, Plan, Reversal, Step, outdated
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import size, some_of

_SECONDS_PER_DAY = 86400


class KeptKind(StrEnum):
    """The reason why data was kept, which decides what ``hasteward discard`` does with it."""

    #: was live until a restore or an undo replaced it
    REPLACED = "replaced"
    #: partly loaded under a name of ours, by a restore that has not ended
    LEFTOVER = "leftover"
    #: partly loaded under a user's name; the data is the user's, so only its mark can be discarded
    INCOMPLETE = "incomplete"
    #: a whole server, which ``--keep-server`` has left
    RECOVERED = "recovered"


@dataclass(frozen=True, slots=True)
class KeptData:
    """A database, table or folder that a restore has left. `name` is unique in its target.

    `of` says whose data it is (``database shop``). `run` and `job` are those of the run that left it, "" if
    they are not known. `size` is in bytes, None if it could not be measured. An engine without `put_back`
    gives in `way_back` the command that makes the data live again. `caution` is a reason why ``discard``
    removes the data only if the user names it.
    """

    name: str
    of: str
    run: str
    job: str
    kind: KeptKind = KeptKind.REPLACED
    size: int | None = field(default=None, compare=False)
    way_back: str = field(default="", compare=False, repr=False)
    caution: str = field(default="", compare=False, repr=False)

    @property
    def database(self) -> str:
        """The database or schema that the data belongs to: ``shop`` if `of` is "database shop"; else "".

        A folder, for example, has none.
        """
        noun, _, name = self.of.partition(" ")
        return name if noun in {"database", "schema"} else ""

    @property
    def time(self) -> datetime | None:
        """The start of the run that left the data, or None if it is unknown."""
        try:
            return datetime.strptime(self.job, "%Y%m%dT%H%M%S%z")
        except ValueError:
            return None

    def age(self, now: datetime) -> int | None:
        """Return the data's age in seconds; None if its time is unknown or, by a wrong clock, after `now`."""
        if self.time is None or self.time > now:
            return None
        return int((now - self.time).total_seconds())


@dataclass(frozen=True, slots=True)
class Unwanted:
    """The kept data that the user asks ``discard`` to remove.

    `names` are names of kept data or ids of runs; empty means everything. `older_than` is a minimum age in
    days. Alternatively, `mark` names an incomplete database, of which only the mark is removed.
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
        """Return the part of the `listed` kept data that is to be discarded.

        A database that a restore left incomplete is live, and the user's. Only ``--mark`` selects it, to
        remove its "incomplete" mark. Naming it raises InvalidInput, and so does a name that is not listed.
        """
        incomplete = {data.name: data for data in listed if data.kind is KeptKind.INCOMPLETE}
        if self.mark is not None:
            if self.mark not in incomplete:
                raise _not_listed_error(f"no database {self.mark!r} is marked as incomplete")
            return (incomplete[self.mark],)
        candidates = [data for data in listed if data.name not in incomplete]
        for name in self.names:
            if name in incomplete:
                raise _live_database_error(name, incomplete[name].run)
            if not name or not any(name in _names_of(data) for data in candidates):
                raise _not_listed_error(f"no pre-restore copy has the name or the run id {name!r}")
        if self.names:
            candidates = [data for data in candidates if _names_of(data) & set(self.names)]
        elif self.older_than is not None:
            # A recovered server may be in service by now, and nobody reads the plan of a routine clean-up.
            candidates = [data for data in candidates if data.kind is not KeptKind.RECOVERED]
        return tuple(data for data in candidates if self._is_old_enough(data.age(now)))

    def spared(self, chosen: Iterable[KeptData]) -> dict[str, str]:
        """Return, by name, why some of the `chosen` data is not removed unless the user names it."""
        if self.names:
            return {}
        cautions = {data.name: _caution(data) for data in chosen}
        return {name: caution for name, caution in cautions.items() if caution}

    def _is_old_enough(self, age: int | None) -> bool:
        """Return whether an `age` in seconds satisfies ``--older-than``. An unknown age (None) does not."""
        if self.older_than is None:
            return True
        return age is not None and age >= self.older_than * _SECONDS_PER_DAY


def _caution(data: KeptData) -> str:
    return (
        "it is a whole server, which may be in service" if data.kind is KeptKind.RECOVERED else data.caution
    )


def _names_of(data: KeptData) -> set[str]:
    """Return the names by which a user can select this data: its name, its run, a folder's base name.

    Plans show a folder without its directory. Only absolute paths are shortened, because the name of a
    database may contain a slash too.
    """
    short = data.name.rpartition("/")[2] if data.name.startswith("/") else data.name
    return {data.name, short, data.run}


def _live_database_error(name: str, run: str) -> InvalidInput:
    """Return the error for an attempt to discard a live database that the restore `run` left incomplete."""
    undo = Hint("to undo that restore: ", Suggestion("undo", arguments=[run]), "; ") if run else ""
    return InvalidInput(
        f"{name} is live, and may have been written to since its restore; it is never discarded",
        hint=Hint(undo, "if it is whole: ", Suggestion("discard", mark=name)),
        code="kept.live",
    )


def _not_listed_error(message: str) -> InvalidInput:
    return InvalidInput(message, hint=Suggestion("get kept"), code="kept.unknown")


def discard_plan(cluster: ClusterRef, chosen: Sequence[KeptData], listed: Sequence[KeptData]) -> Plan:
    """Return the plan that removes the `chosen` kept data.

    `listed` is all kept data of the cluster. The plan's token is valid only while that list stays the same.
    """
    steps = []
    gives_up = []
    for data in chosen:
        if data.kind is KeptKind.INCOMPLETE:
            subject = f"the mark of {data.name}"
            detail = "its backups will count as whole"
        else:
            since = f", since {data.time:%Y-%m-%d %H:%M:%S} UTC" if data.time else ""
            subject = data.name
            detail = f"{data.kind} data of {data.of}, {size(data.size)}{since}"
            detail += f"; {data.caution}" if data.caution else ""
        steps.append(Step(f"remove {subject}", Reversal.FORWARD_ONLY))
        gives_up.append(GivenUp(subject, detail))
    runs = sorted({data.run for data in chosen if data.kind is KeptKind.REPLACED and data.run})
    notes = []
    if runs:
        notes.append(
            "a pre-restore copy may hold data that is in no backup,"
            f" and run {some_of(runs)} can no longer be undone"
        )
    listing = [f"{data.name} {data.run} {data in chosen}" for data in listed]
    return Plan(
        title=f"discard pre-restore copies of {cluster}",
        steps=tuple(steps),
        gives_up=tuple(gives_up),
        notes=tuple(notes),
        about=(str(cluster), *listing),
        verb="removes",
    )


def still_in_use(reasons: Mapping[str, str]) -> Refused:
    """Return the error for the kept data that a discard has skipped. `reasons` are by name."""
    skipped = "; ".join(f"{name} is not discarded: {reason}" for name, reason in reasons.items())
    return Refused(
        f"a copy may have data that exists nowhere else, so {skipped}",
        hint=Hint(
            "stop what uses it, and save what you need from it; to remove it anyway: ",
            Suggestion("discard", arguments=reasons, force=True),
        ),
        code="discard.in_use",
    )


def require_listed(chosen: Iterable[KeptData], listed: Collection[KeptData]) -> None:
    """Raise Refused if kept data that a plan has `chosen` has changed or gone since the plan was made."""
    for data in chosen:
        if data not in listed:
            raise outdated(f"{data.name} has changed")
