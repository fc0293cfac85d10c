"""Finds the collections of a backup that a live server lacks."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import replace

from hasteward import EngineContext, LiveData, RestoreSource
from hasteward_sql import compare_tables
from hasteward_standalone.mongo.collect.archive import CollectionKind, Prelude
from hasteward_standalone.mongo.collect.client import Client
from hasteward_standalone.mongo.collect.contents import contents, stored_prelude
from hasteward_standalone.mongo.collect.journal import is_live


def compare_live(context: EngineContext, client: Client, source: RestoreSource) -> LiveData:
    """Compare the server's collections with those of a backup."""
    listing = client.listing(context)
    live: dict[str, dict[str, bool]] = defaultdict(dict)
    for collection in listing.collections:
        name = collection.name
        if is_live(name):
            tables = live[name.database]
            if collection.kind is not CollectionKind.VIEW:
                tables[name.owner.collection] = client.has_documents(context, name.owner)
    found = compare_tables(contents(source, (), recursive=True), source.manifest, live)
    if is_original(stored_prelude(source), listing):
        return replace(found, is_original=True)
    return LiveData(found.is_empty, missing=found.lacks)


def is_original(stored: Prelude, live: Prelude) -> bool:
    """Return whether the server is the one that was saved. A restore gives every collection a new UUID."""
    saved = {collection.uuid for collection in stored.collections if is_live(collection.name)}
    return not live.uuids.isdisjoint(saved - {""})
