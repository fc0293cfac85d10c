"""Copies the events of a route to the scratch folder, and applies them there.

They are stored first, because the live server ends a reader that waits for a long statement.
"""

from __future__ import annotations

import copy
import re
import zlib
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from itertools import chain

from hasteward import (
    EngineContext,
    HastewardError,
    Progress,
    Refused,
    RunFailed,
    Untried,
    download,
    upload,
)
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.quoting import account, encoded, text_literal
from hasteward_sql.mysql.recovery.account_statements import finish_attempts, prepare_attempts
from hasteward_sql.mysql.recovery.binlog.log_events import (
    MAGIC,
    QUERY,
    ROWS,
    STATEMENT_END,
    STATEMENTS,
    TABLE_ID_SIZE,
    TABLE_MAP,
    LogEvent,
)
from hasteward_sql.mysql.recovery.binlog.logs import log_program
from hasteward_sql.mysql.recovery.binlog.mysql_replay import replayable
from hasteward_sql.mysql.recovery.binlog.reader import incomplete_logs_error
from hasteward_sql.mysql.recovery.route import ReplayRoute
from hasteward_sql.mysql.recovery.scope import within_scope
from hasteward_sql.mysql.recovery.tolerance import ReplayTolerance

_CHUNK_BYTES = 1024 * 1024
_ALTER_EVENT = re.compile(rb"(?is)(?>(?:\s|/\*.*?\*/|(?:--\s|#)[^\n]*)*)ALTER(?=\s+EVENT\b)")
# shellcheck disable=SC2086  # $p is one of two fixed names
#: Takes the arguments q and p. Leaves in p and o the program that prints events as SQL, and its options.
_PRELUDE = r"""cd "$TMPDIR" || exit
q=$1 p=$2 o= c=; shift 2
[ $p = mysqlbinlog ] ||
  o='--skip-print-row-count --skip-annotate-row-events' c=--loose-skip-print-query-on-error
command -v $p >/dev/null || p=mysqlbinlog
case $($p --no-defaults --help) in *gtid-strict-mode*) o="$o --skip-gtid-strict-mode" ;; esac
"""
# shellcheck disable=SC2086  # $o is a list of options
#: Prints the heading, with the time, of the event whose SQL is in line q.
_LOCATE = r"""TZ=UTC $p --no-defaults $o --local-load="$TMPDIR/tmp" - <replayed 2>/dev/null | head -n "$q" |
  tr -d '\0' | LC_ALL=C sed -n 's/^#\([0-9]\{6\} [ 0-9:]\{8\}\) server id .*/\1/p' | tail -n 1
"""
# shellcheck disable=SC2086  # $o is a list of options
#: The SQL q follows the events, if they could all be printed.
#: A second session reports progress while the server answers, and no statement waits for space or a lock.
_REPLAY = r"""exec 5<replay && mv replay replayed || exit
while [ ! -e ended ] && echo 'SHOW PROCESSLIST; SELECT 1;'; do sleep 0.25; done |
  "$@" --unbuffered 2>/dev/null | {
  waits=
  while read -r l; do
    case $l in
      *[[:blank:]]Query[[:blank:]]*[0-9][[:blank:]]'Waiting for '*) waits=1 ;;
      1) [ -n "$waits" ] || { read -r l </proc/self/fdinfo/5; echo "$l"; }; waits= ;;
    esac
  done
} &
{
  $p --no-defaults $o --local-load="$TMPDIR/tmp" - \
    <&5 2>said && ! grep -q ERROR said && printf '%s\n' "$q"
} | "$@" --binary-mode --comments --local-infile=1 $c | tail -c 200 >reached
: >ended; wait
cat reached; ! grep -q 'reached ' reached || rm replayed
rm -f said ended reached tmp/SQL_LOAD*
"""
#: The log may have changed or dropped our account, as "all accounts without a password".
_LAST = (
    "SELECT CONCAT('reached ', @@gtid_domain_id, '-', @@server_id, '-', @@gtid_seq_no) INTO @reached;"
    " CREATE OR REPLACE USER {0}; GRANT ALL ON *.* TO {0} WITH GRANT OPTION; SELECT @reached;"
)
#: errors whose text has only names; that of others may quote a row
_ERRORS_WITHOUT_DATA = {
    1007,
    1008,
    1017,
    1032,
    1049,
    1050,
    1051,
    1133,
    1141,
    1146,
    1286,
    1290,
    1305,
    1396,
    1449,
    1539,
}
#: a full disk, too little memory, a server that has died
_ENVIRONMENT_ERRORS = {3, 5, 1021, 1037, 1041, 1114, 2002, 2006, 2013}


