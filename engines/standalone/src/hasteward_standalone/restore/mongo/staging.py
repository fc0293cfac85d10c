"""Decides under which name each part of an archive is loaded. Pure."""

from __future__ import annotations

import json
from collections.abc import Sequence

from bson import json_util

from hasteward_standalone.collect.mongo.archive import ACCOUNTS, BUCKETS, Kind, Name, Prelude
from hasteward_standalone.collect.mongo.journal import NEW, is_live
from hasteward_standalone.collect.mongo.oplog import Operation
from hasteward_standalone.restore.mongo.swap import free_name, views_of

_ACCOUNTS = {*ACCOUNTS, Name("admin", "system.version")}
_VIEWS = "system.views"


class Staging:
    """Collections are loaded beside the live ones in the same database, where a rename copies nothing. Time
    series cannot be renamed and keep their names. Views wait in `views` for the swap.

    `names` are the staged collections by their live names. `left_out` are time series that were created
    during the dump: no plan has named them, and they could overwrite live ones.
    """

    def __init__(self, stored: Prelude, databases: Sequence[str], job: str, *, accounts: bool) -> None:
        self._databases, self._prefix, self._accounts = databases, NEW + job, accounts
        chosen = [one for one in stored.collections if one.name.database in databases and is_live(one.name)]
        self._stored_views = {one.name for one in chosen if one.kind is Kind.VIEW}
        self._taken: set[Name] = set()
        self._lasting = {collection.name for collection in chosen if collection.kind is not Kind.VIEW}
        #: If a database is dropped during the load, mongorestore just goes on. Only these would be missing.
        self.canaries = [Name(database, f"{self._prefix}_") for database in databases]
        self.time_series = {one.name for one in chosen if one.kind is Kind.TIME_SERIES}
        self.views = views_of(chosen)
        self.names: dict[Name, Name] = {}
        self.left_out: set[Name] = set()

    @property
    def expected(self) -> set[Name]:
        """What must exist once the whole archive is loaded."""
        return {*self.canaries, *(self.names.get(name, name) for name in self._lasting)}

    def stored(self, name: Name) -> Name | None:
        """Where a collection of the archive goes. mongorestore adds the accounts that are missing."""
        if name in _ACCOUNTS:
            return name if self._accounts else None
        return None if name in self._stored_views else self._staged(name)

    def written(self, operation: Operation) -> Name | None:
        """Where a write of the oplog goes."""
        name = operation.name
        if operation.verb == "drop":
            self._lasting.discard(name.owner)
        if name.collection != _VIEWS:
            return self._staged(name)
        if name.database in self._databases:
            self._change_view(operation)
        return None

    def _staged(self, name: Name) -> Name | None:
        if name.database not in self._databases or not is_live(name):
            return None
        series = name.owner
        if series in self.time_series:
            return name
        if series != name:
            self.left_out.add(series)
            return None
        if name not in self.names:
            self.names[name] = free_name(self._prefix, name, self._taken)
        return self.names[name]

    def _change_view(self, operation: Operation) -> None:
        definition = json.loads(
            json_util.dumps(operation.body, json_options=json_util.CANONICAL_JSON_OPTIONS)
        )
        # with --as, the key still names the original database
        here = f"{operation.name.database}."
        view = here + Name.of(definition.pop("_id", "")).collection
        if operation.verb == "drop":
            self.views = {name: one for name, one in self.views.items() if not name.startswith(here)}
        elif operation.verb == "d":
            self.views.pop(view, None)
        elif not definition.get("viewOn", BUCKETS).startswith(BUCKETS):
            self.views[view] = definition
