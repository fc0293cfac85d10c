"""Placeholder sequences for column defaults that name the live schema.

While a table is loaded beside the live schema, its default refers to a sequence in the live schema, which may
not exist there. A placeholder is created for the time of the load. Its comment identifies it, so the next run
can drop one that an interrupted run left.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from hasteward import EngineContext
from hasteward_sql.mysql.collect.catalog import PLACEHOLDER, Schema, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.manifest import SchemaEntry
from hasteward_sql.mysql.facts.quoting import qualified


@contextlib.contextmanager
def placeholder_sequences(
    context: EngineContext, server: Server, live: Schema, entry: SchemaEntry
) -> Iterator[None]:
    """Create placeholders for the snapshot's sequences that `live` lacks, and drop them after the block.

    Column defaults name the sequences of the live schema, so these must exist while the tables are loaded.
    """
    taken = {*live.content, *live.views}
    missing = [name for name in entry.get("sequences", ()) if name not in taken]
    if not missing:
        yield
        return
    names = [qualified(live.name, name) for name in missing]
    # Galera refuses a sequence with a cache.
    creates = [f"CREATE SEQUENCE {name} NOCACHE COMMENT = '{PLACEHOLDER}'" for name in names]
    server.run(context, *creates, what=f"creating placeholder sequences in {live.name}")
    try:
        yield
    finally:
        for schema in read_schemas(context, server, live.name).values():
            drop_placeholders(context, server, schema)


def drop_placeholders(context: EngineContext, server: Server, schema: Schema) -> None:
    """Drop the sequences of `schema` whose comment still marks them as placeholders."""
    drops = [f"DROP TABLE IF EXISTS {qualified(schema.name, name)}" for name in schema.standins]
    if drops:
        server.run(context, *drops, what=f"dropping placeholder sequences in {schema.name}")
