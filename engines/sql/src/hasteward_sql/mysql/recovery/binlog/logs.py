"""Reads the binary logs as a replica would, so that the server decrypts them and no file is needed.

``mariadb-binlog`` and ``mysqlbinlog`` exit with 0 for a file that is cut, so the chain is proven here.
"""

from __future__ import annotations

import contextlib
import os
import zlib
from collections.abc import Generator, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import BinaryIO

from hasteward import EngineContext, Refused, RunFailed, Untried, capture, download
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
from hasteward_sql.mysql.facts.quoting import option_file, text_literal
from hasteward_sql.mysql.facts.session_settings import LOG_BIN
from hasteward_sql.mysql.recovery.binlog.log_events import (
    ENCRYPTION,
    FORMAT,
    GTID,
    GTID_LIST,
    HEADER,
    MAGIC,
    ROTATE,
    LogEvent,
    gtids_by_domain,
)
from hasteward_sql.mysql.recovery.binlog.mariadb_events import BrokenFragmentsError, as_ordinary_events
from hasteward_sql.mysql.recovery.binlog.mysql_events import as_mariadb_events, file_number

#: Prints the log $1 with the program $2. With --raw that writes only to a file of that name, which is a link.
#: It fails at options in [client] that it does not know, so it gets only those of the connection.
_FETCH = r"""n=$1 p=$2 o= g=client; shift 2
[ $p = mysqlbinlog ] || g="client client-server client-mariadb"
case $(my_print_defaults --help </dev/null) in *--show*) o=--show ;; esac
command -v $p >/dev/null || p=mysqlbinlog
d=$(mktemp -d) && ln -s /dev/stdout "$d/$n" || exit
trap 'rm -rf "$d"' EXIT; trap 'exit 143' TERM
exec 3>&1
s=$({ {
  echo '[client]'
  my_print_defaults $o $g </dev/null |
    grep -E -e '^--(loose.)?(get.)?server.public.key' \
      -e '^--(loose.)?(host|port|socket|protocol|password=|((skip|disable).)?ssl|tls|plugin|default.a)' |
    sed -E 's/^--(loose.)?/loose-/; s/[\\"]/\\&/g; s/=(.*)/="\1"/'
  cat
} | { $p --defaults-file=/dev/stdin "$@" --result-file="$d/" "$n"; echo $? >&4; } |
  { dd bs=1 count=1 2>/dev/null; rm -rf "$d"; cat; } >&3; } 4>&1)
exit "$s"
"""
#: the CRC-32 of anything that ends with its own
_CRC_RESIDUE = 0x2144DF1C
#: the byte of a FORMAT event that is 1 if the file has checksums
_CHECKSUM_KIND = -5
#: MySQL counts this header in the size of an encrypted file, but not in positions
_ENCRYPTION_HEADER = 512
_SWITCH_ON = "in the server's option file, restart it, and make a backup"


def log_program(server: Server) -> str:
    """Return the name of the program that reads this server's logs."""
    return "mariadb-binlog" if server.flavour is Flavour.MARIADB else "mysqlbinlog"


def incomplete_logs_error(what: str) -> Refused:
    """Return the error for binary logs that are incomplete; `what` describes the damage."""
    hint = "recover to an earlier moment; a new backup makes later ones possible"
    return Refused(f"the binary logs are not complete: {what}", hint=hint, code="recovery.log_broken")


