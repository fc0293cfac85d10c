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

from hasteward import EngineContext, Refused, Restores, RunSubject, ServerShare
from hasteward_standalone.collect.mongo.archive import Collection, Kind, Name, Prelude
from hasteward_standalone.collect.mongo.client import Client

JOURNAL: Final = Name("hasteward_journal", "restores")
NEW: Final = "hasteward_new_"
OLD: Final = "hasteward_old_"
OURS: Final = re.compile(rf"(?P<prefix>{NEW}|{OLD})(?P<job>\d{{8}}T\d{{6}}Z)_")
#: the fields of a record that are stored beside its JSON
_LATER_FIELDS = ("copies", "cluster", "claimed", "digests")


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

    A run that `copies` cannot rename: its `outgoing` are the copies that it keeps. `home` is the database of
    its journal. `cluster` and `claimed` are as in `RunSubject`. `digests` are those of the kept collections
    right after the swap, by UUID.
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
    copies: bool = False
    home: str = JOURNAL.database
    cluster: str = ""
    claimed: bool = False
    digests: Mapping[str, str] = field(default_factory=dict)

    @property
    def subject(self) -> RunSubject | None:
        """None if an earlier release has only added data: that may be a copy for any cluster."""
        if not self.cluster and self.phase is Phase.DONE and not self.outgoing:
            return None
        return RunSubject(tuple(self.databases), self.cluster, self.claimed)

    @property
    def is_at_home(self) -> bool:
        """Whether it is in a journal that its run can have written to."""
        return self.home in {JOURNAL.database, min(self.databases, default="")}


@dataclass(frozen=True, slots=True)
class State:
    """The collections of a server, and its journal: a record for each phase of each run, oldest first.

    `copied` are records that came along when somebody copied a database. They say nothing of the original,
    whose own journal has gone on.
    """

    listing: Prelude
    journal: tuple[Record, ...]
    copied: tuple[Record, ...] = ()
    share: ServerShare = field(default_factory=ServerShare)

    def owns(self, name: Name) -> bool:
        """Whether a collection that a run has staged or kept is the cluster's."""
        subjects = [
            record.subject
            for record in self.runs
            if record.job == job_of(name) and name.database in record.databases
        ]
        return any(self.share.owns(name.database, subject) for subject in subjects or [None])

    @property
    def open(self) -> list[Record]:
        """The runs that were interrupted, or are still at work; at most one of each journal."""
        last = {record.home: record for record in self.journal}
        return [record for record in last.values() if record.phase in {Phase.LOADING, Phase.SWAPPING}]

    @property
    def unfinished(self) -> Record | None:
        """The most urgent of the open runs. A half-done swap counts for every cluster of the server."""
        own = (record for record in self.open if self.share.concerns(record.subject))
        return self.half_swapped or next(own, None)

    @property
    def half_swapped(self) -> Record | None:
        """An open run that has begun its swap."""
        return next((record for record in self.open if record.phase is Phase.SWAPPING), None)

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
            if record.subject:
                restores = restores.about(record.run, record.subject)
            if record.phase in {Phase.SWAPPING, Phase.DONE} or record.run in in_place:
                restores = restores.swapped(record.run, record.job, undo=bool(record.undoes))
            elif not record.undoes:
                restores = restores.begun(record.run, record.job)
        return restores

    @property
    def staged(self) -> list[Name]:
        """What has never been live of the cluster: what a restore has loaded, and `spare_copies`."""
        return [name for name in (*self._named(NEW), *self.spare_copies) if self.owns(name)]

    @property
    def spare_copies(self) -> list[Name]:
        """The copies of live collections whose run has ended before it replaced any. They may be partial."""
        used = {record.job for record in self.journal if record.outgoing or not record.copies}
        unused = {record.job for record in self.journal} - used
        return [name for name in self._named(OLD) if job_of(name) in unused]

    @property
    def foreign(self) -> list[Name]:
        """What is staged by a run whose journal this login cannot see."""
        jobs = {record.job for record in (*self.journal, *self.copied)}
        return [name for name in self._named(NEW) if job_of(name) not in jobs]

    @property
    def foreign_swaps(self) -> list[Name]:
        """The part of `foreign` whose run has begun to replace collections."""
        jobs = set(map(job_of, self._named(OLD)))
        return [name for name in self.foreign if job_of(name) in jobs]

    def _named(self, prefix: str) -> list[Name]:
        return [name for name in self.listing.names if job_of(name) and name.collection.startswith(prefix)]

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


