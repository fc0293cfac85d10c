r"""Loads the content of several small databases through one psql, which takes longer to start than to load.

psql connects to each database as that database's own loading role, and is restricted while it runs a dump.
Each dump has a key of its own. So if a dump ends within a string or a COPY, and swallows our commands, psql
stays restricted and logged in as before, and fails at the next key.

The swallowed text would reach the wrong database, though. So only dumps that end with ``\unrestrict`` share a
session: their pg_dump lets no name break out of its quotes or comment. Whoever can forge such a dump has the
other databases of the snapshot already.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections import deque
from collections.abc import Sequence
from itertools import accumulate

from hasteward import EngineContext, RunFailed, Unproven, some_of
from hasteward_sql.postgresql.collect.client import feed_section
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.quoting import connect
from hasteward_sql.postgresql.restore.edits.failed_object import ObjectLines
from hasteward_sql.postgresql.restore.load.database import DatabaseLoader, with_time_for
from hasteward_sql.postgresql.restore.model import DatabaseRestore, PreparedRestore
from hasteward_sql.postgresql.restore.scripts import timescale
from hasteward_sql.postgresql.restore.scripts.replay import new_key, replay_command, supports_restrict

_LINE = re.compile(r"^psql:[^:\n]*:(\d+): ", re.MULTILINE)


def may_share(target: PreparedRestore, item: DatabaseRestore) -> bool:
    """Return whether the dump of a small database may be loaded by the same psql as other dumps.

    TimescaleDB needs other settings at its login.
    """
    is_restricted = item.section.closing and supports_restrict(target.swap_context.destination.client.number)
    return bool(is_restricted) and target.sessions.can_reconnect and not timescale.uses(item)


def load_together(
    context: EngineContext,
    target: PreparedRestore,
    databases: Sequence[DatabaseLoader],
    dumps: Sequence[bytes],
) -> None:
    """Run each of `dumps` in its database. Raise Unproven unless psql has run our commands between them."""
    first, *others = databases
    keys = [new_key() for _ in databases]
    parts = [
        _part(database, dump, key, is_first=database is first)
        for database, dump, key in zip(databases, dumps, keys, strict=True)
    ]
    names = some_of([database.item.dumped_as for database in databases])
    argv = replay_command(
        context,
        target.swap_context.destination,
        first.load_login,
        first.item.loaded_as,
        first.session_options,
        key=keys[0],
    )
    try:
        output = feed_section(
            with_time_for(context, databases),
            first.load_login,
            argv,
            parts,
            what=f"the load of databases {names}",
            short=True,
            later_logins=[database.load_login for database in others],
        )
    except RunFailed as error:
        raise _explained(error, databases, parts) from error.__cause__
    if keys[-1] not in output.split():
        raise Unproven(f"one of the dumps of {names} ends within a statement", code="proof.section")
    for database, key in zip(databases, keys, strict=True):
        # What the functions of one database print must not pass for the report of another.
        own, _, output = output.rpartition(key)
        database.session_ended(own)


def _part(database: DatabaseLoader, dump: bytes, key: str, *, is_first: bool) -> bytes:
    """Return the script that enters `database`, and runs its `dump` while psql is restricted with `key`.

    psql starts in the first database, restricted. At the end, it discards any unfinished statement, and
    prints the session's report and then the `key`, which has no further use.
    """
    before = []
    after = [f"\\unrestrict {key}", "\\reset"]
    if not is_first:
        before = [connect(database.item.loaded_as, user=database.load_login.user), f"\\restrict {key}"]
    if database.fits_one_transaction:
        before.append("BEGIN;")
        after.append("COMMIT;")
    before.append(database.first_statements)
    after += [database.session_report, f"\\echo {key}"]
    return encoded("\n".join([*before, ""])) + dump + encoded("\n".join(["", *after, ""]))


def _explained(error: RunFailed, databases: Sequence[DatabaseLoader], parts: Sequence[bytes]) -> RunFailed:
    """Return the error as that of the database whose part of the script has the line that psql names."""
    mentions = list(_LINE.finditer(error.program_stderr))
    if not mentions:
        # A long row has pushed the line out of what is kept of the output.
        names = " or ".join(database.item.dumped_as for database in databases)
        return databases[0].explained(error, ObjectLines(databases[0].item.entry["encoding"]), name=names)
    lines_before = [0, *accumulate(part.count(b"\n") for part in parts[:-1])]
    failed = bisect_left(lines_before, int(mentions[-1][1])) - 1
    database = databases[failed]
    lines = ObjectLines(database.item.entry["encoding"], skipped=-lines_before[failed])
    deque(lines.follow([parts[failed]]), maxlen=0)
    task = f"the load of database {database.item.dumped_as}"
    # The output begins with the reports of the databases before it.
    start = next(mention.start() for mention in mentions if int(mention[1]) > lines_before[failed])
    stderr = error.program_stderr[start:]
    return database.explained(error.reworded(task=task, stderr=stderr), lines)