class ReplayFailure(Refused):
    """The scratch server has rejected a logged change of that `time`, with the error `number`."""

    def __init__(self, number: int, text: str, time: datetime | None) -> None:
        super().__init__(
            f"the replay failed with error {number} ({text}): the binary log needs something that the backup"
            " lacks, such as excluded rows, a pre-restore copy, a temporary table, a plugin,"
            " or a change under sql_log_bin=0",
            hint="recover to a moment before that change, or after the next backup\n"
            "for a plugin, or the keys of encrypted tables: --scratch-setting NAME=VALUE",
            code="recovery.replay",
        )
        self.number = number
        self.cause = f"error {number} ({text})"
        self.time = time


def store_events(
    context: EngineContext,
    scratch: Server,
    events: Iterable[LogEvent],
    route: ReplayRoute,
    with_settings: Callable[[Iterable[LogEvent]], Iterable[LogEvent]] = iter,
) -> None:
    """Write the route's events, adapted for the replay, to a file in the scratch folder.

    Raise Refused unless they are the same events that the plan has read. `with_settings` adds
    statements that set variables.
    """
    tolerance = ReplayTolerance(route.tracker, scratch.flavour)
    held = within_scope(_planned_events(events, route), copy.deepcopy(route.scope))
    tolerated: Iterable[LogEvent] = with_settings(chain.from_iterable(map(tolerance.take, held)))
    if scratch.flavour is Flavour.MYSQL:
        # Its session cannot tell which transaction it has replayed last, so a further event says that.
        reached = text_literal(f"reached {route.gtid}")
        tolerated = replayable(tolerated, scratch.release, f"SET @reached = {reached}")
    argv = ["sh", "-c", 'cat >"$TMPDIR/replay"']
    chunks = _chunks(tolerated)
    try:
        upload(context, scratch.place, argv, chunks, what="storing the logs", algorithm=scratch.algorithm)
    except RunFailed as error:
        raise Untried(
            error.message, hint="set TMPDIR to a folder with more space", code="recovery.space"
        ) from error


def _planned_events(events: Iterable[LogEvent], route: ReplayRoute) -> Iterator[LogEvent]:
    """Yield the events up to the end of the route. Raise Refused if they have changed since the plan."""
    length = checksum = 0
    for event in events:
        length += len(event.data)
        checksum = zlib.crc32(event.data, checksum)
        yield event
        if length >= route.length:
            break
    if (length, checksum) != (route.length, route.checksum):
        raise incomplete_logs_error("they have changed since the plan was made")


def _chunks(events: Iterable[LogEvent]) -> Iterator[bytes]:
    """Serialise the events as a binary log file, in chunks of about 1 MiB.

    A statement with many rows is ended at the chunk's boundary, and its table maps are repeated for the rest.
    """
    chunk, maps = bytearray(MAGIC), b""
    for event in events:
        data, body = event.data, event.body
        if event.kind == TABLE_MAP:
            maps += data
        elif event.kind in ROWS and body[TABLE_ID_SIZE] & STATEMENT_END:
            maps = b""
        elif event.kind in ROWS and len(chunk) + len(data) >= _CHUNK_BYTES:
            # All rows up to this flag become one packet, and a huge statement would exceed every limit.
            data = event.with_flags(STATEMENT_END).data + maps
        elif event.kind in STATEMENTS:
            data = _with_definer(event)
        chunk += data
        if len(chunk) >= _CHUNK_BYTES:
            yield bytes(chunk)
            chunk.clear()
    yield bytes(chunk)


def _with_definer(event: LogEvent) -> bytes:
    """Return the bytes of a statement event, adding an explicit DEFINER if it is an ALTER EVENT.

    Whoever alters an event becomes its definer, and ``mariadb-binlog`` does not print who that was.
    """
    head, _, text = event.statement()
    alter = _ALTER_EVENT.match(text)
    if alter is None or event.invoker is None:
        return event.data
    user, host = event.invoker
    definer = encoded(f" DEFINER={account(user, host or None)}")
    return event.with_body(head + alter[0] + definer + text[alter.end() :], QUERY)


