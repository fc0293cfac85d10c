"""Finds what to blame in a failure of mongodump. Pure."""

from __future__ import annotations

import re

from hasteward import RunFailed
from hasteward_sql import or_without_rows
from hasteward_standalone.mongo.collect.archive import CollectionName

_FAILURE = re.compile(r"\tFailed: (.*)")
_DAMAGE = re.compile(r"\((?:DataCorruptionDetected|InvalidBSON|BSONObjectTooLarge|Location10334)\).*")
_CONNECTION_LOST = re.compile(
    r"unexpectedly closed|connection reset|connection refused|incomplete read of|broken pipe"
)
_DISRUPTED = re.compile(r"\(QueryPlanKilled\)|\(CappedPositionLost\)|renames occur|oplog overflow")
#: In a failure, this word means that mongodump had finished the collections.
_OPLOG = re.compile(r"\boplog\b")


class DisruptedError(RunFailed):
    """Other work in the server has spoilt a dump, as by a rename. Another attempt may succeed."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason, hint="run the same command again", code="dump.failed")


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


def dump_error(output: str, last: CollectionName | None) -> RunFailed | None:
    """Return the error for a failure of mongodump whose `output` shows a known cause.

    `last` is the last collection in the archive so far. That is the one that was being read, because
    mongodump ends a collection even if it fails there. The server's own collections are never blamed,
    because they cannot be left out.
    """
    match = _FAILURE.search(output)
    failure = match[1] if match else output.rstrip().rpartition("\n")[2]
    if _DISRUPTED.search(failure):
        return DisruptedError(f"mongodump has failed: {failure}")
    if last is None:
        return None
    name = last.owner
    if name.database in {"", "admin", "config", "local"} or name.collection.startswith("system."):
        return None
    if _OPLOG.search(failure.replace(str(last), "")):
        return None
    if damage := _DAMAGE.search(failure):
        return DamagedCollectionError(name, damage[0])
    return ServerGoneError(name, failure) if _CONNECTION_LOST.search(failure) else None
