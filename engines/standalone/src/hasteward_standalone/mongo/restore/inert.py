"""What acts by itself in MongoDB, and how copies and scratch servers are kept from it. Pure.

That is only the TTL monitor. It deletes the documents that have expired by an index, or by the option of a
time series or a clustered collection. A view can neither write nor read another database.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from bson import json_util

from hasteward_standalone.mongo.collect.archive import Collection, CollectionName, Prelude
from hasteward_standalone.mongo.collect.journal import is_restorable
from hasteward_standalone.mongo.collect.oplog import Operation

#: the option of a scratch server, whose contents stay as they are
SCRATCH_OPTION: Final = "--setParameter ttlMonitorEnabled=false"
_EXPIRY = "expireAfterSeconds"


@dataclass(slots=True)
class Expiries:
    """Takes the expiry out of the definitions in a copy's `databases`, and remembers each."""

    databases: Sequence[str]
    #: the seconds, by collection and index; "" stands for the collection's own option
    _seconds: dict[tuple[CollectionName, str], Any] = field(default_factory=dict)

    def out_of_prelude(self, prelude: Prelude) -> Prelude:
        """Return the list of collections without any expiry."""
        return Prelude(prelude.header, tuple(map(self._without_expiry, prelude.collections)))

    def out_of_command(self, operation: Operation) -> Mapping[str, Any]:
        """Return the body of a command in the oplog without any expiry that it sets during the dump."""
        name = operation.name.owner
        if name.database not in self.databases:
            return operation.body
        body = dict(operation.body)
        if operation.verb == "createIndexes":
            return self._taken_from(body, name, body["name"])
        if "indexes" in body:
            body["indexes"] = [self._taken_from(index, name, index["name"]) for index in body["indexes"]]
        if operation.verb == "collMod" and _EXPIRY in body.get("index", ()):
            index = self._taken_from(body.pop("index"), name, operation.body["index"]["name"])
            if len(index) > 1:  # The server rejects an index without a change.
                body["index"] = index
        return self._taken_from(body, name, "")

    @property
    def switched_off(self) -> tuple[str, ...]:
        """A line for each expiry, with the command that turns it on."""
        lines = []
        for (name, index), seconds in self._seconds.items():
            setting = {"index": {"name": index, _EXPIRY: seconds}} if index else {_EXPIRY: seconds}
            command = json_util.dumps({"collMod": name.collection, **setting})
            what = f"TTL index {index} of {name}" if index else f"the expiry of {name}"
            lines.append(f"{what}: db.getSiblingDB({json.dumps(name.database)}).runCommand({command})")
        return tuple(lines)

    def _without_expiry(self, collection: Collection) -> Collection:
        name = collection.name
        metadata = dict(collection.metadata)
        if name.database not in self.databases or not is_restorable(name):
            return collection
        if "options" in metadata:
            metadata["options"] = self._taken_from(collection.options, name, "")
        if indexes := metadata.get("indexes"):
            metadata["indexes"] = [self._taken_from(index, name, index["name"]) for index in indexes]
        return Collection(name, {**collection.entry, "metadata": json.dumps(metadata)})

    def _taken_from(self, definition: Mapping[str, Any], name: CollectionName, index: str) -> dict[str, Any]:
        rest = dict(definition)
        if _EXPIRY in rest:
            # The prelude has Extended JSON, and the oplog has BSON's own numbers.
            seconds = json_util.loads(json_util.dumps(rest.pop(_EXPIRY)))
            if seconds == "off":
                self._seconds.pop((name, index), None)
            else:
                self._seconds[name, index] = seconds
        return rest
