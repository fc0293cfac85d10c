"""Makes collections live by renaming them. MongoDB renames one at a time, so the journal gets the goal first,
and the renames that are still needed follow from the goal and the collections' UUIDs. A login that cannot
rename reaches the same goal by copies.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from bson import json_util

from hasteward import HastewardError, Refused, RunFailed, Suggestion
from hasteward_standalone.mongo.collect.archive import FUNCTIONS, Collection, CollectionKind, CollectionName
from hasteward_standalone.mongo.collect.client import command, drop
from hasteward_standalone.mongo.collect.journal import JOURNAL, OLD, JournalRecord, Phase, ServerState, job_of
from hasteward_standalone.mongo.restore.copy import copy
from hasteward_standalone.mongo.restore.session import Session

Entry = Mapping[str, Any]
#: bytes of a namespace, less room for a number
_MAX_NAMESPACE_BYTES = 250
#: what the server calls a collection that was in the way of a rename
_DISPLACED = re.compile(r"tmp\w{5}\.renameCollection")
#: how mongorestore quotes the answer of the server
_SERVER_ERROR = re.compile(r"applyOps: \(\w+\)")
#: the options that change what a collection accepts, finds or keeps
_DEFINING = frozenset({"validator", "collation", "capped", "clusteredIndex", "changeStreamPreAndPostImages"})
_COPY_NOTE = (
    "this login cannot rename collections, so the live ones are copied aside, then dropped and filled again;"
    " what is written to them meanwhile is LOST: stop the applications first"
)
_RENAME_NOTE = (
    "collections are renamed one after the other, and each is missing for a moment; their cursors and change"
    " streams end: stop the applications first"
)


def swap_notes(state: ServerState, record: JournalRecord) -> list[str]:
    """Return the plan's notes on how the swap affects applications and other logins."""
    if not record.copies:
        return [_RENAME_NOTE]
    functions = (
        collection.name
        for collection in state.live(record.databases)
        if collection.name.collection == FUNCTIONS
    )
    notes = [_COPY_NOTE, *(f"{name} only gains the functions that it lacks" for name in functions)]
    if record.home != JOURNAL.database:
        notes.append(
            f"the lock and the record of this run are in {record.home}: other logins may not see them"
        )
    return notes


def free_name(prefix: str, name: CollectionName, taken: set[CollectionName]) -> CollectionName:
    """Return an unused name ``PREFIX_COLLECTION`` in the same database, and add it to `taken`.

    The name is shortened or numbered if necessary.
    """
    max_bytes = _MAX_NAMESPACE_BYTES - len(name.database.encode()) - 1
    base = f"{prefix}_{name.collection}".encode()[:max_bytes].decode(errors="ignore").rstrip(".")
    candidate = CollectionName(name.database, base)
    number = 1
    while candidate in taken:
        number += 1
        candidate = CollectionName(name.database, f"{base}_{number}")
    taken.add(candidate)
    return candidate


def views_of(collections: Sequence[Collection]) -> dict[str, Any]:
    """Return the definitions of the views among these collections, by namespace."""
    return {
        str(collection.name): collection.options
        for collection in collections
        if collection.kind is CollectionKind.VIEW
    }


def _outgoing(state: ServerState, record: JournalRecord) -> list[Collection]:
    """Return the live plain collections that the swap of `record` still has to set aside."""
    plain = (
        collection
        for collection in state.live(record.databases)
        if collection.kind is CollectionKind.COLLECTION
    )
    return [collection for collection in plain if collection.uuid not in record.incoming]


def _pending_renames(state: ServerState, record: JournalRecord) -> dict[CollectionName, CollectionName]:
    """Return the incoming collections that lack their live name yet, as {live name: current name}."""
    current_names = {}
    for collection in state.listing.collections:
        if collection.uuid in record.incoming:
            live_name = CollectionName(collection.name.database, record.incoming[collection.uuid])
            current_names[live_name] = collection.name
    return {live_name: name for live_name, name in current_names.items() if live_name != name}


def _rename_command(name: CollectionName, to: CollectionName) -> Entry:
    """Return the oplog entry that renames a collection."""
    return command(name.database, renameCollection=str(name), to=str(to))


def _remaining_commands(state: ServerState, record: JournalRecord) -> Iterator[Entry]:
    """Yield the oplog entries that bring the server from `state` to the goal of `record`.

    Each live collection is renamed aside, directly followed by its replacement. Views cannot be renamed, but
    hold no data, so changed views are dropped and created again.
    """
    views = views_of(state.live(record.databases))
    incoming = _pending_renames(state, record)
    taken = set(state.listing.names)
    # as text, because the order of keys matters in a pipeline
    unchanged_views = {
        name for name in views if json.dumps(views[name]) == json.dumps(record.views.get(name))
    }
    yield from (drop(CollectionName.of(name)) for name in views if name not in unchanged_views)
    for collection in _outgoing(state, record):
        yield _rename_command(collection.name, free_name(OLD + record.job, collection.name, taken))
        if collection.name in incoming:
            yield _rename_command(incoming.pop(collection.name), collection.name)
    yield from (_rename_command(name, wanted) for wanted, name in incoming.items())
    for namespace, definition in record.views.items():
        if namespace not in unchanged_views:
            name = CollectionName.of(namespace)
            yield command(name.database, create=name.collection, **json_util.loads(json.dumps(definition)))