@dataclass(frozen=True, slots=True)
class BinaryLogs:
    """The binary log files of a server.

    `sizes` lists them oldest first. Up to these sizes, they hold all commits before the server's time `now`.
    """

    context: EngineContext
    server: Server
    now: int
    sizes: Mapping[str, int]
    #: by how many seconds the server's clock is ahead of ours
    ahead: int = 0

    def created_at(self, file: str) -> int:
        """Return the Unix time at which the server created this file."""
        with contextlib.closing(self.read(file)) as events:
            return next(events).time

    def has_position(self, file: str, offset: int, gtids: str) -> bool:
        """Return whether a dump's position, `offset` in `file` with these `gtids`, still exists in the log.

        MariaDB can tell the GTIDs at an offset, and they must match. For MySQL only the file's size is
        checked.
        """
        if self.server.flavour is Flavour.MYSQL:
            return offset <= self.sizes[file]
        logged = self.server.plain(self.context, f"SELECT BINLOG_GTID_POS({text_literal(file)}, {offset})")
        return gtids_by_domain(logged.strip()) == gtids_by_domain(gtids)

    def since(self, file: str) -> list[str]:
        """Return the names of this log file and of all later ones."""
        files = list(self.sizes)
        return files[files.index(file) :]

    def chain(self, first: str, offset: int, position: str) -> Generator[LogEvent]:
        """Yield all events from `offset` in the file `first`, where the GTIDs are `position`.

        Raise Refused unless each file begins where the previous one ended, or transactions would be lost
        silently.
        """
        last_gtids = gtids_by_domain(position)
        previous = None
        for file in self.since(first):
            with contextlib.closing(self.read(file, offset if file == first else len(MAGIC))) as events:
                for event in events:
                    if self.server.flavour is Flavour.MYSQL:
                        if previous and event.kind == FORMAT:
                            _check_succession(previous, event)
                        previous = event
                    elif event.kind == GTID:
                        gtid = event.gtid
                        last_gtids[gtid.partition("-")[0]] = gtid
                    elif event.kind == GTID_LIST:
                        _check_gtid_list(event, last_gtids)
                    yield event

    def read(self, file: str, at: int = len(MAGIC)) -> Generator[LogEvent]:
        """Yield a file's FORMAT event and its events from offset `at`, verified and in MariaDB's shape."""
        with contextlib.closing(self._read(file, at)) as events:
            if self.server.flavour is Flavour.MYSQL:
                yield from as_mariadb_events(events)
                return
            try:
                yield from as_ordinary_events(events)
            except BrokenFragmentsError as error:
                raise incomplete_logs_error(f"{file} lacks a part of a row before position {error}") from None

    def _read(self, file: str, at: int) -> Generator[LogEvent]:
        """Parse a file's events from offset `at`. Raise Refused at a wrong position, checksum or size."""
        size = self.sizes[file]
        has_checksums = None  # unknown until the FORMAT event is read
        with self._open(file, at) as stream:
            stream.read(len(MAGIC))
            while at < size or has_checksums is None:
                data = stream.read(HEADER.size)
                if len(data) != HEADER.size:
                    break
                time, kind, _, length, end, _ = HEADER.unpack(data)
                data += stream.read(max(0, length - HEADER.size))
                if len(data) != length:
                    break
                if kind == FORMAT:
                    has_checksums = data[_CHECKSUM_KIND] == 1
                # the opening events are sent for any offset; newer servers may leave positions out
                if end or kind not in {FORMAT, ENCRYPTION}:
                    at += length
                # An event's header has its end position in 32 bits, or 0.
                is_misplaced = end and end != at % 2**32
                if is_misplaced or (has_checksums and zlib.crc32(data) != _CRC_RESIDUE):
                    raise incomplete_logs_error(f"{file} is damaged before position {at}")
                body_end = -4 if has_checksums else None
                yield LogEvent(kind, time, data, data[HEADER.size : body_end], file, at)
        if at != size or has_checksums is None:
            raise incomplete_logs_error(f"{file} is truncated at position {at}")

    @contextlib.contextmanager
    def _open(self, file: str, at: int) -> Iterator[BinaryIO]:
        """Yield a stream of the log file from offset `at`, which a thread fetches from the server.

        A failed fetch raises Refused if the server cannot send the file, and otherwise Untried.
        """
        server = self.server
        reading, writing = os.pipe()
        options = [*server.connection(), "--read-from-remote-server", "--raw", f"--start-position={at}"]
        argv = ["sh", "-c", _FETCH, "sh", file, log_program(server), *options]
        feed = server.password and option_file(server.password)

        def fetch() -> None:
            with contextlib.suppress(BrokenPipeError), os.fdopen(writing, "wb") as pipe:
                place, what = server.place, f"reading {file}"
                download(
                    self.context,
                    place,
                    argv,
                    lambda data: pipe.writelines([data]),
                    what=what,
                    algorithm=server.algorithm,
                    feed=feed,
                )

        with ThreadPoolExecutor(1) as pool, os.fdopen(reading, "rb", 1 << 18) as stream:
            fetched = pool.submit(fetch)
            yield stream
        try:
            fetched.result()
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
            hint = f"{log_program(server)} and my_print_defaults must be installed in {server.place}"
            raise Untried(error.message, hint=hint) from error


def _check_gtid_list(event: LogEvent, last_gtids: Mapping[str, str]) -> None:
    """Raise Refused if a MariaDB log file opens by listing an earlier transaction that was never read."""
    lost = event.earlier_gtids.items() - last_gtids.items()
    if lost:
        _domain, gtid = min(lost)
        raise incomplete_logs_error(
            f"a file before {event.file} is missing or truncated, with transaction {gtid}"
        )


