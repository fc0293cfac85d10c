"""Finds the collection to blame in a failure of mongodump. Pure."""

from __future__ import annotations

import re

from hasteward import RunFailed
from hasteward_sql import or_without_rows
from hasteward_standalone.mongo.collect.archive import CollectionName

_PROGRESS = re.compile(r"\t(?:writing `?(.*?)`? to archive on stdout|done dumping .*)$", re.MULTILINE)
_FAILURE = re.compile(r"\tFailed: (.*)")
_DAMAGE = re.compile(r"\((?:DataCorruptionDetected|InvalidBSON|BSONObjectTooLarge|Location10334)\).*")
_CONNECTION_LOST = re.compile(
    r"unexpectedly closed|connection reset|connection refused|incomplete read of|broken pipe"
)


class DamagedCollectionError(RunFailed):
    """The server has answered that the documents of the collection `name` are damaged."""

    def __init__(self, name: CollectionName, reason: str) -> None:
        self.name = name
        self.reason = reason
        remedy = "repair the collection, or restore it from a backup"
        super().__init__(
            f"collection {name} cannot be read: {reason}",
            hint=or_without_rows(remedy, *name),
            code="dump.damaged_table",
        )


class ServerGoneError(RunFailed):
    """The connection was lost while the collection `name` was read. A damaged file makes the server abort."""

    def __init__(self, name: CollectionName, reason: str) -> None:
        self.name = name
        self.reason = reason
        remedy = "see in the server's log whether it crashed; if so, restore with --no-keep-old"
        super().__init__(
            f"the server went away while collection {name} was read, and may have crashed on it: {reason}",
            hint=or_without_rows(remedy, *name),
            code="dump.server_gone",
        )


def collection_error(output: str) -> RunFailed | None:
    """Return the error for the collection that mongodump was reading, if its `output` may blame that.

    The server's own collections are never blamed, because they cannot be left out.
    """
    progress = _PROGRESS.findall(output)
    failure = _FAILURE.search(output)
    if not (failure and progress and progress[-1]):
        return None
    name = CollectionName.of(progress[-1]).owner
    if name.database in {"admin", "config", "local"} or name.collection.startswith("system."):
        return None
    if damage := _DAMAGE.search(failure[1]):
        return DamagedCollectionError(name, damage[0])
    return ServerGoneError(name, failure[1]) if _CONNECTION_LOST.search(failure[1]) else None
