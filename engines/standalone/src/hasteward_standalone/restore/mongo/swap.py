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

from hasteward import HastewardError, Refused, RunFailed
from hasteward_standalone.collect.mongo.archive import FUNCTIONS, Collection, Kind, Name
from hasteward_standalone.collect.mongo.client import command, drop
from hasteward_standalone.collect.mongo.journal import JOURNAL, OLD, Phase, Record, State, job_of
from hasteward_standalone.restore.mongo.copy import copy
from hasteward_standalone.restore.mongo.session import Session

Entry = Mapping[str, Any]
#: bytes of a namespace, less room for a number
_LONGEST = 250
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


def swap_notes(state: State, record: Record) -> list[str]:
    """What applications notice of the swap."""
    if not record.copies:
        return [_RENAME_NOTE]
    functions = (one.name for one in state.live(record.databases) if one.name.collection == FUNCTIONS)
    notes = [_COPY_NOTE, *(f"{name} only gains the functions that it lacks" for name in functions)]
    if record.home != JOURNAL.database:
        notes.append(
            f"the lock and the record of this run are in {record.home}: other logins may not see them"
        )
    return notes


def free_name(prefix: str, name: Name, taken: set[Name]) -> Name:
    """`name` behind `prefix`, cut or numbered if necessary; it is added to `taken`."""
    room = _LONGEST - len(name.database.encode()) - 1
    wanted = f"{prefix}_{name.collection}".encode()[:room].decode(errors="ignore").rstrip(".")
    found, number = Name(name.database, wanted), 1
    while found in taken:
        number += 1
        found = Name(name.database, f"{wanted}_{number}")
    taken.add(found)
    return found


def views_of(collections: Sequence[Collection]) -> dict[str, Any]:
    """The definitions of the views among these."""
    return {str(one.name): one.options for one in collections if one.kind is Kind.VIEW}


def _outgoing(state: State, record: Record) -> list[Collection]:
    """What is live in the databases of `record`, and is not to be."""
    plain = (collection for collection in state.live(record.databases) if collection.kind is Kind.COLLECTION)
    return [collection for collection in plain if collection.uuid not in record.incoming]


def _misnamed(state: State, record: Record) -> dict[Name, Name]:
    """The present names of incoming collections, by the names that they are to get."""
    found = (one for one in state.listing.collections if one.uuid in record.incoming)
    names = {Name(one.name.database, record.incoming[one.uuid]): one.name for one in found}
    return {wanted: name for wanted, name in names.items() if wanted != name}


def _rename(name: Name, to: Name) -> Entry:
    return command(name.database, renameCollection=str(name), to=str(to))


def _entries(state: State, record: Record) -> Iterator[Entry]:
    """What is left to do. Views cannot be renamed, but hold no data."""
    views, incoming = views_of(state.live(record.databases)), _misnamed(state, record)
    taken = set(state.listing.names)
    # as text, because the order of keys matters in a pipeline
    same = {name for name in views if json.dumps(views[name]) == json.dumps(record.views.get(name))}
    yield from (drop(Name.of(name)) for name in views if name not in same)
    for one in _outgoing(state, record):
        yield _rename(one.name, free_name(OLD + record.job, one.name, taken))
        if one.name in incoming:
            yield _rename(incoming.pop(one.name), one.name)
    yield from (_rename(name, wanted) for wanted, name in incoming.items())
    for text, definition in record.views.items():
        if text not in same:
            name = Name.of(text)
            yield command(name.database, create=name.collection, **json_util.loads(json.dumps(definition)))


def bystanders(state: State, swapped: Record) -> dict[str, str]:
    """The names, by UUID, of what others have created and is not in the way of taking `swapped` back."""
    needed = _misnamed(state, replace(swapped, incoming=swapped.outgoing))
    others = (
        collection for collection in _outgoing(state, swapped) if collection.uuid not in swapped.outgoing
    )
    return {other.uuid: other.name.collection for other in others if other.name not in needed}


def require_renamable(state: State, record: Record) -> None:
    """Raises Refused if a time series has a name that `record` needs."""
    if taken := state.time_series & {*_misnamed(state, record), *map(Name.of, record.views)}:
        raise Refused(
            f"{', '.join(sorted(map(str, taken)))}: a time series has taken the name of a collection or view",
            hint="drop it in the server: MongoDB cannot rename it",
            code="restore.time_series",
        )


def swap(session: Session, record: Record) -> Record:
    """Note what `record` replaces, and reach its goal. Returns it as it is in the journal. It may be that
    of an interrupted run, which has noted its collections already.
    """
    if spare := [name for name in session.state.spare_copies if job_of(name) == record.job]:
        session.drop(spare)
        session.look()
    return _swap_by_copies(session, record) if record.copies else _swap_by_renames(session, record)


def _half_done(error: RunFailed) -> RunFailed:
    return RunFailed(
        f"the swap is half done, and nothing is lost: {error.message}",
        hint="hasteward undo",
        code="restore.swap",
    )


