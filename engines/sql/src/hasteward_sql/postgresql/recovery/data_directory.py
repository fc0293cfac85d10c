"""``restore --at --into DIR``: makes the files of a recovered server a data directory.

The server is recovered in a scratch folder inside DIR, which its guard removes after a kill. Its files are
moved up at the end, and PG_VERSION last: PostgreSQL starts in no directory without that.
"""

from __future__ import annotations

import base64
import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any

from hasteward import (
    Algorithm,
    ClusterRef,
    EngineContext,
    HastewardError,
    Hint,
    HostRef,
    KeptServer,
    Lack,
    LackKind,
    Refused,
    RunFailed,
    ScratchLocation,
    Suggestion,
    capture,
    download,
    scratch_command,
    upload,
)
from hasteward_sql.postgresql.collect.catalog import read_globals
from hasteward_sql.postgresql.collect.client import one_line, query
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.dump.gaps import DROPPING_CONNECTION_LIMIT
from hasteward_sql.postgresql.dump.incomplete import mark_of
from hasteward_sql.postgresql.facts.configuration import configuration_line
from hasteward_sql.postgresql.facts.encoding import encoded
from hasteward_sql.postgresql.facts.marks import has_our_name
from hasteward_sql.postgresql.facts.outside import NO_CONNECTIONS, scratch_settings
from hasteward_sql.postgresql.recovery.collations import DATABASES
from hasteward_sql.postgresql.recovery.recovered_server import unlogged_by_database
from hasteward_sql.postgresql.recovery.replay import ReplaySetup

#: Defines ``others``, which lists what the directory $d has beside lost+found and the folders of dead runs,
#: or beside the folder $own.
_OTHERS = r"""
others() {
  for f in "$d"/* "$d"/.[!.]* "$d"/..?*; do
    [ -e "$f" ] || [ -h "$f" ] || continue
    case ${f##*/} in
      lost+found | "${own##*/}") ;;
      hasteward-scratch.at-*) flock -sn 9 9<"$f" || echo "${f##*/}" ;;
      *) echo "${f##*/}" ;;
    esac
  done
}
"""
#: $1 is the directory. Prints the user who is to own it, or exits with 3 and the reason.
_CHECK = (
    _OTHERS
    + r"""
d=$1 own=/ u=$(id -u) p=$1
no() { echo "$1"; exit 3; }
if [ -e "$d" ] || [ -h "$d" ]; then
  [ -d "$d" ] || no "is not a directory"
  o=$(stat -L -c %u "$d")
  [ "$u" = 0 ] || [ "$u" = "$o" ] || no "belongs to another user"
  [ ! -e "$d/postmaster.pid" ] || no "has a server, or had one"
  f=$(others | head -n 1)
  case $f in hasteward-scratch.*) no "is being filled by another run" ;; esac
  [ -z "$f" ] || no "is not empty: it has $f"
  [ "$u" != 0 ] || u=$o
else
  while p=${p%/*}; [ ! -e "$p/" ]; do :; done
  [ -w "$p/" ] || no "cannot be made by this user"
  [ ! -e "$p/PG_VERSION" ] || no "is inside a data directory"
fi
[ "$u" != 0 ] || u=$(id -u postgres) || no "needs an owner, and there is no user postgres"
echo "$u"
"""
)
#: $1 is the directory, and $2 its user. Prints a word if it is new.
_MAKE = r"""set -e
if [ ! -d "$1" ]; then umask 022; mkdir -p "$1"; echo new; fi
[ "$(id -u)" != 0 ] || chown "$2:$(id -g "$2" || echo "$2")" "$1/."
chmod 700 "$1/."
"""
#: $1 is the scratch folder, and $2 a file of the data directory, to which standard input is appended.
_APPEND = 'umask 077; exec cat >>"$1/data/$2"'
#: $1 is the scratch folder. The dots count as progress.
_STOP = r"""trap 'exit 143' TERM
set -e
cd "$1/data"
pg_ctl -D "$1/data" -m fast -w -t 86400 stop
LC_ALL=C pg_controldata . | grep -q 'state: *shut down$' || { echo "no clean shutdown" >&2; exit 1; }
rm -f postgresql.conf postgresql.auto.conf pg_hba.conf pg_ident.conf
rm -f backup_manifest backup_label.old postmaster.opts
[ ! -f ../source/postgresql.conf ] || mv ../source/postgresql.conf postgresql.conf.source
[ ! -f ../source/postgresql.auto.conf ] || mv ../source/postgresql.auto.conf .
"""
#: $1 is the scratch folder, and $2 the directory. Once the move has begun, only SIGKILL stops it.
_MOVE = (
    _OTHERS
    + r"""trap 'exit 143' TERM
own=$1 d=$2
cd "$1/data" || exit
postgres -D . -C port >/dev/null || exit
{ sync -f . || sync; } & p=$!
while kill -0 $p 2>/dev/null && grep -q '^State:.[^Z]' /proc/$p/status; do printf .; sleep 0.1; done
wait $p || exit
f=$(others | head -n 1)
[ -z "$f" ] || { echo "it has got $f meanwhile" >&2; exit 1; }
trap '' TERM HUP INT PIPE
mv PG_VERSION .. && find . ! -name . -prune -exec sh -c 'mv "$@" "$0"' "$d/" {} + && sync "$d" &&
  mv ../PG_VERSION "$d/" && sync "$d"
"""
)
#: These would lead the server to the source's files, or back into a recovery.
_LEFT_OUT = (
    "data_directory",
    "hba_file",
    "ident_file",
    "config_file",
    "external_pid_file",
    "stats_temp_directory",
)
#: the source's archive and its standbys are not this server's, even if it takes the source's place
_DETACHED = {
    "archive_mode": "off",
    "synchronous_standby_names": "",
    "primary_conninfo": "",
    "restore_command": "",
}
#: where a copy listens; the source's folder may not exist here
_SOCKETS = "/tmp"  # noqa: S108  PostgreSQL's own default
_HEADING = "# The source's settings when its base backup was made, without the paths of its files.\n"
_PREPARED = "SELECT count(*) FROM pg_prepared_xacts"


