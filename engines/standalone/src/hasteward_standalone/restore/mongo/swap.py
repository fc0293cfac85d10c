"""Makes collections live by renaming them. MongoDB renames one at a time, so the journal gets the goal first,
and the renames that are still needed follow from the goal and the collections' UUIDs.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from bson import json_util

from hasteward import EngineContext, RunFailed, end_orphans
from hasteward_standalone.collect.mongo.archive import BUCKETS, Collection, Kind, Name
from hasteward_standalone.collect.mongo.client import Client, command, drop
from hasteward_standalone.collect.mongo.journal import NEW, OLD, Phase, Record, State, entries_for, read_state

Entry = Mapping[str, Any]
#: bytes of a namespace, less room for a number
_LONGEST = 250
#: what the server calls a collection that was in the way of a rename
_DISPLACED = re.compile(r"tmp\w{5}\.renameCollection")
SWAP_NOTE = (
    "collections are renamed one after the other, and each is missing for a moment; their cursors and change"
    " streams end: stop the applications first"
)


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
    """What is live or still being loaded in the databases of `record`, and is not to be live."""
    loaded = [one for one in state.listing.collections if one.name.collection.startswith(NEW)]
    found = (*state.live(record.databases), *loaded)
    return [one for one in found if one.kind is Kind.COLLECTION and one.uuid not in record.incoming]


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
    taken = {one.name for one in state.listing.collections}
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


def swap(context: EngineContext, client: Client, state: State, record: Record) -> Record:
    """Note what `record` replaces, and reach its goal. Returns it as it is in the journal."""
    outgoing = {one.uuid: one.name.collection for one in _outgoing(state, record)}
    old_views = views_of(state.live(record.databases))
    record = replace(record, phase=Phase.SWAPPING, outgoing=outgoing, old_views=old_views)
    client.apply(context, state.listing, entries_for(record, len(state.journal)), what="writing the journal")
    finish(context, client, replace(state, journal=(*state.journal, record)), record)
    return record


def finish(context: EngineContext, client: Client, state: State, record: Record) -> None:
    """Reach the goal of `record`, which is the last in the journal."""
    try:
        client.apply(context, state.listing, list(_entries(state, record)), what="the swap")
        after = replace(state, listing=client.listing(context))
        there = {one.uuid for one in after.listing.collections}
        if _misnamed(after, record) or not there.issuperset(record.incoming):
            raise RunFailed("collections were renamed or dropped by others meanwhile")
        # an application that wrote while a name was free has created a collection of that name
        taken = {one.name for one in after.listing.collections}
        displaced = [
            one.name for one in _outgoing(after, record) if _DISPLACED.fullmatch(one.name.collection)
        ]
        entries = [_rename(name, free_name(OLD + record.job, name, taken)) for name in displaced]
        entries += entries_for(replace(record, phase=Phase.DONE), len(state.journal))
        client.apply(context, state.listing, entries, what="writing the journal")
    except RunFailed as error:
        raise RunFailed(
            f"the swap is half done, and nothing is lost: {error.message}",
            hint="hasteward undo",
            code="restore.swap",
        ) from error


def drop_time_series(names: Sequence[str]) -> list[Entry]:
    """An oplog entry drops only the view of a time series, so its documents need another."""
    found = map(Name.of, names)
    return [drop(Name(name.database, before + name.collection)) for name in found for before in ("", BUCKETS)]


def abandon(context: EngineContext, client: Client, state: State, record: Record) -> None:
    """Drop what `record` was loading."""
    entries = [drop(one.name) for one in state.listing.collections if one.name.collection.startswith(NEW)]
    entries += drop_time_series(record.in_place)
    entries += entries_for(replace(record, phase=Phase.ABANDONED), len(state.journal))
    client.apply(context, state.listing, entries, what=f"dropping what run {record.run} was loading")


def state_under_lock(context: EngineContext, client: Client, planned: State) -> State:
    """The state once no other run can change it. Raises RunFailed if one has since the plan was made."""
    end_orphans(context, client.place)
    state = read_state(context, client)
    if state.journal != planned.journal:
        raise RunFailed(
            f"another run has worked on {client} since the plan was made; nothing was changed",
            hint="run the same command again",
            code="restore.changed",
        )
    return state


def kept_names(record: Record) -> tuple[str, ...]:
    """Where the replaced collections are."""
    return (f"collections {OLD}{record.job}_* in {', '.join(record.databases)}",) if record.outgoing else ()