def replay(context: EngineContext, scratch: Server, route: ReplayRoute) -> list[str]:
    """Apply the stored events to the scratch server, and return warnings. Raise unless all are applied."""
    prepare_attempts(context, scratch)
    tail = bytearray()

    def watch(data: bytes | memoryview) -> None:
        """Keep the end of the script's output, and report its position in the log file as progress."""
        tail[:] = (tail + data)[-200:]
        if done := re.search(rb"pos:\s+(\d+)\n\Z", tail):
            context.reporter.emit(Progress("replay", int(done[1]), about=route.length))

    client = scratch.words(
        scratch.client,
        [*scratch.asking(), "--batch", "-N", "--skip-reconnect"],
        password_file="./.my.cnf",  # noqa: S106 - in the scratch folder
    )
    # This SQL follows the events, and prints "reached GTID" as proof that all of them were applied.
    last = "SELECT @reached;"
    if scratch.flavour is Flavour.MARIADB:
        last = _LAST.format(account(scratch.user, "localhost"))
    argv = ["sh", "-c", _PRELUDE + _REPLAY, "sh", last, log_program(scratch), *client]
    try:
        stderr = download(
            context, scratch.place, argv, watch, what="the replay", algorithm=scratch.algorithm
        ).said
    except HastewardError as error:  # its message may quote a statement
        if isinstance(error.__cause__, HastewardError) and error.__cause__.code == "stream.stalled":
            raise Untried(
                "the replay has stalled: the scratch server waits for space or a lock, or does not answer",
                hint="check the disk quota; if the server is only slow, raise --stall-timeout",
            ) from None
        raise Untried(
            f"the replay was interrupted ({error.code})", hint="run the same command again"
        ) from None
    if not tail.endswith(f"reached {route.gtid}\n".encode()):
        raise _failure(context, scratch, stderr, route)
    # XA transactions that were only prepared at the target had not been committed.
    for xid in _prepared_xids(context, scratch):
        scratch.run(context, f"XA ROLLBACK {xid}", what="rolling back a prepared transaction")
    return finish_attempts(context, scratch)


def _prepared_xids(context: EngineContext, scratch: Server) -> list[str]:
    """Return the ids of the prepared XA transactions, as SQL."""
    if scratch.flavour is Flavour.MARIADB:
        return [row[3] for row in scratch.table(context, "XA RECOVER FORMAT='SQL'")]
    xids = []
    # MySQL prints both parts of an id as one hexadecimal string, with the first part's length in bytes.
    for format_id, global_length, _, data in scratch.table(context, "XA RECOVER CONVERT XID"):
        digits, cut = data.removeprefix("0x"), 2 * int(global_length)
        xids.append(f"X'{digits[:cut]}', X'{digits[cut:]}', {format_id}")
    return xids


def _time_of_line(context: EngineContext, scratch: Server, line: str) -> datetime | None:
    """Return when the change began that has this line in the replayed SQL, or None if that is not found."""
    argv = ["sh", "-c", _PRELUDE + _LOCATE, "sh", line, log_program(scratch)]
    heading = bytearray()
    try:
        download(context, scratch.place, argv, heading.extend, what="the search", algorithm=scratch.algorithm)
        return datetime.strptime(f"{heading.decode().strip()}Z", "%y%m%d %H:%M:%S%z")
    except RunFailed, ValueError:  # this must not hide the failure of the replay
        return None


def _failure(context: EngineContext, scratch: Server, stderr: str, route: ReplayRoute) -> HastewardError:
    """Return the error for a failed replay: Untried if the environment is at fault, otherwise ReplayFailure.

    The server's message is included only if it cannot contain row data, or another tenant's names.
    """
    errors = re.findall(r"^ERROR (\d+) \(\w+\)(?: at line (\d+))?: (.*)", stderr, re.MULTILINE)
    digits, line, message = errors[-1] if errors else ("0", "", "")
    number = int(digits)
    if not number or number in _ENVIRONMENT_ERRORS:
        program = log_program(scratch)
        cause = f"error {number}" if number else f"{program} failed"
        return Untried(
            f"the replay stopped before {route.gtid}: {cause}",
            hint=f"the scratch server needs enough memory and space, and {program} of its version",
        )
    text = message if number in _ERRORS_WITHOUT_DATA else "its text may quote a row, and is not shown"
    if not route.visibility.is_whole:
        text = "its text may be about another schema, and is not shown"
    return ReplayFailure(number, text, _time_of_line(context, scratch, line) if line else None)
