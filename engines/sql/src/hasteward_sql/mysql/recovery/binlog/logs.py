"""Reads the binary logs as a replica would, so that the server decrypts them and no file is needed."""

from __future__ import annotations

import contextlib
import os
import threading
import weakref
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from concurrent.futures import Future
from functools import cached_property, partial
from typing import BinaryIO, NamedTuple

from hasteward import EngineContext, Manifest, Refused, RunFailed, Untried, capture, download, located
from hasteward_sql.mysql.collect.binlog_status import (
    IN_INNODB,
    OLDEST,
    filter_option,
    grant_sql,
    is_in_innodb,
    omits_replicated,
    status_sql,
)
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.identity import read_identifiers
from hasteward_sql.mysql.collect.log_settings import how_to_log, with_restart
from hasteward_sql.mysql.collect.look import read_look
from hasteward_sql.mysql.facts.login_options import LoginOptions
from hasteward_sql.mysql.facts.look import MysqlLook
from hasteward_sql.mysql.facts.manifest import catalog_of, dump_time, position_of
from hasteward_sql.mysql.facts.quoting import option_file, quoted, text_literal
from hasteward_sql.mysql.facts.session_settings import LOG_BIN
from hasteward_sql.mysql.recovery.binlog.log_events import MAGIC, LogEvent, gtids_by_domain
from hasteward_sql.mysql.recovery.binlog.read_ahead import ReadAhead, Write
from hasteward_sql.mysql.recovery.binlog.reader import (
    POSITION_LIMIT,
    LogReader,
    incomplete_logs_error,
    parse_events,
    skip_to,
)
from hasteward_sql.mysql.recovery.replay_settings import ReplaySettings, read_replay_settings

# shellcheck disable=SC2086  # $p is one of two fixed names
#: Prints the log $1 with the program $2. With --raw that writes only to a file of that name, which is a link.
#: The input is its option file.
#: Unless $3 is 0, only so many bytes are printed. The program then fails if it has more, which is no error.
_FETCH = r"""n=$1 p=$2 m=$3; shift 3
rest() {
  [ "$m" != 0 ] || { cat; return; }
  head -c $((m - 1)) || return
  [ -z "$(dd bs=1 count=1 2>/dev/null | od -An)" ] || echo more >&4
}
command -v $p >/dev/null || p=mysqlbinlog
d=$(mktemp -d) && ln -s /dev/stdout "$d/$n" || exit
trap 'rm -rf "$d"' EXIT; trap 'exit 143' TERM
exec 3>&1
s=$({ { $p --defaults-file=/dev/stdin "$@" --result-file="$d/" "$n"; echo $? >&4; } |
  { dd bs=1 count=1 2>/dev/null; rm -rf "$d"; rest; } >&3; } 4>&1)
case $s in *more*) exit 0 ;; esac
exit "$s"
"""
# shellcheck disable=SC2086  # $p is one of two fixed names
#: Prints $4 logs with the program $3, in one connection. Their names are $1 and the numbers from $2 on.
#: A folder has the name of the log after them, so the program fails there. The reader sees what has come.
#: `ln` makes only one link to a target. So Perl makes them all, and `ln` those that are missing without it.
_FETCH_FILES = r"""b=$1 n=$2 p=$3 m=$(($2 + $4)); shift 4
name() { f=$1; while [ ${#f} -lt 6 ]; do f=0$f; done; f=$b.$f; }
command -v $p >/dev/null || p=mysqlbinlog
d=$(mktemp -d) || exit
trap 'rm -rf "$d"' EXIT; trap 'exit 143' TERM
name "$m"; mkdir "$d/$f" || exit
LC_ALL=C PERL5OPT='' perl -e '($b, $n, $m) = @ARGV;
  symlink "/dev/stdout", sprintf "%s.%06d", $b, $_ for $n .. $m - 1' "$d/$b" "$n" "$m" </dev/null 2>/dev/null
while [ "$m" -gt "$n" ]; do
  m=$((m - 1)); name "$m"; [ -L "$d/$f" ] || ln -s /dev/stdout "$d/$f" || exit
done
$p --defaults-file=/dev/stdin "$@" --to-last-log --result-file="$d/" "$f" | cat
"""
#: MySQL counts this header in the size of an encrypted file, but not in positions
_ENCRYPTION_HEADER = 512
#: A Galera member logs the commits of the others a little later. This waits for those made so far.
_CATCH_UP = "SET SESSION wsrep_sync_wait = 1; SELECT 1 INTO @applied;"
#: RESET MASTER, after which the same GTIDs name other transactions, counts in ``Com_reset``.
_STATE = (
    "@@gtid_binlog_state,"
    " (SELECT VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'COM_RESET')"
)


