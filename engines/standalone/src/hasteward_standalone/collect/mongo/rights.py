"""What a login may do in a restore. The tools cannot ask for privileges, so they send invalid writes:
the server checks the privilege first, then rejects the write, and changes nothing.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import cached_property

from hasteward import (
    Check,
    DependencyError,
    EngineContext,
    HastewardError,
    Refused,
    RunFailed,
    Selection,
    Verdict,
)
from hasteward_standalone.collect.mongo.archive import Prelude
from hasteward_standalone.collect.mongo.client import BYPASS, Client, no_tool, oplog_archive
from hasteward_standalone.collect.mongo.journal import JOURNAL, databases_of, journal_in

_WHOLE = Selection()
GRANT = "grant the role restore, or restore with another --db-user"
#: Even a rejected write waits for a majority, which a degraded replica set may never have. mongorestore sends
#: applyOps without a write concern, so that wait is cut short: a denial comes before it.
_UNREPLICATED, _IMPATIENT = "--writeConcern=1", "--socketTimeout=10"
_NO_COMMAND = re.compile(r"no such (command|cmd)")
_DENIED = re.compile(rf"Unauthorized|not authorized|not allowed|{_NO_COMMAND.pattern}")


class Rights:
    """Each right is tried when it is first needed. `server` is its listing."""

    def __init__(self, context: EngineContext, client: Client, server: Prelude) -> None:
        self._context, self._client, self.server = context, client, server
        self._tried: dict[tuple[str, ...], bool] = {}

    @cached_property
    def renames(self) -> bool:
        """Whether it can run applyOps, the tools' only way to rename. Such a login is an administrator's."""
        if self._client.scratch:
            return True
        try:
            return not _DENIED.search(self._apply_ops) and self._inserts(JOURNAL.database)
        except DependencyError:  # only a restore by copies needs mongoimport
            return True

    @property
    def sharded(self) -> bool:
        """Whether the server is a mongos, which has no applyOps."""
        return bool(_NO_COMMAND.search(self._apply_ops))

    def writes(self, database: str) -> bool:
        """Whether it can restore into this database."""
        return self.renames or self._inserts(database)

    def require(self, databases: Sequence[str]) -> None:
        """Raises Refused unless it can write to all of these."""
        if closed := [name for name in databases if not self.writes(name)]:
            raise Refused(
                f"this login is not authorized to write to {', '.join(closed)}",
                hint=GRANT,
                code="restore.rights",
            )

    def bypasses(self, database: str) -> bool:
        """Whether it can insert documents there that a validator rejects."""
        return self.renames or self._inserts(database, BYPASS)

    def home(self, databases: Sequence[str]) -> str:
        """The database for the journal and the lock of a run on these."""
        return JOURNAL.database if self.writes(JOURNAL.database) else min(databases, default=JOURNAL.database)

    @cached_property
    def _apply_ops(self) -> str:
        archive = oplog_archive(self.server, [{"op": "x", "ns": str(JOURNAL), "o": {"_id": 0}}])
        return self._error(
            lambda: self._client.load(self._context, archive, "--oplogReplay", _IMPATIENT, what="applyOps")
        )

    def _inserts(self, database: str, *options: str) -> bool:
        if (key := (database, *options)) not in self._tried:
            name = journal_in(database)
            said = self._error(
                lambda: self._client.import_json(self._context, name, [{"_id": []}], _UNREPLICATED, *options)
            )
            self._tried[key] = not _DENIED.search(said)
        return self._tried[key]

    def _error(self, write: Callable[[], None]) -> str:
        try:
            write()
        except RunFailed as error:
            if missing := re.search(r"(\w+) is not installed", error.message):
                raise no_tool(missing[1], self._client.place) from error
            return error.message
        return ""


def check_restore(
    context: EngineContext, client: Client, listing: Prelude, selection: Selection = _WHOLE
) -> Check | None:
    """What limits a restore of the selection with this login; None if nothing does."""
    rights = Rights(context, client, listing)
    try:
        if rights.renames:
            return None
        databases = filter(selection.holds, databases_of(listing))
        closed = next((name for name in databases if not rights.writes(name)), "")
    except HastewardError as error:
        return Check(
            "restore", f"a restore may not be possible: {error.message}", Verdict.WARNING, error.hint
        )
    if closed:
        text = f"this login cannot restore database {closed}: it may not write there"
        return Check("restore", text, Verdict.WARNING, GRANT)
    text = (
        "without the command applyOps, a restore copies collections instead of renaming them, and brings back"
        " no users, roles, existing time series or writes during the dump"
    )
    if rights.sharded:
        return Check("restore", text, Verdict.WARNING, "shard the collections again after a restore")
    return Check("restore", text, Verdict.WARNING, GRANT)
