"""What restores keep in the server: collections with a prefix, and a journal of their swaps.

A login that cannot write to the server's journal has one in the database that it restores. Every run reads
all journals that it can see.
"""

from __future__ import annotations

import heapq
import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field
from enum import StrEnum
from typing import Any, Final

from hasteward import EngineContext, Refused, Restores, RunSubject, ServerShare, Suggestion, located
from hasteward_standalone.mongo.collect.archive import Collection, CollectionName, Prelude
from hasteward_standalone.mongo.collect.client import Client

JOURNAL: Final = CollectionName("hasteward_journal", "restores")
NEW: Final = "hasteward_new_"
OLD: Final = "hasteward_old_"
STAGED_OR_KEPT: Final = re.compile(rf"(?P<prefix>{NEW}|{OLD})(?P<job>\d{{8}}T\d{{6}}Z)_")
#: the collections in admin of Percona Backup, of Atlas's local servers, and of mongorestore itself
_OF_TOOLS = re.compile(r"pbm[A-Z].*|atlascli|tempusers|temproles")
#: the fields of a record that are stored beside its JSON
_LATER_FIELDS = ("copies", "cluster", "claimed", "digests", "unread", "ends_later")


class Phase(StrEnum):
    """How far a run has come."""

    LOADING = "loading"
    SWAPPING = "swapping"
    DONE = "done"
    ABANDONED = "abandoned"


@dataclass(frozen=True, slots=True)
class JournalRecord:
    """A journal entry: one phase of a restore or of an undo."""

    run: str
    job: str
    phase: Phase
    databases: Sequence[str]
    #: the run that this run undoes; "" for a restore
    undoes: str = ""
    #: The time series, which are loaded under their own names. An abandoned run lists only the time series
    #: that it has not left incomplete.
    in_place: Sequence[str] = ()
    #: the names of the collections that are live after the swap, by UUID
    incoming: Mapping[str, str] = field(default_factory=dict)
    #: the names of the collections that were live before the swap, by UUID
    outgoing: Mapping[str, str] = field(default_factory=dict)
    #: the definitions of the views after and before the swap, by namespace
    views: Mapping[str, Any] = field(default_factory=dict)
    old_views: Mapping[str, Any] = field(default_factory=dict)
    #: whether the run copies because it cannot rename; `outgoing` then has the UUIDs of the kept copies
    copies: bool = False
    #: the database of the run's journal
    home: str = JOURNAL.database
    #: `cluster` and `claimed` are as in `RunSubject`
    cluster: str = ""
    claimed: bool = False
    #: the digests of the kept collections right after the swap, by UUID
    digests: Mapping[str, str] = field(default_factory=dict)
    #: the UUIDs of the kept collections that the run was about to read, unless it has got through with that
    unread: Sequence[str] = field(default_factory=list)
    #: whether a further record will say that this restore has done all its work
    ends_later: bool = False

    @property
    def subject(self) -> RunSubject | None:
        """The databases and the cluster that the run worked on.

        They decide whose run it is when several configured clusters share a server. None means unknown: the
        record is of a release that stored no cluster, and its run replaced nothing, so it may have made a
        copy for any cluster.
        """
        if not self.cluster and self.phase is Phase.DONE and not self.outgoing:
            return None
        return RunSubject(tuple(self.databases), self.cluster, self.claimed)

    @property
    def is_at_home(self) -> bool:
        """Whether the record was found in the journal to which its run wrote it.

        A run writes to the server's journal, or to the journal in the first of its databases by name. A
        record anywhere else came along when somebody copied that database.
        """
        return self.home in {JOURNAL.database, min(self.databases, default="")}