def log_program(server: Server) -> str:
    """Return the name of the program that reads this server's logs."""
    return "mariadb-binlog" if server.flavour is Flavour.MARIADB else "mysqlbinlog"


def _log_reader_options(server: Server) -> str:
    """Return the log reader's option file. It is to skip the options that only the client knows."""
    login_options = server.login_options or LoginOptions()
    return f"{login_options.loose_text}\n{option_file(server.password) if server.password else ''}"


class _PausedRead(NamedTuple):
    """The `events` of a file from offset `at`, which the server is ready to send, and its `opening`."""

    file: str
    at: int
    opening: bytes
    events: Generator[LogEvent]


class LoggedState(NamedTuple):
    """MariaDB's last `gtids` of each domain and server, and the number of `resets` since its start."""

    gtids: str
    resets: str


class BinaryLogs(LogReader):
    """The binary logs of a live server. Unless they are `is_readable`, they can only be listed.

    `state` is what the server had logged just before `sizes` were read, if its GTIDs tell that.
    """

    def __init__(
        self,
        context: EngineContext,
        server: Server,
        now: int,
        sizes: Mapping[str, int],
        ahead: int = 0,
        *,
        is_readable: bool = True,
        state: LoggedState | None = None,
    ) -> None:
        self.context = context
        self.server = self.live = server
        self.flavour = server.flavour
        self.now = now
        self.sizes = sizes
        self.ahead = ahead
        self.state = state
        self._is_readable = is_readable
        self._paused: _PausedRead | None = None
        self.read_ahead = ReadAhead(sizes, partial(_fetch_files, context, server))

    def created_at(self, file: str) -> int:
        """Return the Unix time at which the server created this file."""
        with contextlib.closing(self.read(file)) as events:
            return next(events).time

    def newest_first(self) -> Iterator[str]:
        """Yield the names of the files. If the newest is not enough, small ones are fetched together."""
        for age, file in enumerate(super().newest_first()):
            if age:
                self.read_ahead.fetch_back_from(file)
            yield file

    def replay_settings(self) -> ReplaySettings:
        """Return the settings that the server has now."""
        return self._settings

    @cached_property
    def _settings(self) -> ReplaySettings:
        return read_replay_settings(self.context, self.server)

    @cached_property
    def look(self) -> MysqlLook:
        """A look at the server, which is taken after its logs were listed."""
        return read_look(self.context, self.server)

    @cached_property
    def _identifiers(self) -> dict[str, str]:
        return read_identifiers(self.context, self.server, self.look)

    def opening_gtids(self, file: str) -> str:
        """Return the GTIDs that the server had logged when it opened this file."""
        events = self._first_events(file)
        lists = (info for _, _, kind, *_, info in events if kind in {"Gtid_list", "Previous_gtids"})
        return next(lists, "").replace("\\n", "")

    def _first_events(self, file: str) -> list[list[str]]:
        """Return the rows of SHOW BINLOG EVENTS for the opening events, and for at least one more."""
        return self.server.table(self.context, f"SHOW BINLOG EVENTS IN {quoted(file)} LIMIT 3")

    def why_not_continued(self, manifest: Manifest) -> str:
        """Return why this server's binary logs do not continue the backup, or "" if they do.

        File names and GTIDs repeat after RESET MASTER and on other servers, so the server's identity and the
        file's age are checked too.
        """
        position = position_of(catalog_of(manifest))
        file = position["file"]
        if not self._has_made(manifest):
            return f"is of another server ({position['hostname']}, server_id {position['server_id']})"
        if not self.sizes.get(file):
            return f"needs {file}, which was purged or removed"
        is_cut = not self.has_position(file, int(position["offset"]), position["gtid"])
        if is_cut or (
            self._is_readable and self.created_at(file) > dump_time(manifest, self.ahead)["finished"]
        ):
            return f"does not fit {file}, which was truncated or reset (RESET MASTER)"
        return ""

    def _has_made(self, manifest: Manifest) -> bool:
        """Return whether the backup may be of this server.

        The host name is a last resort, because containers change it.
        """
        catalog = catalog_of(manifest)
        position = position_of(catalog)
        ((server_id, hostname),) = self.server.table(self.context, "SELECT @@server_id, @@hostname")
        if catalog["flavour"] != self.flavour or int(server_id) != position["server_id"]:
            return False
        if self.server.galera:
            # The members share their server_id and, after a state transfer, Aria's UUID, but not their logs.
            return hostname == position["hostname"]
        if comparable := self._identifiers.keys() & manifest.identity.keys():
            return all(self._identifiers[kind] == manifest.identity[kind] for kind in comparable)
        # Without UUIDs to compare, a GTID will do, because `has_position` checks it.
        return bool(position["gtid"]) or hostname == position["hostname"]

    def has_position(self, file: str, offset: int, gtids: str) -> bool:
        """Return whether a dump's position, `offset` in `file` with these `gtids`, still exists in the log.

        MariaDB can tell the GTIDs at an offset below 4 GiB, and they must match. Otherwise only the file's
        size is checked.
        """
        if self.server.flavour is Flavour.MYSQL or offset >= POSITION_LIMIT:
            return offset <= self.sizes[file]
        logged = self.server.plain(self.context, f"SELECT BINLOG_GTID_POS({text_literal(file)}, {offset})")
        return gtids_by_domain(logged.strip()) == gtids_by_domain(gtids)

    def stored_events(self, file: str, at: int) -> Generator[LogEvent]:
        """Yield a file's events from offset `at`, as the server sends them."""
        # No request can name a later offset. From offset 4, the opening events would count as content.
        start = at if at < POSITION_LIMIT else int(self._first_events(file)[-1][1])
        with self._open(file, start) as stream:
            events = parse_events(stream, file, start, self.sizes[file])
            yield from events if start == at else skip_to(events, at)

    @contextlib.contextmanager
    def _open(self, file: str, at: int) -> Iterator[BinaryIO]:
        """Yield a stream of the log file from offset `at`, which a thread fetches from the server."""
        reading, writing = os.pipe()
        fetched: Future[None] = Future()

        def fetch() -> None:
            try:
                with contextlib.suppress(BrokenPipeError), os.fdopen(writing, "wb") as pipe:
                    self.fetch(file, at, pipe.write)
            except BaseException as error:  # noqa: BLE001  the reader raises it
                fetched.set_exception(error)
            else:
                fetched.set_result(None)

        # Python would wait for any other thread before it closes a paused read at its exit.
        thread = threading.Thread(target=fetch, daemon=True)
        thread.start()
        try:
            with os.fdopen(reading, "rb", 1 << 18) as stream:
                yield stream
        finally:
            thread.join()
        fetched.result()

    def fetch(self, file: str, at: int, write: Write, *, limit: int = 0) -> None:
        """Pass the file's opening events and its events from offset `at` to `write`, as a proven stream.

        With a `limit`, the stream ends after so many bytes, or beyond 4 GiB with the event that reaches them.
        Raise Refused if the server cannot send the file, and Untried for any other failure.
        """
        if at >= POSITION_LIMIT:
            self._fetch_beyond_4_gib(file, at, write, limit)
            return
        if chunks := self.read_ahead.chunks_of(file, at, limit):
            for chunk in chunks:
                write(chunk)
            return
        server = self.server
        script = ["sh", "-c", _FETCH, "sh", file, log_program(server), str(limit)]
        try:
            _run_reader(self.context, server, script, at, write, what=f"reading {file}")
        except RunFailed as error:
            server_error = error.message.partition("reading packet from server: ")[2]
            if server_error.startswith("Cannot replicate anonymous transaction"):
                raise Refused(
                    f"{file} has transactions without GTIDs, which MySQL does not send while gtid_mode is ON",
                    hint="SET GLOBAL gtid_mode = ON_PERMISSIVE, repeat the command, and set it to ON again;"
                    " replicas with auto-positioning cannot follow meanwhile",
                    code="recovery.log_broken",
                ) from error
            if server_error and not server_error.startswith(("Lost connection", "Access denied")):
                raise incomplete_logs_error(f"the server cannot read {file}: {server_error}") from error
            hint = f"{log_program(server)} must be installed {located(server.place)}"
            untried = Untried(error.message, hint=hint)
            server.name_option_files(untried)
            raise untried from error

    def _fetch_beyond_4_gib(self, file: str, at: int, write: Callable[[bytes], object], limit: int) -> None:
        """Pass on whole events, each with its position and checksum verified.

        Getting to such an offset means reading the file up to it. So the read only pauses at the `limit`, and
        the next piece goes on with it.
        """
        paused, self._paused = self._paused, None
        if paused and (paused.file, paused.at) == (file, at):
            opening, events = paused.opening, paused.events
        else:
            if paused:
                paused.events.close()
            opening, events = MAGIC, self._reconnecting_events(file, at)
            weakref.finalize(self, events.close)
        write(opening)
        for event in events:
            write(event.data)
            if event.end == at:
                opening += event.data
            elif 0 < limit <= len(opening) + event.end - at and event.end < self.sizes[file]:
                self._paused = _PausedRead(file, event.end, opening, events)
                return

    def _reconnecting_events(self, file: str, at: int) -> Generator[LogEvent]:
        """Yield the `stored_events`, with a new connection whenever one has ended after some progress.

        The server disconnects a reader that pauses for longer than ``net_write_timeout``.
        """
        reached = at
        while True:
            start = reached
            try:
                with contextlib.closing(self.stored_events(file, start)) as events:
                    for event in events:
                        if start == at or event.end > start:  # the opening events only once
                            reached = event.end
                            yield event
            except Untried:
                if reached in {start, self.sizes[file]}:
                    raise
            if reached in {start, self.sizes[file]}:
                return