def journal_in(home: str) -> Name:
    """The journal in this database."""
    return JOURNAL if home == JOURNAL.database else Name(home, "hasteward_journal")


def lock_in(home: str) -> Name:
    """The lock beside that journal."""
    return Name(home, "lock" if home == JOURNAL.database else "hasteward_lock")


def is_ours(name: Name) -> bool:
    """Whether a restore has created it, or keeps it."""
    return name in {journal_in(name.database), lock_in(name.database)} or bool(OURS.match(name.collection))


def is_live(name: Name) -> bool:
    """Whether it is a user's, and neither ours nor the server's own."""
    servers = name.database == "admin" and name.collection.startswith("system.")
    return not (servers or name.database in {"", "config", "local"} or is_ours(name))


def job_of(name: Name) -> str:
    """The time of the run that has staged or kept it; "" for other collections."""
    return ours["job"] if (ours := OURS.match(name.collection)) else ""


def databases_of(listing: Prelude) -> list[str]:
    """Those with a collection of a user."""
    return sorted({one.name.database for one in listing.collections if is_live(one.name)})


def read_state(context: EngineContext, client: Client, listing: Prelude | None = None) -> State:
    """Ask the server. Clocks decide only the order between two journals."""
    listing = listing or client.listing(context)
    names = sorted(one.name for one in listing.collections if one.name == journal_in(one.name.database))
    journals = [_records(context, client, name) for name in names]
    records = list(heapq.merge(*journals, key=lambda record: record.job))
    copied = tuple(record for record in records if not record.is_at_home)
    return State(listing, tuple(record for record in records if record.is_at_home), copied, context.share)


def _records(context: EngineContext, client: Client, name: Name) -> list[Record]:
    try:
        return [_record(row, name.database) for row in client.documents(context, name)]
    except (KeyError, TypeError, ValueError):
        if name == JOURNAL:
            raise
        return []  # what an application has written there must not stop the backup of the server


def _record(row: Mapping[str, Any], home: str) -> Record:
    stored = json.loads(row["record"])
    later = {key: row[key] for key in _LATER_FIELDS if key in row}
    return Record(**stored | {"phase": Phase(stored["phase"])}, **later, home=home)


def row_of(record: Record, number: int) -> dict[str, Any]:
    """The document of a record. Earlier releases reject new fields in its JSON."""
    stored = asdict(record)
    del stored["home"]
    later = {key: stored.pop(key) for key in _LATER_FIELDS}
    return {"_id": number, "record": json.dumps(stored), **later}


def require_none(foreign: Sequence[Name], databases: Sequence[str]) -> None:
    """Raises Refused if one of the `foreign` collections is in these databases."""
    if name := next((name for name in foreign if name.database in databases), None):
        raise Refused(
            f"a restore by another login is at work or was interrupted: it has loaded {name}",
            hint="wait until it has ended, or undo it with that login; if its journal was dropped, check the"
            " data and discard the leftovers",
            code="restore.other_login",
        )


def refuse_unfinished(record: Record, client: Client) -> Refused:
    """The error for a server whose live data is partly old and partly new."""
    return Refused(
        f"run {record.run} has not finished in {client}: {', '.join(record.databases)} may be half restored",
        hint="hasteward undo",
        code="restore.interrupted",
    )