def bystanders(state: ServerState, swapped: JournalRecord) -> dict[str, str]:
    """Return the live collections that took no part in the swap `swapped`, as {UUID: name}.

    Others have created them since, and they can stay live when the swap is reverted. A collection is left out
    if a replaced collection needs its name back.
    """
    # The reverse swap would bring the replaced (`outgoing`) collections back in, under these names.
    needed = _pending_renames(state, replace(swapped, incoming=swapped.outgoing))
    others = (
        collection for collection in _outgoing(state, swapped) if collection.uuid not in swapped.outgoing
    )
    return {other.uuid: other.name.collection for other in others if other.name not in needed}


def require_renamable(state: ServerState, record: JournalRecord, dropped: Sequence[str] = ()) -> None:
    """Raise Refused if a time series that is not `dropped` first has a name that the swap needs."""
    staying = state.time_series - set(map(CollectionName.of, dropped))
    if taken := staying & {*_pending_renames(state, record), *map(CollectionName.of, record.views)}:
        raise Refused(
            f"{', '.join(sorted(map(str, taken)))}: a time series has taken the name of a collection or view",
            hint="drop it in the server: MongoDB cannot rename it",
            code="restore.time_series",
        )


def swap(session: Session, record: JournalRecord) -> JournalRecord:
    """Make the incoming collections and views of `record` live, and keep what they replace.

    Return the record with the replaced collections and views filled in. This can also finish an interrupted
    run. If that run died while it copied live collections aside, its copies may be partial, and are dropped
    first.
    """
    if spare := [name for name in session.state.spare_copies if job_of(name) == record.job]:
        session.drop(spare)
        session.reread()
    return _swap_by_copies(session, record) if record.copies else _swap_by_renames(session, record)


def _half_done_error(error: RunFailed) -> RunFailed:
    return RunFailed(
        f"the swap is half done, and nothing is lost: {error.message}",
        hint=Suggestion("undo"),
        code="restore.swap",
    )


def _swap_by_copies(session: Session, record: JournalRecord) -> JournalRecord:
    """Swap without renaming: copy the live collections aside, then refill them from the incoming collections.

    Nothing live is touched until all of it has a copy, and no source is dropped before the end.
    """
    state = session.state
    # Copying aside changes nothing live, so it counts as LOADING and is cleaned up after a failure. But a
    # server that is half swapped already must stay recorded as SWAPPING.
    with session.loading(replace(record, phase=Phase.SWAPPING if state.half_swapped else Phase.LOADING)):
        kept = _copy_aside(session, record)
    state = session.state
    views = views_of(state.live(record.databases))
    incoming = _pending_renames(state, record)
    # The tools refuse to drop system.js (`FUNCTIONS`), so it stays.
    outgoing = {live.name for live in _outgoing(state, record) if live.name.collection != FUNCTIONS}
    by_name = {collection.name: collection for collection in state.listing.collections}
    old_views = {**views, **record.old_views}
    record = replace(record, phase=Phase.SWAPPING, outgoing=record.outgoing or kept, old_views=old_views)
    session.write(record)
    try:
        session.drop(given_up=[*views, *map(str, outgoing - incoming.keys())])
        for name, source in incoming.items():
            copy(session, by_name[source], name, drop=name in outgoing)
        session.create({CollectionName.of(name): definition for name, definition in record.views.items()})
        _require_options(session.reread(), {name: by_name[source] for name, source in incoming.items()})
        # The live collections are copies with new UUIDs, and an undo must find them by these.
        record = replace(
            record, incoming=_live_names_by_uuid(session.state, {name: name for name in incoming})
        )
        session.write(replace(record, phase=Phase.DONE))
    except RunFailed as error:
        raise _half_done_error(error) from error
    session.drop(incoming.values())
    return record


def _copy_aside(session: Session, record: JournalRecord) -> dict[str, str]:
    """Copy the live collections that `record` replaces, and return their names by the copies' UUIDs.

    Raise RunFailed if meanwhile a live collection has appeared, or an incoming collection has vanished.
    """
    outgoing = _outgoing(session.state, record)
    taken = set(session.state.listing.names)
    live_names = {}
    for collection in outgoing:
        copy_name = free_name(OLD + record.job, collection.name, taken)
        copy(session, collection, copy_name)
        live_names[copy_name] = collection.name
    state = session.reread()
    copied = {(collection.name, collection.uuid) for collection in outgoing}
    live_now = {(collection.name, collection.uuid) for collection in _outgoing(state, record)}
    if live_now - copied or record.incoming.keys() - state.listing.uuids:
        raise _changed_by_others_error()
    return _live_names_by_uuid(state, live_names)