def _fetch_files(context: EngineContext, server: Server, files: Sequence[str], write: Write) -> None:
    """Pass whole files with consecutive numbers to `write`, as far as the server sends them."""
    base, _, digits = files[0].rpartition(".")
    script = ["sh", "-c", _FETCH_FILES, "sh", base, str(int(digits)), log_program(server), str(len(files))]
    _run_reader(context, server, script, len(MAGIC), write, what=f"reading {files[0]} to {files[-1]}")


def _run_reader(
    context: EngineContext, server: Server, script: Sequence[str], at: int, write: Write, *, what: str
) -> None:
    """Run a script that starts the log program at offset `at`, and pass its output to `write`."""
    options = [*server.connection(), "--read-from-remote-server", "--raw", f"--start-position={at}"]

    def take(data: bytes | memoryview) -> None:
        write(data)

    download(
        context,
        server.place,
        [*script, *options],
        take,
        what=what,
        algorithm=server.algorithm,
        feed=_log_reader_options(server),
        with_digest=False,
    )


def _require_mysqlbinlog(context: EngineContext, server: Server) -> None:
    """Raise Untried unless MySQL's own ``mysqlbinlog`` is installed.

    MariaDB installs a program of the same name, which cannot read MySQL's events.
    """
    answer = capture(context, server.place, ["sh", "-c", "mysqlbinlog --no-defaults --help"])
    if b"--skip-gtids" not in answer.stdout:
        release = ".".join(map(str, server.release[:2]))
        raise Untried(
            f"MySQL's mysqlbinlog is not installed {located(server.place)};"
            " the official container image lacks it",
            hint=f"install it there; or install MySQL {release} (server and client) on this machine, and give"
            " the same command --via env --no-container-login --db-host HOST --secret-file FILE",
        )