def check_directory(context: EngineContext, host: HostRef, directory: str) -> str:
    """Return the user who will own the data directory. Raises Refused unless that is new or empty."""
    answer = capture(context, host, ["sh", "-c", _CHECK, "sh", directory])
    said = one_line(answer.stdout.decode(errors="replace") or answer.stderr)
    if answer.exit_status:
        raise Refused(
            f"the data cannot go there: {directory} on {host} {said}",
            hint="give --into a new or empty directory that the server's user may write to",
            code="restore.directory",
        )
    return said


@contextmanager
def made(context: EngineContext, host: HostRef, directory: str, user: str) -> Iterator[None]:
    """Make the directory private to `user`. If it is new and the block fails, it is removed again."""
    check_directory(context, host, directory)  # A confirmation may have taken long.
    answer = capture(context, host, ["sh", "-c", _MAKE, "sh", directory, user])
    if answer.exit_status:
        raise RunFailed(
            f"{directory} cannot be made on {host}: {one_line(answer.stderr)}", code="restore.directory"
        )
    try:
        yield
    except BaseException:
        if answer.stdout:
            with suppress(HastewardError):
                capture(context, host, ["rmdir", directory])
        raise


@dataclass(frozen=True, slots=True)
class RecoveredFiles:
    """A promoted `server` in a scratch folder. `shown` leads to its user, for commands that people run."""

    context: EngineContext
    cluster: ClusterRef
    location: ScratchLocation
    server: Server
    setup: ReplaySetup
    shown: HostRef

    def move_into(self, directory: str, configuration: Mapping[str, Any], *, is_copy: bool) -> KeptServer:
        """Stop the server, give it the source's `configuration`, and move its files into `directory`."""
        lacks = tuple(self._lacks())
        prepared = query(self.context, self.server.login, _PREPARED)
        self._run(_STOP, what="the shutdown of the recovered server")
        inert = {name: value for name, value in scratch_settings().items() if name in self.setup.settings}
        overrides = _DETACHED | (inert if is_copy else {})
        settings = [
            (name, value) for name, value in configuration["settings"] if name.lower() not in _LEFT_OUT
        ]
        self._append("postgresql.conf", _HEADING + _lines(settings))
        self._append("postgresql.auto.conf", _lines(list(overrides.items())))
        for name in ("pg_hba.conf", "pg_ident.conf"):
            self._append(name, base64.b64decode(configuration[name] or ""))
        self._run(_MOVE, directory, what=f"the move into {directory}")

        switched_off = ["archiving, and waiting for standbys: archive_mode and synchronous_standby_names"]
        if is_copy:
            switched_off.append(
                f"subscriptions, jobs and foreign servers, because this is a copy: {', '.join(inert)}; give"
                " --original-is-gone, or to switch them on, ALTER SYSTEM RESET these and restart without"
                " PGSERVICE"
            )
        checks = ["it is shut down cleanly, and its files are synced"]
        if prepared:
            checks.append(f"{prepared} prepared transactions wait for their end: see pg_prepared_xacts")
        return KeptServer(
            directory,
            self._start_command(directory, is_copy=is_copy),
            tuple(switched_off),
            lacks,
            tuple(checks),
        )

    def _start_command(self, directory: str, *, is_copy: bool) -> str:
        """Return the command that starts the server. A copy gets no port, and connects to nothing."""
        argv = [f"{self.setup.programs}/pg_ctl", "-D", directory, "-l", f"{directory}/server.log", "start"]
        if is_copy:
            argv = ["env", *NO_CONNECTIONS, *argv, "-o", shlex.join(["-h", "", "-k", _SOCKETS, "-p", "5499"])]
        return scratch_command(ScratchLocation(self.shown, "", self.shown), argv)

    def _lacks(self) -> Iterator[Lack]:
        """Yield what the WAL does not bring back. Every database is opened for that."""
        context, login = self.context, self.server.login
        for row in read_globals(context, login).databases:
            name = str(row["datname"])
            is_torn = row["datconnlimit"] == DROPPING_CONNECTION_LIMIT or mark_of(row)
            if is_torn and not has_our_name(name, row["comment"]):
                reason = "it was being dropped or loaded at that moment"
                yield Lack(LackKind.TORN, f"database {name}", reason, "give an earlier --at")
        names = query(context, login, DATABASES)
        for database, tables in unlogged_by_database(context, login, names).items():
            for table in tables:
                restore = Suggestion(
                    "restore", self.cluster.flags, database=database, table=table, replace_table=True
                )
                remedy = Hint("once the server runs, if the last dump has the table: ", restore)
                yield Lack(
                    LackKind.ROWS, f"{database}.{table}", "it is unlogged, so the WAL lacks its rows", remedy
                )

    def _run(self, script: str, *arguments: str, what: str) -> None:
        argv = ["sh", "-c", script, "sh", self.location.folder, *arguments]
        download(
            self.context, self.location.place, argv, lambda _: None, what=what, algorithm=Algorithm.SHA256
        )

    def _append(self, name: str, content: str | bytes) -> None:
        argv = ["sh", "-c", _APPEND, "sh", self.location.folder, name]
        chunks = [encoded(content) if isinstance(content, str) else content]
        upload(
            self.context, self.location.place, argv, chunks, what=name, algorithm=Algorithm.SHA256, short=True
        )


def _lines(settings: list[tuple[str, str]]) -> str:
    return "".join(f"{configuration_line(name, value)}\n" for name, value in settings)
