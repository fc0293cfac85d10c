"""Decides under which name each part of an archive is loaded. Pure."""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence

from bson import json_util

from hasteward_standalone.mongo.collect.archive import (
    ACCOUNTS,
    BUCKETS,
    CollectionKind,
    CollectionName,
    Prelude,
)
from hasteward_standalone.mongo.collect.journal import NEW, is_restorable
from hasteward_standalone.mongo.collect.oplog import Operation
from hasteward_standalone.mongo.restore.swap import free_name, views_of

_ACCOUNTS = {*ACCOUNTS, CollectionName("admin", "system.version")}
_VIEWS = "system.views"


class Staging:
    """The names under which a restore loads an archive.

    Collections are loaded beside the live collections in the same database, where a rename copies nothing.
    Time series cannot be renamed and keep their names, unless a live one has the name: those are staged too,
    and copied later. Views wait in `views` for the swap.

    `names` are the staged collections by their live names. `left_out` are time series that were created
    during the dump: no plan has named them, and they could overwrite live time series.
    """

    def __init__(
        self,
        stored: Prelude,
        databases: Sequence[str],
        job: str,
        *,
        accounts: bool,
        live_series: Collection[CollectionName],
    ) -> None:
        """Prepare to load `databases` from the archive whose collections `stored` lists.

        `job` is the run's start time, which goes into the staging names. With `accounts`, users and roles are
        loaded too. `live_series` are the server's time series.
        """
        self._databases = databases
        self._prefix = NEW + job
        self._accounts = accounts
        chosen = [
            entry
            for entry in stored.collections
            if entry.name.database in databases and is_restorable(entry.name)
        ]
        self._stored_views = {entry.name for entry in chosen if entry.kind is CollectionKind.VIEW}
        self._taken: set[CollectionName] = set()
        self._expected_names = {
            collection.name for collection in chosen if collection.kind is not CollectionKind.VIEW
        }
        # An empty collection for each database, created before the load. If somebody drops the database
        # meanwhile, mongorestore just goes on, and only the missing canary shows it.
        self.canaries = [CollectionName(database, f"{self._prefix}_") for database in databases]
        self.time_series = {entry.name for entry in chosen if entry.kind is CollectionKind.TIME_SERIES}
        self.views = views_of(chosen)
        self.names: dict[CollectionName, CollectionName] = {}
        #: The staged time series by their live names. The longer name of their buckets has to fit too.
        self.series_names = {
            name: free_name(BUCKETS + self._prefix, name, self._taken).owner
            for name in sorted(self.time_series.intersection(live_series))
        }
        self.left_out: set[CollectionName] = set()

    @property
    def expected(self) -> set[CollectionName]:
        """The names of the collections that must exist once the whole archive is loaded."""
        staged = self.names | self.series_names
        return {*self.canaries, *(staged.get(name, name) for name in self._expected_names)}

    def stored(self, name: CollectionName) -> CollectionName | None:
        """Return the name under which a collection of the archive is loaded, or None to leave it out.

        Views are created by the swap. Accounts keep their names, and mongorestore adds the missing accounts.
        """
        if name in _ACCOUNTS:
            return name if self._accounts else None
        return None if name in self._stored_views else self._staging_name(name)

    def written(self, operation: Operation) -> CollectionName | None:
        """Return the staged collection on which to replay a write from the oplog, or None to skip the write.

        Views are created only by the swap, so a write to ``system.views`` changes their definitions in
        `views` instead. A collection that the oplog drops is no longer `expected` after the load.
        """
        name = operation.name
        if operation.verb == "drop":
            self._expected_names.discard(name.owner)
        elif operation.verb == "create" and name.owner in self.series_names:
            self._expected_names.add(name.owner)
        if name.collection != _VIEWS:
            return self._staging_name(name)
        if name.database in self._databases:
            self._change_view(operation)
        return None

    def _staging_name(self, name: CollectionName) -> CollectionName | None:
        """Return a collection's staging name, choosing it on first use; None if it is not restored.

        A time series that was created during the dump is added to `left_out` instead.
        """
        if name.database not in self._databases or not is_restorable(name):
            return None
        # A time series X has its documents in system.buckets.X, whose `owner` is X. Others own themselves.
        series = name.owner
        if series in self.time_series:
            staged = self.series_names.get(series, series)
            return staged if name == series else staged.buckets
        if series != name:  # the documents of a time series that the archive does not list
            self.left_out.add(series)
            return None
        if name not in self.names:
            self.names[name] = free_name(self._prefix, name, self._taken)
        return self.names[name]

    def _change_view(self, operation: Operation) -> None:
        """Apply an oplog write on ``system.views`` to the definitions that the swap will create.

        The internal views of time series are ignored.
        """
        definition = json.loads(
            json_util.dumps(operation.body, json_options=json_util.CANONICAL_JSON_OPTIONS)
        )
        # with --as, the key still names the original database
        prefix = f"{operation.name.database}."
        view = prefix + CollectionName.of(definition.pop("_id", "")).collection
        if operation.verb == "drop":  # system.views itself was dropped, with all views of the database
            self.views = {
                name: options for name, options in self.views.items() if not name.startswith(prefix)
            }
        elif operation.verb == "d":  # one view was deleted
            self.views.pop(view, None)
        elif not definition.get("viewOn", BUCKETS).startswith(BUCKETS):
            # A view was created or changed. The default skips a write without "viewOn", which defines none.
            self.views[view] = definition
