"""Decides what a restore of MongoDB replaces, writes its plan, and checks that the plan still holds."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence

from hasteward import (
    GivenUp,
    InvalidInput,
    Plan,
    Refused,
    RestoreOptions,
    RestoreSource,
    Reversal,
    Step,
    counted,
    outdated,
    rounded_size,
)
from hasteward_standalone.mongo.collect.archive import (
    CollectionKind,
    Prelude,
)
from hasteward_standalone.mongo.collect.journal import (
    JOURNAL,
    OLD,
    JournalRecord,
    ServerState,
    databases_of,
)
from hasteward_standalone.mongo.collect.selection import READ_TWICE
from hasteward_standalone.mongo.restore.limits import RestoreScope
from hasteward_standalone.mongo.restore.swap import swap_notes

_DATABASE = re.compile(rb'[^/\\. "$\0]{1,63}')
_RESERVED = {"admin", "config", "local", JOURNAL.database}


def require_new_database(state: ServerState, name: str) -> None:
    """Raise InvalidInput unless --as can create this database."""
    if not name.isprintable() or not _DATABASE.fullmatch(name.encode()) or name.lower() in _RESERVED:
        raise InvalidInput(
            f"--as {name} is reserved, or is not a valid database name",
            hint='give up to 63 bytes, without spaces and / \\ . " $',
            code="restore.name",
        )
    # the server refuses names that differ only in case
    if taken := [other for other in databases_of(state.listing) if other.lower() == name.lower()]:
        raise InvalidInput(
            f"database {taken[0]} exists, and --as replaces nothing",
            hint="give --as another name",
            code="restore.exists",
        )


def time_series_to_drop(
    state: ServerState, stored: Prelude, record: JournalRecord, *, force: bool
) -> list[str]:
    """Return the live time series that must be dropped, because the snapshot needs their names.

    A time series cannot be renamed and kept for an undo, so this needs `force`. Refused is also raised if a
    live collection or view has the name of a time series in the snapshot.
    """
    live = {str(collection.name): collection.kind for collection in state.live(record.databases)}
    conflicts = [
        name for name in record.in_place if name in live and live[name] is not CollectionKind.TIME_SERIES
    ]
    if conflicts:
        raise Refused(
            f"{', '.join(conflicts)}: a time series in the snapshot, and something else in the server",
            hint="rename or drop it in the server",
            code="restore.time_series",
        )
    names = sorted(str(name) for name in stored.names if live.get(str(name)) is CollectionKind.TIME_SERIES)
    if names and not force:
        raise Refused(
            f"MongoDB cannot rename a time series, so these cannot be kept for an undo: {', '.join(names)}",
            hint="--force drops them after the load; take a backup first, and then give --snapshot,"
            " or that new backup would be restored",
            code="restore.time_series",
        )
    return names


def require_same_time_series(to_drop: Sequence[str], planned: Sequence[str]) -> None:
    """Raise Refused if a time series would be dropped that the plan has not named."""
    if new := set(to_drop) - set(planned):
        raise outdated(f"the time series {', '.join(sorted(new))} was created")


def restore_plan(
    state: ServerState,
    scope: RestoreScope,
    record: JournalRecord,
    options: RestoreOptions,
    dropped: Sequence[str],
) -> Plan:
    """Return the restore's steps and the live data that it gives up; the caller adds title and notes.

    `dropped` are the live time series that must be dropped, because they cannot be renamed.
    """
    steps = []
    gives_up = []
    if state.staged:
        steps.append(Step("drop what an unfinished restore was loading", Reversal.FORWARD_ONLY))
    steps += [
        Step(f"load {name} beside its live collections", Reversal.REVERSIBLE) for name in record.databases
    ]
    if scope.accounts:
        steps.append(Step("create the users and roles that are missing", Reversal.FORWARD_ONLY))
    if scope.oplog:
        steps.append(Step("replay the writes during the dump on what was loaded", Reversal.REVERSIBLE))
    if dropped:
        steps.append(Step(f"drop and replace the time series {', '.join(dropped)}", Reversal.FORWARD_ONLY))
        gives_up += [GivenUp(f"time series {name}", "DROPPED after the load") for name in dropped]
    steps.append(Step("swap the collections, and define the views", Reversal.REVERSIBLE))
    if not options.keep_old:
        steps.append(Step("drop the replaced collections", Reversal.FORWARD_ONLY))
    kept = f"kept as {OLD}{record.job}_*" if options.keep_old else "DROPPED after the swap"
    for name, count in sorted(count_replaced(state, record).items()):
        gives_up.append(GivenUp(f"database {name}", f"{counted(count, 'collection')}; {kept}"))
    return Plan("", tuple(steps), tuple(gives_up), after=state.restores.last)


def count_replaced(state: ServerState, record: JournalRecord) -> Counter[str]:
    """Count the live collections and views that the swap replaces, by database.

    Time series cannot be renamed, so they take no part in the swap.
    """
    live = state.live(record.databases)
    return Counter(
        collection.name.database for collection in live if collection.kind is not CollectionKind.TIME_SERIES
    )


def require_empty_databases_still_empty(
    state: ServerState, planned: ServerState, record: JournalRecord
) -> None:
    """Raise Refused if a database that was empty in the `planned` state has collections now.

    The swap would replace them, and nobody has confirmed that.
    """
    if new := sorted(count_replaced(state, record).keys() - count_replaced(planned, record).keys()):
        raise outdated(f"somebody has created collections in {', '.join(new)}")


def notes_on_limits(
    state: ServerState, source: RestoreSource, stored: Prelude, record: JournalRecord
) -> tuple[str, ...]:
    """Return the plan's notes on the swap, consistency, TTL indexes, time series and server versions."""
    notes = swap_notes(state, record)
    if not (stored.has_oplog or source.manifest.catalog.get(READ_TWICE)):
        notes.append("the backup may be inconsistent: it has only some of the writes made during its dump")
    indexes = []
    for collection in state.live(record.databases):
        indexes.extend(collection.metadata.get("indexes", ()))
    if any("expireAfterSeconds" in index for index in indexes):
        notes.append("TTL indexes go on deleting expired documents, also in the collections that are kept")
    if record.in_place:
        notes.append(f"loaded under their own names, and not undone by undo: {', '.join(record.in_place)}")
    newer = state.time_series - {collection.name for collection in stored.collections}
    if staying := sorted(str(name) for name in newer if name.database in record.databases):
        notes.append(f"time series that are not restored stay as they are: {', '.join(staying)}")
    if stored.version.split(".")[:2] != state.listing.version.split(".")[:2]:
        versions = f"the snapshot is of {stored.version}, the server is {state.listing.version}"
        notes.append(f"MongoDB supports restores only within a release: {versions}")
    return tuple(notes)


def notes_on_needs(source: RestoreSource, scope: RestoreScope, record: JournalRecord) -> Iterator[str]:
    """Yield the plan's notes on the space needed, and the limits of this login."""
    twice = " twice, and space for a copy of the live collections" if record.copies else ""
    yield (
        "free space is not checked:"
        f" the server needs {rounded_size(source.manifest.size)} and the indexes{twice}"
    )
    if scope.validated and not scope.relaxed:
        names = ", ".join(map(str, scope.validated))
        yield f"this login cannot bypass validators: the load fails if one rejects a document of {names}"
