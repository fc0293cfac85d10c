"""What restores keep in the server: collections with a prefix, and a journal of their swaps."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any, Final

import bson

from hasteward import EngineContext, Refused
from hasteward_standalone.collect.mongo.archive import Collection, Documents, Name, Piece, Prelude
from hasteward_standalone.collect.mongo.client import Client, command

JOURNAL: Final = Name("hasteward_journal", "restores")
NEW: Final = "hasteward_new_"
OLD: Final = "hasteward_old_"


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
    loaded under their own names.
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

    def live(self, databases: Sequence[str]) -> list[Collection]:
        """What users have in these databases."""
        return [
            one for one in self.listing.collections if one.name.database in databases and is_live(one.name)
        ]


def is_ours(name: Name) -> bool:
    """Whether a restore has created it, or keeps it."""
    return name == JOURNAL or name.collection.startswith((NEW, OLD))


def is_live(name: Name) -> bool:
    """Whether it is a user's, and neither ours nor the server's own."""
    servers = name.database == "admin" and name.collection.startswith("system.")
    return not (servers or name.database in {"", "config", "local"} or is_ours(name))


def read_state(context: EngineContext, client: Client, listing: Prelude | None = None) -> State:
    """Ask the server."""
    listing = listing or client.listing(context)
    rows: list[Mapping[str, Any]] = []

    def take(piece: Piece) -> None:
        if isinstance(piece, Documents):
            rows.extend(map(bson.decode, piece.each))

    if any(one.name == JOURNAL for one in listing.collections):
        client.dump(context, take, f"--db={JOURNAL.database}", f"--collection={JOURNAL.collection}")
    found = (json.loads(row["record"]) for row in sorted(rows, key=lambda row: row["_id"]))
    return State(listing, tuple(Record(**one | {"phase": Phase(one["phase"])}) for one in found))


def entries_for(record: Record, number: int) -> list[Mapping[str, Any]]:
    """The oplog entries that append `record` to a journal of `number` records."""
    row = {"_id": number, "record": json.dumps(asdict(record))}
    create = [] if number else [command(JOURNAL.database, create=JOURNAL.collection)]
    return [*create, {"op": "i", "ns": str(JOURNAL), "o": row}]


def refuse_unfinished(record: Record, client: Client) -> Refused:
    """The error for a server whose live data is partly old and partly new."""
    return Refused(
        f"run {record.run} has not finished in {client}: {', '.join(record.databases)} may be half restored",
        hint="hasteward undo",
        code="restore.interrupted",
    )