def _omits_replicated(context: EngineContext, server: Server) -> bool:
    """Return whether the server leaves replicated changes out of its binary log, and has or had some."""
    if server.flavour is Flavour.MYSQL:
        return omits_replicated(context, server)
    (forwards, applied), (_, replicating) = server.table(
        context, "SELECT @@log_slave_updates, @@gtid_slave_pos; SHOW STATUS LIKE 'Slaves_running'"
    )
    return forwards in {"0", "OFF"} and (server.galera or bool(applied) or replicating != "0")


def _size(row: list[str]) -> int:
    """Return where the events end in the file of this row of SHOW BINARY LOGS."""
    _name, size, *encrypted = row
    return int(size) - (_ENCRYPTION_HEADER if encrypted == ["Yes"] else 0)


def find_logs(context: EngineContext, server: Server) -> BinaryLogs:
    """List the server's binary logs. Raise unless they record all changes and can be read."""
    _require_logs(server, "REPLICATION SLAVE")
    if server.flavour is Flavour.MYSQL:
        _require_mysqlbinlog(context, server)
    return list_logs(context, server, is_readable=True)


def _require_logs(server: Server, *more_privileges: str) -> None:
    """Raise unless the server writes binary logs that can be replayed, and our user may list them."""
    if server.release < OLDEST:
        raise Refused(
            "point-in-time recovery is for MariaDB and for MySQL 8.0 or newer",
            hint="restore a backup instead",
            code="recovery.off",
        )
    if server.found.get(LOG_BIN) != "ON":
        raise Refused("the server writes no binary log", hint=how_to_log(server), code="recovery.off")
    if is_in_innodb(server):
        raise Refused(
            IN_INNODB, hint=f"remove binlog_storage_engine {with_restart(server)}", code="recovery.off"
        )
    monitor = "REPLICATION CLIENT" if server.flavour is Flavour.MYSQL else "BINLOG MONITOR"
    if missing := server.privileges.lacks([monitor, *more_privileges]):
        raise Untried(f"{server.user} may not read the binary logs", hint=grant_sql(server, missing))


