"""A server under its lock. Every record is written here, and all documents are dropped here."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from hasteward import EngineContext, HastewardError, Warned, capture_each, end_orphans, outdated
from hasteward_sql.parallel import MIB, machine_question, read_machine
from hasteward_standalone.collect.mongo.archive import BUCKETS, Collection, End, Name, Piece, Prelude
from hasteward_standalone.collect.mongo.client import BYPASS, Client, command, drop, insert, oplog_archive
from hasteward_standalone.collect.mongo.journal import (
    Phase,
    Record,
    State,
    job_of,
    journal_in,
    read_state,
    row_of,
)
from hasteward_standalone.collect.mongo.lock import locked, require_free
from hasteward_standalone.collect.mongo.rights import Rights

#: mongorestore works on four collections at once, and the server may take 200 MB for the indexes of each
_AT_ONCE, _COLLECTION_BYTES = 4, 256 * MIB
#: WiredTiger's cache is never smaller
_CACHE_BYTES = 256 * MIB


class Session:
    """`state` is what the last `look` has found, with the records that were written since."""

    def __init__(self, context: EngineContext, client: Client, rights: Rights) -> None:
        self.context, self.client, self.rights = context, client, rights
        self.state = read_state(context, client)
        #: the runs that we may close; a login that cannot see our lock may begin another
        self._runs = {record.run for record in self.state.open if record.phase is Phase.LOADING}

    @cached_property
    def memory_options(self) -> tuple[str, ...]:
        """What keeps mongorestore and a server in the same container within its limit."""
        context, client = self.context, self.client
        if client.address.remote:
            return ()
        (answer,) = capture_each(context, [machine_question(client.place)])
        machine = read_machine(context, client.place, answer, buffers=_CACHE_BYTES)
        fitting = 0 if machine.memory is None else machine.memory // 2 // _COLLECTION_BYTES
        if not machine.contained or fitting >= _AT_ONCE:
            return ()
        # it holds several copies of a batch, which is 1000 documents by default
        return (f"--numParallelCollections={max(1, fitting)}", *(() if fitting else ("--batchSize=100",)))

    def look(self) -> State:
        """Read the server again: applications and people take no lock."""
        self.state = read_state(self.context, self.client)
        return self.state

    def apply(self, entries: Sequence[Mapping[str, Any]], *, what: str) -> None:
        """Apply oplog entries one by one, under our lock. To rename or drop what is missing is no error."""
        if entries:
            self.context.check_lease()
            archive = oplog_archive(self.state.listing, entries)
            self.client.load(self.context, archive, "--oplogReplay", BYPASS, what=what)

    def write(self, record: Record) -> None:
        """Append to the journal."""
        name = journal_in(record.home)
        number = sum(one.home == record.home for one in (*self.state.journal, *self.state.copied))
        self._runs.add(record.run)
        if self.rights.renames:
            create = [] if number else [command(name.database, create=name.collection)]
            self.apply([*create, insert(name, row_of(record, number))], what="writing the journal")
        else:
            self.context.check_lease()
            self.client.import_json(self.context, name, [row_of(record, number)])
        self.state = replace(self.state, journal=(*self.state.journal, record))

    def create(self, options: Mapping[Name, Mapping[str, Any]]) -> None:
        """Create empty collections or views, unless they exist."""
        if options:
            empty = (Collection(name, {"metadata": "", "size": 0}) for name in options)
            new = tuple(collection.with_options(options[collection.name]) for collection in empty)
            pieces: list[Piece] = [
                Prelude(self.state.listing.header, new),
                *(End(name, 0) for name in options),
            ]
            self.client.load(self.context, pieces, what="creating collections")

    def drop(self, names: Iterable[Name] = (), *, given_up: Sequence[str] = ()) -> None:
        """Drop those `names` that are ours, and what a confirmed plan has `given_up`."""
        doomed = [name for name in names if job_of(name)]
        doomed += [one.name for one in self.state.listing.collections if str(one.name) in given_up]
        if self.rights.renames:
            # an oplog entry drops only the view of a time series, so its documents need another
            series = sorted(self.state.time_series.intersection(doomed))
            doomed += [Name(name.database, BUCKETS + name.collection) for name in series]
            self.apply(list(map(drop, doomed)), what="dropping collections")
        elif doomed:
            self.context.check_lease()
            for name in doomed:
                self.client.import_json(self.context, name, [], "--drop")

    def clean_up(self) -> None:
        """Drop what was loaded and has never been live, and close the record of its run. A time series has a
        user's name, so it stays, with its mark.
        """
        state, rights = self.state, self.rights
        ended = [record for record in state.open if record.run in self._runs and rights.writes(record.home)]
        spared = {record.job for record in state.open if record not in ended}
        if not rights.renames:
            spared.update(map(job_of, state.foreign))
        self.drop(
            name for name in state.staged if job_of(name) not in spared and rights.writes(name.database)
        )
        for record in ended:
            marked = {str(name) for name in state.incomplete} & set(record.in_place)
            self.write(replace(record, phase=Phase.ABANDONED, in_place=sorted(set(record.in_place) - marked)))
            for name in sorted(marked):
                text = f"time series {name} may be incomplete: run {record.run} was loading it"
                self.context.reporter.emit(Warned("restore.time_series", text))

    @contextlib.contextmanager
    def loading(self, record: Record) -> Iterator[None]:
        """Record a run that changes nothing live yet, and clean up if it fails at that."""
        if record not in self.state.open:
            self.write(record)
        try:
            yield
        except HastewardError:
            with contextlib.suppress(HastewardError):  # the next restore or undo does it then
                if record.phase is Phase.LOADING and record in self.look().open:
                    self.clean_up()
            raise


def read_idle(context: EngineContext, client: Client) -> State:
    """The state to plan from. Raises Refused if its unfinished run is still at work."""
    state = read_state(context, client)
    if not state.open:
        return state
    require_free(context, client, state.listing)
    return read_state(context, client)


@contextlib.contextmanager
def exclusive(
    context: EngineContext, client: Client, rights: Rights, home: str, planned: State | None = None
) -> Iterator[Session]:
    """Take the lock in `home`. Raises Refused if another run is at work, or was since it was `planned`."""
    client = replace(client, home=home)
    with locked(context, client, oplog=rights.renames) as guarded:
        require_free(guarded, client, client.listing(guarded), but=home)
        end_orphans(guarded, client.place)
        session = Session(guarded, client, rights)
        if planned and session.state.journal != planned.journal:
            raise outdated(f"another run has worked on {client}")
        yield session
