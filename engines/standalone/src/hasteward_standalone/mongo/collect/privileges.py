"""Probes the privileges that a login has for a restore.

The tools cannot ask for privileges, so they send invalid writes: the server checks the privilege first, then
rejects the write, and changes nothing.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from functools import cached_property

from hasteward import (
    Check,
    CheckStatus,
    DependencyError,
    EngineContext,
    HastewardError,
    ProgramMissing,
    Refused,
    RunFailed,
    Selection,
)
from hasteward_standalone.mongo.collect.archive import Prelude
from hasteward_standalone.mongo.collect.client import BYPASS, Client, oplog_archive
from hasteward_standalone.mongo.collect.journal import JOURNAL, databases_of, journal_in

_WHOLE = Selection()
GRANT = "grant the role restore, or restore with another --db-user"
#: Even a rejected write waits for a majority, which a degraded replica set may never have. mongorestore sends
#: applyOps without a write concern, so that wait is cut short: a denial comes before it.
_UNREPLICATED, _SHORT_TIMEOUT = "--writeConcern=1", "--socketTimeout=10"
_NO_COMMAND = re.compile(r"no such (command|cmd)")
_DENIED = re.compile(rf"Unauthorized|not authorized|not allowed|{_NO_COMMAND.pattern}")


class MongoPrivileges:
    """The privileges of a login, each probed when it is first needed. `server` lists the collections."""

    def __init__(self, context: EngineContext, client: Client, server: Prelude) -> None:
        self._context = context
        self._client = client
        self.server = server
        self._tried: dict[tuple[str, ...], bool] = {}

    @cached_property
    def can_rename(self) -> bool:
        """Whether the login can rename collections. Otherwise, a restore has to copy them.

        The tools can rename only through applyOps, which only administrators may run. The login must also be
        able to write to the server's journal.
        """
        if self._client.scratch:
            return True
        try:
            if _DENIED.search(self._apply_ops_error):
                return False
        except ProgramMissing:  # a host that only backs up needs no mongorestore
            return True
        try:
            return self._may_insert(JOURNAL.database)
        except DependencyError:  # only a restore by copies needs mongoimport
            return True

    @property
    def sharded(self) -> bool:
        """Whether the server is a mongos, which has no applyOps."""
        return bool(_NO_COMMAND.search(self._apply_ops_error))

    def can_write(self, database: str) -> bool:
        """Return whether the login can restore into this database.

        A login that can rename collections is an administrator, so it needs no probe. Another login must also
        see all that is there, or the plan would not name what it replaces.
        """
        if self.can_rename:
            return True
        is_listed = any(name.database == database for name in self.server.names)
        return self._may_insert(database) and (
            is_listed or not self._client.is_hidden(self._context, database)
        )

    def require(self, databases: Sequence[str]) -> None:
        """Raise Refused unless the login can write to all of these databases."""
        if denied := [name for name in databases if not self.can_write(name)]:
            raise Refused(
                f"this login is not authorized to write to {', '.join(denied)}",
                hint=GRANT,
                code="restore.rights",
            )

    def can_bypass_validation(self, database: str) -> bool:
        """Return whether the login can load documents that a validator in this database would reject.

        A login that can rename collections is an administrator, so it needs no probe.
        """
        return self.can_rename or self._may_insert(database, BYPASS)

    def home(self, databases: Sequence[str]) -> str:
        """Return the database for the journal and the lock of a run on `databases`.

        This is hasteward's own database if the login can write to it, and otherwise the first by name.
        """
        return (
            JOURNAL.database if self.can_write(JOURNAL.database) else min(databases, default=JOURNAL.database)
        )

    @cached_property
    def _apply_ops_error(self) -> str:
        """The server's error for a deliberately invalid applyOps, which changes nothing.

        The server checks privileges first, so the error tells whether the login may run that command.
        """
        archive = oplog_archive(self.server, [{"op": "x", "ns": str(JOURNAL), "o": {"_id": 0}}])
        return self._error_of(
            "mongorestore",
            lambda: self._client.load(
                self._context, archive, "--oplogReplay", _SHORT_TIMEOUT, what="applyOps"
            ),
        )

    def _may_insert(self, database: str, *options: str) -> bool:
        """Return whether the login may insert into a database with these mongoimport options.

        The probe is a document with an invalid ``_id``, so nothing is written. The result is cached.
        """
        key = (database, *options)
        if key not in self._tried:
            name = journal_in(database)
            message = self._error_of(
                "mongoimport",
                lambda: self._client.import_json(self._context, name, [{"_id": []}], _UNREPLICATED, *options),
            )
            self._tried[key] = not _DENIED.search(message)
        return self._tried[key]

    def _error_of(self, program: str, write: Callable[[], None]) -> str:
        """Run a probe and return its error message, or "". Raise DependencyError if `program` cannot run."""
        try:
            write()
        except RunFailed as error:
            self._client.raise_unless_started(self._context, program, error)
            return error.message
        return ""


def check_restore(
    context: EngineContext, client: Client, listing: Prelude, selection: Selection = _WHOLE
) -> Check | None:
    """Return a warning if this login cannot fully restore the selection, otherwise None."""
    rights = MongoPrivileges(context, client, listing)
    try:
        if rights.can_rename:
            return None
        databases = filter(selection.holds, databases_of(listing))
        denied = next((name for name in databases if not rights.can_write(name)), "")
    except HastewardError as error:
        return Check(
            "restore", f"a restore may not be possible: {error.message}", CheckStatus.WARNING, error.hint
        )
    if denied:
        text = f"this login cannot restore database {denied}: it may not write there"
        return Check("restore", text, CheckStatus.WARNING, GRANT)
    text = (
        "without the command applyOps, a restore copies collections instead of renaming them, and brings back"
        " no users, roles, existing time series or writes during the dump"
    )
    if rights.sharded:
        return Check("restore", text, CheckStatus.WARNING, "shard the collections again after a restore")
    return Check("restore", text, CheckStatus.WARNING, GRANT)
