"""A server under its lock. Every record is written here, and all documents are dropped here."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any

from hasteward import EngineContext, HastewardError, Warned, capture_each, end_orphans, outdated
from hasteward_sql import MIB, machine_question, read_machine
from hasteward_standalone.mongo.collect.archive import (
    Collection,
    CollectionName,
    End,
    Piece,
    Prelude,
    readable_by,
)
from hasteward_standalone.mongo.collect.client import BYPASS, Client, command, drop, insert, oplog_archive
from hasteward_standalone.mongo.collect.journal import (
    JournalRecord,
    Phase,
    ServerState,
    job_of,
    journal_in,
    read_state,
    row_of,
)
from hasteward_standalone.mongo.collect.lock import locked, require_free
from hasteward_standalone.mongo.collect.privileges import MongoPrivileges

#: mongorestore works on four collections at once, and the server may take 200 MB for the indexes of each
_AT_ONCE, _COLLECTION_BYTES = 4, 256 * MIB
#: WiredTiger's cache is never smaller
_CACHE_BYTES = 256 * MIB


class Session:
    """Changes a server while this run holds its lock.

    `state` is the server as it was last read, plus the records that were written since.
    """

    def __init__(self, context: EngineContext, client: Client, rights: MongoPrivileges) -> None:
        self.context = context
        self.client = client
        self.rights = rights
        self.state = read_state(context, client)
        #: The runs that `clean_up` may abandon: our own, and those that were left loading when we took the
        #: lock. A run that appears later may be alive, because its login may not see our lock.
        self._closable_runs = {record.run for record in self.state.open_runs if record.phase is Phase.LOADING}

    @cached_property
    def memory_options(self) -> tuple[str, ...]:
        """The options that keep mongorestore and a server in the same container within its memory limit.

        They reduce the collections that are loaded at once to as many as fit into half of the free memory. If
        none fits, or the limit is unknown, the batches are made smaller too.
        """
        context = self.context
        client = self.client
        if client.address.remote:
            return ()
        (answer,) = capture_each(context, [machine_question(client.place)])
        machine = read_machine(context, client.place, answer, buffers=_CACHE_BYTES)
        fitting = 0 if machine.memory is None else machine.memory // 2 // _COLLECTION_BYTES
        if not machine.contained or fitting >= _AT_ONCE:
            return ()
        parallelism = f"--numParallelCollections={max(1, fitting)}"
        if fitting:
            return (parallelism,)
        # mongorestore holds several copies of a batch, which is 1000 documents by default
        return (parallelism, "--batchSize=100")

    def reread(self) -> ServerState:
        """Read the server's state again and return it. Applications and people change it without a lock."""
        self.state = read_state(self.context, self.client)
        return self.state

    def load(self, pieces: Iterable[Piece], *options: str, what: str) -> None:
        """Load an archive with mongorestore, whichever release of the tools has made it."""
        self.client.load(self.context, readable_by(self.state.listing, pieces), *options, what=what)

    def apply(self, entries: Sequence[Mapping[str, Any]], *, what: str) -> None:
        """Run commands in the server, by having mongorestore replay them as oplog `entries`.

        MongoDB's tools have no other way to send a command such as a rename. To rename or drop a missing
        collection is no error. `what` names the work in error messages.
        """
        if entries:
            self.context.check_lease()
            archive = oplog_archive(self.state.listing, entries)
            self.client.load(self.context, archive, "--oplogReplay", BYPASS, what=what)

    def write(self, record: JournalRecord) -> None:
        """Append a record to the journal in the database `record.home`, and to `state`.

        A login that can rename writes it as an oplog entry. Other logins may not, and use mongoimport.
        """
        name = journal_in(record.home)
        # The record's _id is the number of records in that journal; 0 means that it has to be created.
        number = sum(earlier.home == record.home for earlier in (*self.state.journal, *self.state.copied))
        self._closable_runs.add(record.run)
        if self.rights.can_rename:
            create = [] if number else [command(name.database, create=name.collection)]
            self.apply([*create, insert(name, row_of(record, number))], what="writing the journal")
        else:
            self.context.check_lease()
            self.client.import_json(self.context, name, [row_of(record, number)])
        self.state = replace(self.state, journal=(*self.state.journal, record))

    def create(self, options: Mapping[CollectionName, Mapping[str, Any]]) -> None:
        """Create an empty collection or a view for each name in `options`, unless it exists.

        This is done by giving mongorestore an archive that has their definitions and no documents.
        """
        if not options:
            return
        collections = tuple(
            Collection(name, {"metadata": "", "size": 0}).with_options(definition)
            for name, definition in options.items()
        )
        pieces: list[Piece] = [Prelude(self.state.listing.header, collections)]
        pieces += [End(name, crc=0) for name in options]
        self.client.load(self.context, pieces, what="creating collections")

    def drop(self, names: Iterable[CollectionName] = (), *, given_up: Sequence[str] = ()) -> None:
        """Drop the staged or kept collections among `names`, and the namespaces in `given_up`.

        Other `names` are ignored, so that user data is dropped only if a confirmed plan has given it up.
        """
        to_drop = [name for name in names if job_of(name)]
        to_drop += [name for name in self.state.listing.names if str(name) in given_up]
        if self.rights.can_rename:
            # an oplog entry drops only the view of a time series, so its documents need another
            series = sorted(self.state.time_series.intersection(to_drop))
            to_drop += [name.buckets for name in series]
            self.apply(list(map(drop, to_drop)), what="dropping collections")
        elif to_drop:
            self.context.check_lease()
            # This login may not apply oplog entries, so it imports nothing with mongoimport --drop.
            for name in to_drop:
                self.client.import_json(self.context, name, [], "--drop")

    def clean_up(self) -> None:
        """Drop the collections that were loaded but never live, and record their runs as abandoned.

        Runs that another login may still be working on are spared. A time series is loaded under its real
        name, so it stays, and remains marked as incomplete.
        """
        state = self.state
        rights = self.rights
        ended_runs = [
            record
            for record in state.open_runs
            if record.run in self._closable_runs and rights.can_write(record.home)
        ]
        # A staged collection's name has its run's start time ("job"). `foreign` collections belong to runs
        # whose journal this login cannot see.
        spared_jobs = {record.job for record in state.open_runs if record not in ended_runs}
        if not rights.can_rename:
            spared_jobs.update(map(job_of, state.foreign))
        self.drop(
            name
            for name in state.staged
            if job_of(name) not in spared_jobs and rights.can_write(name.database)
        )
        for record in ended_runs:
            # A time series that an ABANDONED record lists in `in_place` no longer counts as incomplete. So
            # the half-loaded time series are left out of that list.
            half_loaded = {str(name) for name in state.incomplete} & set(record.in_place)
            self.write(
                replace(record, phase=Phase.ABANDONED, in_place=sorted(set(record.in_place) - half_loaded))
            )
            for name in sorted(half_loaded):
                text = f"time series {name} may be incomplete: run {record.run} was loading it"
                self.context.reporter.emit(Warned("restore.time_series", text))

    @contextlib.contextmanager
    def loading(self, record: JournalRecord) -> Iterator[None]:
        """Write `record` to the journal before a block that loads data; drop that data if the block fails.

        Nothing is dropped if the record belongs to a swap that has begun, or is no longer open in the
        journal.
        """
        if record not in self.state.open_runs:
            self.write(record)
        try:
            yield
        except HastewardError:
            with contextlib.suppress(HastewardError):  # if this fails, the next restore or undo cleans up
                if record.phase is Phase.LOADING and record in self.reread().open_runs:
                    self.clean_up()
                    # A busy server may create a collection after the load that asked for it was stopped.
                    if self.reread().staged:
                        self.clean_up()
            raise


def read_idle(context: EngineContext, client: Client) -> ServerState:
    """Read the server's state for a plan. Raise Refused if an unfinished run still holds its lock.

    The state is read again after the lock was checked, because that run may have finished meanwhile.
    """
    state = read_state(context, client)
    if not state.open_runs:
        return state
    require_free(context, client, state.listing)
    return read_state(context, client)


@contextlib.contextmanager
def exclusive(
    context: EngineContext,
    client: Client,
    rights: MongoPrivileges,
    home: str,
    planned: ServerState | None = None,
) -> Iterator[Session]:
    """Take the lock in the database `home`, and yield a session.

    Raise Refused if another run holds a lock, or has changed the journal since the `planned` state was read.
    """
    client = replace(client, home=home)
    with locked(context, client, oplog=rights.can_rename) as guarded:
        require_free(guarded, client, client.listing(guarded), but=home)
        end_orphans(guarded, client.place)
        session = Session(guarded, client, rights)
        if planned and session.state.journal != planned.journal:
            raise outdated(f"another run has worked on {client}")
        yield session