def list_logs(context: EngineContext, server: Server, *, is_readable: bool = False) -> BinaryLogs:
    """List the server's binary logs, which may not be readable here. Raise unless they record all changes."""
    _require_logs(server)
    is_mysql = server.flavour is Flavour.MYSQL
    catch_up = _CATCH_UP if server.galera else ""
    # MySQL can log transactions without GTIDs, and Galera issues some GTIDs twice.
    state_columns = "" if is_mysql or server.galera else f", {_STATE}"
    (now, *state), status, *files = server.table(
        context, f"SELECT UNIX_TIMESTAMP(){state_columns}; {catch_up} {status_sql(server)}; SHOW BINARY LOGS"
    )
    if option := filter_option(status):
        raise Refused(
            f"the binary log is filtered by {option}, so it may lack changes to any schema",
            hint=f"remove {option} {with_restart(server)}",
            code="recovery.log_filtered",
        )
    if _omits_replicated(context, server):
        option = "log_replica_updates" if is_mysql else "log_slave_updates"
        raise Refused(
            "the server replicates or has replicated, and its binary log lacks those changes",
            hint=f"set {option} {with_restart(server)}",
            code="recovery.log_filtered",
        )
    ahead = int(now) - int(context.clock.now().timestamp())
    sizes = {row[0]: _size(row) for row in files}
    logged = LoggedState(*state) if state else None
    return BinaryLogs(context, server, int(now), sizes, ahead, is_readable=is_readable, state=logged)