def _swap_by_copies(session: Session, record: Record) -> Record:
    """Nothing live is touched until all of it has a copy, and no source is dropped before the end."""
    state = session.state
    with session.loading(replace(record, phase=Phase.SWAPPING if state.half_swapped else Phase.LOADING)):
        kept = _copy_aside(session, record)
    state = session.state
    views, incoming = views_of(state.live(record.databases)), _misnamed(state, record)
    outgoing = {one.name for one in _outgoing(state, record) if one.name.collection != FUNCTIONS}
    by_name = {collection.name: collection for collection in state.listing.collections}
    old_views = {**views, **record.old_views}
    record = replace(record, phase=Phase.SWAPPING, outgoing=record.outgoing or kept, old_views=old_views)
    session.write(record)
    try:
        session.drop(given_up=[*views, *map(str, outgoing - incoming.keys())])
        for name, source in incoming.items():
            copy(session, by_name[source], name, drop=name in outgoing)
        session.create({Name.of(name): definition for name, definition in record.views.items()})
        _require_options(session.look(), {name: by_name[source] for name, source in incoming.items()})
        record = replace(record, incoming=_uuids(session.state, {name: name for name in incoming}))
        session.write(replace(record, phase=Phase.DONE))
    except RunFailed as error:
        raise _half_done(error) from error
    session.drop(incoming.values())
    return record


def _copy_aside(session: Session, record: Record) -> dict[str, str]:
    """Copy what `record` replaces. Returns the live names, by the UUIDs of the copies."""
    outgoing = _outgoing(session.state, record)
    taken = set(session.state.listing.names)
    names = {}
    for collection in outgoing:
        copy(session, collection, aside := free_name(OLD + record.job, collection.name, taken))
        names[aside] = collection.name
    state = session.look()
    new = {(one.name, one.uuid) for one in _outgoing(state, record)} - {
        (one.name, one.uuid) for one in outgoing
    }
    if new or record.incoming.keys() - state.listing.uuids:
        raise _changed()
    return _uuids(state, names)


def _require_options(state: State, sources: Mapping[Name, Collection]) -> None:
    """If an application has just created a collection, mongorestore fills it, but gives it no options."""
    for one in state.listing.collections:
        if one.name in sources and _DEFINING.intersection(sources[one.name].options) - one.options.keys():
            raise _changed()


def _uuids(state: State, names: Mapping[Name, Name]) -> dict[str, str]:
    """The values of `names`, by the UUIDs of its keys. Raises RunFailed if one is missing."""
    found = {one.uuid: names[one.name].collection for one in state.listing.collections if one.name in names}
    if len(found) != len(names):
        raise _changed()
    return found


def _changed() -> RunFailed:
    return RunFailed(
        "collections were created, renamed or dropped by others meanwhile",
        hint="run the same command again",
        code="restore.changed",
    )


def _swap_by_renames(session: Session, record: Record) -> Record:
    """If it fails, it goes back."""
    state = session.state
    outgoing = {collection.uuid: collection.name.collection for collection in _outgoing(state, record)}
    old_views = {**views_of(state.live(record.databases)), **record.old_views}
    record = replace(record, phase=Phase.SWAPPING, outgoing=record.outgoing or outgoing, old_views=old_views)
    session.write(record)
    try:
        _reach(session, record)
        session.write(replace(record, phase=Phase.DONE))
    except RunFailed as error:
        if not state.half_swapped and _has_ended(error) and _roll_back(session, record):
            raise RunFailed(
                f"the swap has failed and was rolled back, so the same collections are live: {error.message}",
                hint=error.hint or "run the same command again",
                code="restore.swap",
            ) from error
        raise _half_done(error) from error
    return record


def _reach(session: Session, goal: Record) -> None:
    session.apply(list(_entries(session.state, goal)), what="the swap")
    state = session.look()
    if _misnamed(state, goal) or goal.incoming.keys() - state.listing.uuids:
        raise _changed()
    # an application that wrote while a name was free has created a collection of that name
    taken = set(state.listing.names)
    others = (collection.name for collection in _outgoing(state, goal))
    displaced = (name for name in others if _DISPLACED.fullmatch(name.collection))
    session.apply(
        [_rename(name, free_name(OLD + goal.job, name, taken)) for name in displaced], what="the swap"
    )


def _has_ended(error: RunFailed) -> bool:
    """After a broken connection a rename may still wait in the server, and come after the rollback."""
    return error.code == "restore.changed" or bool(_SERVER_ERROR.search(error.message))


def _roll_back(session: Session, record: Record) -> bool:
    """Whether it has worked. What was live for a moment may have been written to, so it is kept."""
    try:
        state = session.look()
        if not state.half_swapped:
            return False
        live = views_of(state.live(record.databases))
        views = {name: view for name, view in live.items() if name not in record.views}
        incoming = {**bystanders(state, record), **record.outgoing}
        _reach(session, replace(record, incoming=incoming, views={**views, **record.old_views}))
        session.clean_up()
    except HastewardError:
        return False
    return True


def kept_names(record: Record) -> tuple[str, ...]:
    """Where the replaced collections are."""
    return (f"collections {OLD}{record.job}_* in {', '.join(record.databases)}",) if record.outgoing else ()
