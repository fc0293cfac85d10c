"""What restores keep in the server: collections with a prefix, and a journal of their swaps."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any, Final

from hasteward import EngineContext, Refused, Restores
from hasteward_standalone.collect.mongo.archive import Collection, Kind, Name, Prelude
from hasteward_standalone.collect.mongo.client import Client, command, insert

JOURNAL: Final = Name("hasteward_journal", "restores")
LOCK: Final = Name(JOURNAL.database, "lock")
NEW: Final = "hasteward_new_"
OLD: Final = "hasteward_old_"
OURS: Final = re.compile(rf"(?P<prefix>{NEW}|{OLD})(?P<job>\d{{8}}T\d{{6}}Z)_")


class Phase(StrEnum):
    """How far a run has come."""

    LOADING = "loading"
    SWAPPING = "swapping"
    DONE = "done"
    ABANDONED = "abandoned"


@dataclass(frozen=True, slots=True)
class Record:
    """A restore, or the undo of the run `undoes`.

    `incoming` and `outgoing` are the live names of collections by UUID, after the swap and before it. `views`
    and `old_views` are the definitions by namespace, likewise. `in_place` are the time series, which are
    loaded under their own names; of an abandoned run, those that it has not left incomplete.
    """

    run: str
    job: str
    phase: Phase
    databases: Sequence[str]
    undoes: str = ""
    in_place: Sequence[str] = ()
    incoming: Mapping[str, str] = field(default_factory=dict)
    outgoing: Mapping[str, str] = field(default_factory=dict)
    views: Mapping[str, Any] = field(default_factory=dict)
    old_views: Mapping[str, Any] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class State:
    """The collections of a server, and its journal: a record for each phase of each run, oldest first."""

    listing: Prelude
    journal: tuple[Record, ...]

    @property
    def unfinished(self) -> Record | None:
        """The run that was interrupted, or is still at work."""
        last = self.journal[-1] if self.journal else None
        return last if last and last.phase in {Phase.LOADING, Phase.SWAPPING} else None

    @property
    def half_swapped(self) -> Record | None:
        """The unfinished run, if it has begun its swap."""
        record = self.unfinished
        return record if record and record.phase is Phase.SWAPPING else None

    @property
    def runs(self) -> list[Record]:
        """The last record of each run, in the order in which they began."""
        return list({record.run: record for record in self.journal}.values())

    @property
    def restores(self) -> Restores:
        """The journal as the record of restores. An undo that was rolled back does not count."""
        done = [record for record in self.runs if record.phase is Phase.DONE]
        undoable = {record.run for record in done} - {record.undoes for record in done}
        restores = Restores(undoable=frozenset(undoable))
        in_place = {record.run for record in self.journal if record.in_place and not record.undoes}
        for record in self.runs:
            if record.phase in {Phase.SWAPPING, Phase.DONE} or record.run in in_place:
                restores = restores.swapped(record.run, record.job, undo=bool(record.undoes))
            elif not record.undoes:
                restores = restores.begun(record.run, record.job)
        return restores

    @property
    def staged(self) -> list[Name]:
        """The collections that a restore has loaded, and not made live."""
        names = (collection.name for collection in self.listing.collections)
        return [name for name in names if is_ours(name) and name.collection.startswith(NEW)]

    @property
    def time_series(self) -> set[Name]:
        """Those of all databases."""
        return {
            collection.name for collection in self.listing.collections if collection.kind is Kind.TIME_SERIES
        }

    @property
    def incomplete(self) -> dict[Name, Record]:
        """The time series whose load has not ended, each with the run that was loading it."""
        last = {
            Name.of(name): record for record in self.journal if not record.undoes for name in record.in_place
        }
        return {
            name: last[name]
            for name in sorted(self.time_series & last.keys())
            if last[name].phase is Phase.LOADING
        }

    def live(self, databases: Sequence[str]) -> list[Collection]:
        """What users have in these databases."""
        return [
            one for one in self.listing.collections if one.name.database in databases and is_live(one.name)
        ]


def is_ours(name: Name) -> bool:
    """Whether a restore has created it, or keeps it."""
    return name in {JOURNAL, LOCK} or bool(OURS.match(name.collection))


def is_live(name: Name) -> bool:
    """Whether it is a user's, and neither ours nor the server's own."""
    servers = name.database == "admin" and name.collection.startswith("system.")
    return not (servers or name.database in {"", "config", "local"} or is_ours(name))


def read_state(context: EngineContext, client: Client, listing: Prelude | None = None) -> State:
    """Ask the server."""
    listing = listing or client.listing(context)
    exists = any(collection.name == JOURNAL for collection in listing.collections)
    found = (json.loads(row["record"]) for row in (client.documents(context, JOURNAL) if exists else ()))
    return State(listing, tuple(Record(**one | {"phase": Phase(one["phase"])}) for one in found))


def entries_for(record: Record, number: int) -> list[Mapping[str, Any]]:
    """The oplog entries that append `record` to a journal of `number` records."""
    row = {"_id": number, "record": json.dumps(asdict(record))}
    create = [] if number else [command(JOURNAL.database, create=JOURNAL.collection)]
    return [*create, insert(JOURNAL, row)]


def refuse_unfinished(record: Record, client: Client) -> Refused:
    """The error for a server whose live data is partly old and partly new."""
    return Refused(
        f"run {record.run} has not finished in {client}: {', '.join(record.databases)} may be half restored",
        hint="hasteward undo",
        code="restore.interrupted",
    )