@dataclass(frozen=True, slots=True)
class ServerState:
    """The collections of a server, and its journal: a record for each phase of each run, oldest first.

    `copied` are records that came along when somebody copied a database. They say nothing of the original,
    whose own journal has gone on.
    """

    listing: Prelude
    journal: tuple[JournalRecord, ...]
    copied: tuple[JournalRecord, ...] = ()
    share: ServerShare = field(default_factory=ServerShare)

    def owns(self, name: CollectionName) -> bool:
        """Return whether a staged or kept collection belongs to this cluster, which may share its server.

        That is decided by the runs that began at the time in the collection's name. If the journal has no
        such run (None), the database alone decides.
        """
        subjects = [
            record.subject
            for record in self.runs
            if record.job == job_of(name) and name.database in record.databases
        ]
        return any(self.share.owns(name.database, subject) for subject in subjects or [None])

    @property
    def open_runs(self) -> list[JournalRecord]:
        """The runs that were interrupted or are still running; at most one for each journal."""
        last_by_journal = {record.home: record for record in self.journal}
        return [
            record for record in last_by_journal.values() if record.phase in {Phase.LOADING, Phase.SWAPPING}
        ]

    @property
    def unfinished(self) -> JournalRecord | None:
        """The open run to deal with first, or None.

        A half-done swap counts for every cluster of the server. Otherwise only this cluster's runs count.
        """
        own = (record for record in self.open_runs if self.share.concerns(record.subject))
        return self.half_swapped or next(own, None)

    @property
    def half_swapped(self) -> JournalRecord | None:
        """A run that has begun its swap and not finished it, or None."""
        return next((record for record in self.open_runs if record.phase is Phase.SWAPPING), None)

    @property
    def runs(self) -> list[JournalRecord]:
        """The last record of each run, in the order in which they began."""
        return list({record.run: record for record in self.journal}.values())

    @property
    def restores(self) -> Restores:
        """The history of restores and undos, in the format from which core decides what can be undone.

        A run counts as having changed live data if it has swapped or is swapping, or if it loaded a time
        series under its live name. An undo that has not swapped, or was rolled back, is left out.
        """
        done = [record for record in self.runs if record.phase is Phase.DONE]
        undoable = {record.run for record in done} - {record.undoes for record in done}
        restores = Restores(undoable=frozenset(undoable))
        in_place = {record.run for record in self.journal if record.in_place and not record.undoes}
        for record in self.runs:
            if record.subject:
                restores = restores.about(record.run, record.subject)
            if record.phase in {Phase.SWAPPING, Phase.DONE} or record.run in in_place:
                restores = restores.swapped(
                    record.run, record.job, undo=bool(record.undoes), ends_later=record.ends_later
                )
            elif not record.undoes:
                restores = restores.begun(record.run, record.job)
        return restores

    @property
    def staged(self) -> list[CollectionName]:
        """This cluster's collections that were never live: loaded, or copied for a swap that never began."""
        return [name for name in (*self._with_prefix(NEW), *self.spare_copies) if self.owns(name)]

    @property
    def maybe_damaged(self) -> set[CollectionName]:
        """The kept collections that must not be read, because the server may have crashed on one of them."""
        uuids = {uuid for record in self.runs for uuid in record.unread}
        names = (collection.name for collection in self.listing.collections if collection.uuid in uuids)
        return set(filter(is_ours, names))

    @property
    def spare_copies(self) -> list[CollectionName]:
        """The copies of live collections made by a run that ended before its swap. They may be partial.

        A login that cannot rename copies the live collections aside first. It records them as `outgoing` only
        when the swap begins, so copies without such a record are not needed for an undo.
        """
        jobs_with_kept_data = {record.job for record in self.journal if record.outgoing or not record.copies}
        aborted_jobs = {record.job for record in self.journal} - jobs_with_kept_data
        return [name for name in self._with_prefix(OLD) if job_of(name) in aborted_jobs]

    @property
    def foreign(self) -> list[CollectionName]:
        """The collections that another login's restore has loaded under temporary names.

        Such a name contains its run's start time (`job`), which is in no journal that this login can see.
        """
        known_jobs = {record.job for record in (*self.journal, *self.copied)}
        return [name for name in self._with_prefix(NEW) if job_of(name) not in known_jobs]

    @property
    def foreign_swaps(self) -> list[CollectionName]:
        """The collections staged by another login's run that is in the middle of its swap.

        Its journal is not visible to us. The swap shows in that the run has both staged and kept collections.
        """
        jobs_with_kept_data = set(map(job_of, self._with_prefix(OLD)))
        return [name for name in self.foreign if job_of(name) in jobs_with_kept_data]

    def _with_prefix(self, prefix: str) -> list[CollectionName]:
        """Return the collections that runs have loaded for a swap (`NEW`), or kept for an undo (`OLD`)."""
        return [name for name in self.listing.names if job_of(name) and name.collection.startswith(prefix)]

    @property
    def time_series(self) -> set[CollectionName]:
        """The names of the server's time series collections, which restore and undo must treat separately.

        Other collections are loaded under a temporary name and then swapped in. MongoDB cannot rename a time
        series, so it is loaded under its live name, and its old data cannot be kept for an undo.
        """
        return self.listing.time_series

    @property
    def incomplete(self) -> dict[CollectionName, JournalRecord]:
        """The time series that may be half loaded, each with the record of the restore that was loading it.

        Time series cannot be renamed, so they are loaded under their live names (`in_place`). An interrupted
        load therefore leaves partial data where applications read it.
        """
        last_record = {}
        for record in self.journal:
            if not record.undoes:
                for namespace in record.in_place:
                    last_record[CollectionName.of(namespace)] = record
        return {
            name: last_record[name]
            for name in sorted(self.time_series & last_record.keys())
            if last_record[name].phase is Phase.LOADING
        }

    def live(self, databases: Sequence[str]) -> list[Collection]:
        """Return the users' collections and views in these databases."""
        return [
            collection
            for collection in self.listing.collections
            if collection.name.database in databases and is_restorable(collection.name)
        ]