def _require_options(state: ServerState, sources: Mapping[CollectionName, Collection]) -> None:
    """Raise RunFailed if a copied collection lacks an essential option of its source, such as a validator.

    `sources` maps each copy's name to its source. If an application recreates a collection between our drop
    and our copy, mongorestore fills it, but does not set its options.
    """
    for collection in state.listing.collections:
        if collection.name in sources:
            required = _DEFINING.intersection(sources[collection.name].options)
            if required - collection.options.keys():
                raise _changed_by_others_error()


def _live_names_by_uuid(state: ServerState, names: Mapping[CollectionName, CollectionName]) -> dict[str, str]:
    """Turn {current name: live name} into {UUID: live name}. Raise RunFailed if a collection is missing."""
    by_uuid = {
        collection.uuid: names[collection.name].collection
        for collection in state.listing.collections
        if collection.name in names
    }
    if len(by_uuid) != len(names):
        raise _changed_by_others_error()
    return by_uuid


def _changed_by_others_error() -> RunFailed:
    return RunFailed(
        "collections were created, renamed or dropped by others meanwhile",
        hint="run the same command again",
        code="restore.changed",
    )


def _swap_by_renames(session: Session, record: JournalRecord) -> JournalRecord:
    """Write the swap's goal to the journal, rename the collections, and return the record.

    A failed swap is rolled back, unless it continues an interrupted swap or a rename may still be running.
    """
    state = session.state
    # Record what is live now, for an undo. If an interrupted swap has recorded that already, its entries win.
    outgoing = {collection.uuid: collection.name.collection for collection in _outgoing(state, record)}
    old_views = {**views_of(state.live(record.databases)), **record.old_views}
    record = replace(record, phase=Phase.SWAPPING, outgoing=record.outgoing or outgoing, old_views=old_views)
    session.write(record)
    try:
        _rename_to_goal(session, record)
        session.write(replace(record, phase=Phase.DONE))
    except RunFailed as error:
        if not state.half_swapped and _is_rollback_safe(error) and _roll_back(session, record):
            raise RunFailed(
                f"the swap has failed and was rolled back, so the same collections are live: {error.message}",
                hint=error.hint,
                code="restore.swap",
            ) from error
        raise _half_done_error(error) from error
    return record


def _rename_to_goal(session: Session, goal: JournalRecord) -> None:
    """Rename collections and define views until the server matches `goal`. Raise RunFailed if it does not.

    A collection that the server displaced during a rename is kept with the replaced collections.
    """
    session.apply(list(_remaining_commands(session.state, goal)), what="the swap")
    state = session.reread()
    if _pending_renames(state, goal) or goal.incoming.keys() - state.listing.uuids:
        raise _changed_by_others_error()
    # An application that wrote while a name was free has created a collection of that name. Our rename has
    # then made the server move it to a temporary name (`_DISPLACED`).
    taken = set(state.listing.names)
    others = (collection.name for collection in _outgoing(state, goal))
    displaced = (name for name in others if _DISPLACED.fullmatch(name.collection))
    session.apply(
        [_rename_command(name, free_name(OLD + goal.job, name, taken)) for name in displaced], what="the swap"
    )


def _is_rollback_safe(error: RunFailed) -> bool:
    """Return whether the error proves that no rename is still running, so that a rollback is safe.

    After a broken connection, a rename may still wait in the server and take effect after the rollback.
    """
    return error.code == "restore.changed" or bool(_SERVER_ERROR.search(error.message))


def _roll_back(session: Session, record: JournalRecord) -> bool:
    """Make the collections and views from before a failed swap live again, and return whether that worked.

    Collections and views that others have created meanwhile stay live. A restored collection that was live
    for a moment may have been written to, so it is set aside and not dropped.
    """
    try:
        state = session.reread()
        if not state.half_swapped:
            return False
        live_views = views_of(state.live(record.databases))
        other_views = {name: view for name, view in live_views.items() if name not in record.views}
        incoming = {**bystanders(state, record), **record.outgoing}
        _rename_to_goal(
            session, replace(record, incoming=incoming, views={**other_views, **record.old_views})
        )
        session.clean_up()
    except HastewardError:
        return False
    return True


def kept_names(record: JournalRecord) -> tuple[str, ...]:
    """Return the text that tells the user where the replaced collections are; empty if there are none."""
    return (f"collections {OLD}{record.job}_* in {', '.join(record.databases)}",) if record.outgoing else ()
