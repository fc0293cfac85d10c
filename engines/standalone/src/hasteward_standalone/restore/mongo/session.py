"""A server under its lock. Every record is written here, and all documents are dropped here."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from hasteward import EngineContext, Warned, end_orphans, outdated
from hasteward_standalone.collect.mongo.archive import BUCKETS, Kind, Name
from hasteward_standalone.collect.mongo.client import Client, drop
from hasteward_standalone.collect.mongo.journal import OURS, Phase, Record, State, entries_for, read_state
from hasteward_standalone.collect.mongo.lock import locked, require_free


@dataclass(slots=True)
class Session:
    """`state` is what the last `look` has found, with the records that were written since."""

    context: EngineContext
    client: Client
    state: State

    def look(self) -> State:
        """Read the server again: applications and people take no lock."""
        self.state = read_state(self.context, self.client)
        return self.state

    def apply(self, entries: Sequence[Mapping[str, Any]], *, what: str) -> None:
        """Apply oplog entries, if the lock is still ours."""
        if entries:
            self.client.apply(self.context, self.state.listing, entries, what=what)

    def write(self, record: Record, *then: Mapping[str, Any]) -> None:
        """Append to the journal, and `then` apply these entries."""
        self.apply([*entries_for(record, len(self.state.journal)), *then], what="writing the journal")
        self.state = replace(self.state, journal=(*self.state.journal, record))

    def drop(self, names: Iterable[Name] = (), *, given_up: Sequence[str] = ()) -> None:
        """Drop those `names` that are ours, and the time series that a confirmed plan has `given_up`."""
        doomed = [name for name in names if OURS.match(name.collection)]
        for collection in self.state.listing.collections:
            if collection.kind is Kind.TIME_SERIES and str(name := collection.name) in given_up:
                # an oplog entry drops only the view of a time series, so its documents need another
                doomed += [name, Name(name.database, BUCKETS + name.collection)]
        self.apply(list(map(drop, doomed)), what="dropping collections")

    def clean_up(self) -> None:
        """Drop what was loaded and has never been live, and close the record of its run. A time series has a
        user's name, so it stays, with its mark.
        """
        self.drop(self.state.staged)
        if (record := self.state.unfinished) is None:
            return
        marked = {str(name) for name in self.state.incomplete} & set(record.in_place)
        self.write(replace(record, phase=Phase.ABANDONED, in_place=sorted(set(record.in_place) - marked)))
        for name in sorted(marked):
            text = f"time series {name} may be incomplete: run {record.run} was loading it"
            self.context.reporter.emit(Warned("restore.time_series", text))


def read_idle(context: EngineContext, client: Client) -> State:
    """The state to plan from. Raises Refused if its unfinished run is still at work."""
    state = read_state(context, client)
    if not state.unfinished:
        return state
    require_free(context, client, state.listing)
    return read_state(context, client)


@contextlib.contextmanager
def exclusive(context: EngineContext, client: Client, planned: State | None = None) -> Iterator[Session]:
    """Take the lock. Raises Refused if another run has it, or has worked since the state was `planned`."""
    with locked(context, client) as guarded:
        end_orphans(guarded, client.place)
        session = Session(guarded, client, read_state(guarded, client))
        if planned and session.state.journal != planned.journal:
            raise outdated(f"another run has worked on {client}")
        yield session