def journal_in(home: str) -> CollectionName:
    """Return the name of the collection that records restores in the database `home`.

    `home` is hasteward's own database, or a restored database if the login cannot write to hasteward's.
    """
    return JOURNAL if home == JOURNAL.database else CollectionName(home, "hasteward_journal")


def lock_in(home: str) -> CollectionName:
    """Return the name of the lock collection in the database `home`; prefixed in a user's database."""
    return CollectionName(home, "lock" if home == JOURNAL.database else "hasteward_lock")


def is_ours(name: CollectionName) -> bool:
    """Return whether a collection is hasteward's: a journal, a lock, or staged or kept by a restore."""
    return name in {journal_in(name.database), lock_in(name.database)} or bool(
        STAGED_OR_KEPT.match(name.owner.collection)
    )


def is_live(name: CollectionName) -> bool:
    """Return whether a collection holds user data, and belongs neither to hasteward nor to MongoDB itself."""
    is_system = name.database == "admin" and name.collection.startswith("system.")
    return not (is_system or name.database in {"", "config", "local"} or is_ours(name))


def is_restorable(name: CollectionName) -> bool:
    """Return whether a restore replaces a collection. What a server's tools keep in admin stays theirs."""
    return is_live(name) and not (name.database == "admin" and _OF_TOOLS.fullmatch(name.collection))


def job_of(name: CollectionName) -> str:
    """Return the start time of the run that staged or kept a collection; "" for other collections."""
    match = STAGED_OR_KEPT.match(name.collection)
    return match["job"] if match else ""


def databases_of(listing: Prelude) -> list[str]:
    """Return the sorted names of the databases that have a user collection."""
    return sorted({name.database for name in listing.names if is_live(name)})


def read_state(context: EngineContext, client: Client, listing: Prelude | None = None) -> ServerState:
    """Read the server's collections, unless a `listing` is given, and all journals that the login sees.

    Each journal keeps its own order. Start times only decide how several journals are interleaved.
    """
    listing = listing or client.listing(context)
    names = sorted(name for name in listing.names if name == journal_in(name.database))
    journals = [_read_journal(context, client, name) for name in names]
    records = list(heapq.merge(*journals, key=lambda record: record.job))
    # Set apart the records that only came along when somebody copied a database with its journal.
    copied = tuple(record for record in records if not record.is_at_home)
    return ServerState(
        listing, tuple(record for record in records if record.is_at_home), copied, context.share
    )


def _read_journal(context: EngineContext, client: Client, name: CollectionName) -> list[JournalRecord]:
    """Read the journal `name`. A malformed journal in a user's database counts as empty."""
    try:
        return [_parse_record(row, name.database) for row in client.documents(context, name)]
    except KeyError, TypeError, ValueError:
        if name == JOURNAL:
            raise
        return []  # what an application has written there must not stop the backup of the server


def _parse_record(row: Mapping[str, Any], home: str) -> JournalRecord:
    """Parse a document of the journal in `home`. Newer fields are stored beside the JSON in ``record``."""
    fields = json.loads(row["record"])
    fields["phase"] = Phase(fields["phase"])
    later_fields = {key: row[key] for key in _LATER_FIELDS if key in row}
    return JournalRecord(**fields, **later_fields, home=home)


def row_of(record: JournalRecord, number: int) -> dict[str, Any]:
    """Return the journal document for a record, with `number` as its ``_id``.

    Newer fields go beside the JSON, because earlier releases reject unknown fields in it.
    """
    stored = asdict(record)
    del stored["home"]
    later = {key: stored.pop(key) for key in _LATER_FIELDS}
    return {"_id": number, "record": json.dumps(stored), **later}


def require_no_foreign_restore(foreign: Sequence[CollectionName], databases: Sequence[str]) -> None:
    """Raise Refused if another login's restore has staged a collection (`foreign`) in these databases.

    This login cannot see that run's journal, so it cannot tell how far the run has come.
    """
    for name in foreign:
        if name.database not in databases:
            continue
        raise Refused(
            f"a restore by another login is at work or was interrupted: it has loaded {name}",
            hint="wait until it has ended, or undo it with that login; if its journal was dropped, check the"
            " data and discard the leftovers",
            code="restore.other_login",
        )


def unfinished_run_error(record: JournalRecord, client: Client) -> Refused:
    """Return the error for a server whose live data is partly old and partly new."""
    return Refused(
        f"run {record.run} has not finished {located(client)}:"
        f" {', '.join(record.databases)} may be half restored",
        hint=Suggestion("undo"),
        code="restore.interrupted",
    )
