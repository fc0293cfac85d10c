"""The operations on a MongoDB server."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from hasteward import Check, check_programs, located
from hasteward_standalone.operations import DatabaseOperations, KeptDataOperations

if TYPE_CHECKING:
    from hasteward import (
        Contents,
        DumpFile,
        DumpOptions,
        DumpProof,
        DumpSink,
        EngineContext,
        ExportOptions,
        ForeignDump,
        LiveData,
        Place,
        RestoreOptions,
        RestoreOutcome,
        RestoreSource,
        ServerKind,
    )
    from hasteward_standalone.mongo.collect.client import Client


class Operations(DatabaseOperations):
    """See `DatabaseOperations`."""

    def _client(self, where: Place) -> Client:
        from hasteward_standalone.mongo.login import mongo_client

        return mongo_client(self.context, self.cluster, self.wanted, where)

    def checks(self) -> Iterator[Check]:
        """Check the login, the tools and the privileges for a restore."""
        from hasteward_standalone.mongo.collect.privileges import check_restore

        where = self.place()
        client = self._client(where)
        listing = client.listing(self.context)
        yield Check("database", f"MongoDB {listing.version} answers {located(client)}")
        yield check_programs(self.context, where, "mongodump", "mongorestore")
        if limitation := check_restore(self.context, client, listing):
            yield limitation

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Back up the server as one archive."""
        from hasteward_standalone.mongo.dump import dump

        return dump(self.context, self.cluster, self._client(self.place()), sink, options)

    def restore(self, source: RestoreSource, options: RestoreOptions) -> RestoreOutcome:
        """Restore beside the live collections, and swap."""
        from hasteward_standalone.mongo.restore.run import restore

        return restore(self.context, self.cluster, self._client(self.place()), source, options)

    def compare_live(self, source: RestoreSource) -> LiveData:
        """Compare the server's collections with those of a backup."""
        from hasteward_standalone.mongo.collect.live_data import compare_live

        return compare_live(self.context, self._client(self.place()), source)

    def kept_data(self) -> KeptDataOperations:
        """Return the operations on kept collections."""
        from hasteward_standalone.mongo.restore import kept_data, kept_use, undo

        client = self._client(self.place())
        return KeptDataOperations(
            partial(kept_data.list_kept, self.context, client),
            partial(kept_data.discard, self.context, client),
            partial(undo.undo_restore, self.context, self.cluster, client),
            partial(kept_use.in_use, self.context, client),
        )

    def read_foreign(self, file: DumpFile, database: str) -> ForeignDump:
        """Read a dump that another tool has made."""
        from hasteward_standalone.mongo.foreign import read_foreign

        return read_foreign(file, database)

    def scratch_server(self) -> ServerKind:
        """Return the kind of server in which ``verify`` restores."""
        from hasteward_standalone.mongo.drill import MONGO

        return MONGO

    @staticmethod
    def contents(source: RestoreSource, place: tuple[str, ...], *, recursive: bool) -> Contents | None:
        """List a backup's databases and collections."""
        from hasteward_standalone.mongo.collect.contents import contents

        return contents(source, place, recursive=recursive)

    @staticmethod
    def export(context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions) -> bool:
        """Write the selected part of a dump."""
        from hasteward_standalone.mongo.export import export

        del context
        return export(source, sink, options)