def _check_succession(last: LogEvent, first: LogEvent) -> None:
    """Raise Refused if events are missing between the `last` of a MySQL log and the `first` of the next.

    MySQL may have no GTIDs. But it numbers its files, and a running server ends each with a ROTATE.
    """
    if file_number(first.file) != file_number(last.file) + 1:
        raise incomplete_logs_error(f"a file between {last.file} and {first.file} is missing")
    if last.kind != ROTATE and not first.at_startup:
        raise incomplete_logs_error(f"{last.file} is truncated at position {last.end}")


def _require_mysqlbinlog(context: EngineContext, server: Server) -> None:
    """Raise Untried unless MySQL's own ``mysqlbinlog`` is installed.

    MariaDB installs a program of the same name, which cannot read MySQL's events.
    """
    answer = capture(context, server.place, ["sh", "-c", "mysqlbinlog --no-defaults --help"])
    if b"--skip-gtids" not in answer.stdout:
        release = ".".join(map(str, server.release[:2]))
        raise Untried(
            f"MySQL's mysqlbinlog is not installed in {server.place}; the official container image lacks it",
            hint=f"install it there; or install MySQL {release} (server and client) on this machine, and give"
            " the same command --via env --no-container-login --db-host HOST --secret-file FILE",
        )


def _omits_replicated(context: EngineContext, server: Server) -> bool:
    """Return whether the server is or was a replica that leaves replicated changes out of its binary log."""
    if server.flavour is Flavour.MYSQL:
        return omits_replicated(context, server)
    (forwards, applied), (_, replicating) = server.table(
        context, "SELECT @@log_slave_updates, @@gtid_slave_pos; SHOW STATUS LIKE 'Slaves_running'"
    )
    return forwards in {"0", "OFF"} and (bool(applied) or replicating != "0")


def _size(row: list[str]) -> int:
    """Return where the events end in the file of this row of SHOW BINARY LOGS."""
    _name, size, *encrypted = row
    return int(size) - (_ENCRYPTION_HEADER if encrypted == ["Yes"] else 0)


def find_logs(context: EngineContext, server: Server) -> BinaryLogs:
    """List the server's binary logs. Raise unless they record all changes and can be read."""
    _require_logs(server, "REPLICATION SLAVE")
    if server.flavour is Flavour.MYSQL:
        _require_mysqlbinlog(context, server)
    return list_logs(context, server)


def _require_logs(server: Server, *more_privileges: str) -> None:
    """Raise unless the server writes binary logs that can be replayed, and our user may list them."""
    if server.galera or server.release < OLDEST:
        raise Refused(
            "point-in-time recovery is for MariaDB and for MySQL 8.0 or newer, both without Galera",
            hint="restore a backup instead",
            code="recovery.off",
        )
    if server.found.get(LOG_BIN) != "ON":
        raise Refused(
            "the server writes no binary log", hint=f"set log_bin {_SWITCH_ON}", code="recovery.off"
        )
    if is_in_innodb(server):
        raise Refused(IN_INNODB, hint=f"remove binlog_storage_engine {_SWITCH_ON}", code="recovery.off")
    monitor = "REPLICATION CLIENT" if server.flavour is Flavour.MYSQL else "BINLOG MONITOR"
    if missing := server.privileges.lacks([monitor, *more_privileges]):
        raise Untried(f"{server.user} may not read the binary logs", hint=grant_sql(server, missing))


def list_logs(context: EngineContext, server: Server) -> BinaryLogs:
    """List the server's binary logs, which may not be readable here. Raise unless they record all changes."""
    _require_logs(server)
    is_mysql = server.flavour is Flavour.MYSQL
    (now,), status, *files = server.table(
        context, f"SELECT UNIX_TIMESTAMP(); {status_sql(server)}; SHOW BINARY LOGS"
    )
    if option := filter_option(status):
        raise Refused(
            f"the binary log is filtered by {option}, so it may lack changes to any schema",
            hint=f"remove {option} {_SWITCH_ON}",
            code="recovery.log_filtered",
        )
    if _omits_replicated(context, server):
        option = "log_replica_updates" if is_mysql else "log_slave_updates"
        raise Refused(
            "the server is or was a replica, and its binary log lacks what it has replicated",
            hint=f"set {option} {_SWITCH_ON}",
            code="recovery.log_filtered",
        )
    ahead = int(now) - int(context.clock.now().timestamp())
    return BinaryLogs(context, server, int(now), {row[0]: _size(row) for row in files}, ahead)
