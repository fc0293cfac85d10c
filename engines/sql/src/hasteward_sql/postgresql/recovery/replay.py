"""Starts an isolated server on a restored base backup, and waits until it has replayed and promoted."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass

from hasteward import (
    SERVER_FUNCTIONS,
    Algorithm,
    DrillOptions,
    EngineContext,
    HostRef,
    InvalidInput,
    Progress,
    Refused,
    ScratchLocation,
    Untried,
    capture,
    download,
)
from hasteward_sql.postgresql.collect.catalog import CONFIGURATION
from hasteward_sql.postgresql.collect.client import Login, one_line, query
from hasteward_sql.postgresql.collect.server import Server, connect
from hasteward_sql.postgresql.facts.configuration import configuration_line
from hasteward_sql.postgresql.facts.outside import NO_CONNECTIONS, NO_WORKERS, scratch_settings
from hasteward_sql.postgresql.recovery.history import format_lsn, parse_lsn
from hasteward_sql.postgresql.recovery.recovered_server import require_on_history, roll_back_prepared
from hasteward_sql.postgresql.recovery.wal import FREE, WalCommit, WalReader, archive_error
from hasteward_sql.postgresql.scratch import ISOLATED

#: Without hot standby, the limits of the source need not be matched, however they were raised in the WAL.
_FIXED_SETTINGS = ISOLATED | NO_WORKERS | {"hot_standby": "off", "lc_messages": "C"}
#: settings that name a path or a command, or steer the replay or the log that we read
_RESERVED = re.compile(r"(recovery_target|include|primary_|log).*|.*_(file|directory|directories|command)")
_DEFAULT_SETTINGS = {
    "huge_pages": "off",
    "dynamic_shared_memory_type": "mmap",
    "fsync": "off",
    "autovacuum": "off",
}
#: The bootstrap superuser is preferred, because our own role may not have existed at the recovered moment.
_LIVE = f"""
SELECT json_build_array((SELECT setting FROM pg_config WHERE name = 'BINDIR'), {CONFIGURATION},
 coalesce((SELECT rolname FROM pg_roles WHERE oid = 10 AND rolcanlogin), user),
 current_setting('max_prepared_transactions')::int,
 array(SELECT name FROM pg_settings WHERE name = ANY ('{{{",".join(scratch_settings())}}}')))
"""  # noqa: S608  constants
_VERSIONS = 'trap : TERM; PATH=$1:$PATH; for p in postgres pg_ctl pg_waldump; do "$p" --version || exit; done'
#: $1 folder, $2 and $3 name and text of the history file, $4 the command that fetches WAL; the settings are
#: on standard input. Nothing of the source's configuration stays.
_START = r"""trap 'exit 143' TERM
set -e
cd "$1/data"
rm -f postgresql.conf postgresql.auto.conf pg_hba.conf pg_ident.conf standby.signal tablespace_map
cat >postgresql.conf
echo 'local all all trust' >pg_hba.conf
touch pg_ident.conf recovery.signal
mkdir -m 700 ../run
printf %s "$3" >"../$2"
cat >../fetch <<END
case \$1 in *.history) exec cp "../\$1" "\$2" 2>/dev/null ;; esac
mv "../wal/00000001\${1#????????}" "\$2" 2>/dev/null || exec $4 "\$1" "\$PWD/\$2"
END
pg_ctl -D "$1/data" -l "$1/log" -w -t 30 start >/dev/null 2>&1 || :
head -n 1 postmaster.pid >../pid 2>/dev/null || :
"""
# shellcheck disable=SC2086  # $s is a fixed word
#: Waits up to a second. Prints the state, the KiB free, the segments restored, and the size of the log.
_WATCH = f"""trap 'exit 143' TERM
{FREE}cd "$1" || exit
for i in 1 2 3 4 5 6 7 8 9 10; do
  s=ended; read -r p <pid && kill -0 "$p" && [ -f data/postmaster.pid ] || break
  s=ready; ! grep -q ^ready data/postmaster.pid || break
  s=busy; sleep 0.1
done 2>/dev/null
echo "$s" "$(free)" "$(exec grep -c 'restored log file' log)" "$(exec wc -c <log)"
[ $s != ended ] || grep -E 'FATAL|PANIC|ERROR|signal|invalid value|unrecognized' log | head -n 3 >&2
"""
#: $1 is the folder. The replay needed the network for the archive. The dots count as progress.
_RESTART = (
    SERVER_FUNCTIONS
    + r"""trap 'exit 143' TERM
cd "$1/data" || exit
n=$(without_network)
[ -n "$n" ] || exit 0
pg_ctl -D "$1/data" -m fast -w -t 3600 stop || exit
$n pg_ctl -D "$1/data" -l "$1/log" -w -t 120 start >/dev/null 2>&1 || explain_exit $? ../log 'FATAL|PANIC'
head -n 1 postmaster.pid >../pid
"""
)
#: bytes that must stay free, because the live server may be on the same disk
SPARE = 256 * 1024**2


@dataclass(frozen=True, slots=True)
class ReplaySetup:
    """The folder of the server's `programs`, its `settings`, and the `superuser` to log in as."""

    programs: str
    settings: Mapping[str, str]
    superuser: str


def read_setup(context: EngineContext, place: HostRef, server: Server, options: DrillOptions) -> ReplaySetup:
    """Return the programs, settings and superuser for a scratch server that replays the WAL of `server`.

    Raises InvalidInput for a setting that would break its isolation, and Untried if the programs are missing
    or have another major version.
    """
    user_settings = {name.lower(): value for name, value in options.settings}
    major = server.release.major
    if fixed := [name for name in user_settings if name in _FIXED_SETTINGS or _RESERVED.fullmatch(name)]:
        raise InvalidInput(
            f"{', '.join(fixed)} cannot be set: the scratch server must stay isolated", code="setting.invalid"
        )
    programs, recorded, superuser, prepared, known = query(context, server.login, _LIVE)
    programs = options.programs or programs
    answer = capture(context, place, ["sh", "-c", _VERSIONS, "sh", programs])
    versions = {int(version) for version in re.findall(rb"\(PostgreSQL\) (\d+)", answer.stdout)}
    if answer.exit_status or versions != {major}:
        raise Untried(
            f"{programs} in {place} lacks postgres, pg_ctl or pg_waldump of PostgreSQL {major}",
            hint=f"--programs /usr/lib/postgresql/{major}/bin",
            code="scratch.programs",
        )
    # `recorded` are settings of the live server. max_prepared_transactions gets a margin, because it may have
    # been higher at the recovered moment.
    settings = _DEFAULT_SETTINGS | recorded | {"max_prepared_transactions": str(prepared + 100)}
    settings |= {name: value for name, value in scratch_settings().items() if name in known}
    return ReplaySetup(programs, settings | user_settings | _FIXED_SETTINGS, superuser)


def replay(wal: WalReader, setup: ReplaySetup, last: WalCommit | None) -> Server:
    """Start a server on the restored base backup, replay up to the commit `last`, and return it promoted.

    If `last` is None, the replay stops at the end of the backup.
    """
    context = wal.context
    place = wal.location.place
    folder = wal.location.folder
    arguments = (folder, wal.history.file, wal.history.text, shlex.join(wal.stanza.archive_get(folder)))
    configuration = _replay_configuration(wal, setup, last)
    argv = ["env", *NO_CONNECTIONS, "sh", "-c", _START, "sh", *arguments]
    answer = capture(context, place, argv, feed=f"{configuration}\n")
    if answer.exit_status:
        raise Untried(f"the scratch server did not start: {one_line(answer.stderr)}")
    end = last.position if last else wal.backup.stop
    _wait_for_promotion(wal, total=end - wal.backup.start)
    # These override variables in the environment that would lead psql to another server.
    variables = ("PGPORT=5432", "PGHOSTADDR=")
    login = Login(place, setup.superuser, f"{folder}/run", variables=variables, algorithm=answer.algorithm)
    server = connect(context, login)
    if server.directory != f"{folder}/data":
        raise Untried("psql has reached another server than the scratch server", hint="unset PGSERVICE")
    _require_target_reached(wal, server.login, last)
    roll_back_prepared(context, server.login)
    return server


def leave_network(context: EngineContext, location: ScratchLocation) -> None:
    """Start the promoted server again without network, if its machine allows that."""
    argv = ["env", *NO_CONNECTIONS, "sh", "-c", _RESTART, "sh", location.folder]
    what = "the restart of the recovered server"
    download(context, location.place, argv, lambda _: None, what=what, algorithm=Algorithm.SHA256)


def _replay_configuration(wal: WalReader, setup: ReplaySetup, last: WalCommit | None) -> str:
    """Return the postgresql.conf of a server that replays up to `last`, or else to the backup's end."""
    target = {"recovery_target_lsn": format_lsn(last.position)} if last else {"recovery_target": "immediate"}
    settings = {
        **setup.settings,
        **target,
        "recovery_target_timeline": str(wal.history.timeline),
        # A paused server would hold the locks of unfinished transactions.
        "recovery_target_action": "promote",
        "restore_command": "sh ../fetch %f %p",
        "unix_socket_directories": f'"{wal.location.folder}/run"',
    }
    return "\n".join(configuration_line(name, value) for name, value in settings.items())


def _require_target_reached(wal: WalReader, login: Login, last: WalCommit | None) -> None:
    """Raise Refused unless the replay stopped exactly at `last`, or at the backup's end if that is None.

    The promoted server's history file ends with the reason for the stop, such as "after LSN 0/3000158".
    """
    history = require_on_history(wal.context, login, wal.history)
    reason = history.text.strip().rpartition("\t")[2]
    if last:
        stop = re.fullmatch(r"after LSN (\S+)", reason)
        is_reached = stop is not None and parse_lsn(stop[1]) == last.position
    else:
        is_reached = reason == "reached consistency"
    if not is_reached:
        raise Refused(
            f"the replay has not stopped at the last commit of that moment, but: {reason}",
            hint=wal.stanza.hint("verify"),
            code="recovery.not_reached",
        )


def _wait_for_promotion(wal: WalReader, total: int) -> None:
    """Wait until the scratch server is promoted, reporting its progress through `total` bytes of WAL.

    Raises if the disk fills up, the server exits, or its log stops growing. The archive is blamed for an exit
    only if settings, memory and signals cannot explain it.
    """
    context = wal.context
    clock = context.clock
    previous_log_size = ""
    last_progress = clock.monotonic()
    while True:
        answer = capture(context, wal.location.place, ["sh", "-c", _WATCH, "sh", wal.location.folder])
        if answer.exit_status:
            raise Untried(f"the folder of the scratch server is gone: {one_line(answer.stderr)}")
        state, free_kib, segments, log_size = answer.stdout.decode().strip("\n").split(" ")
        if state == "ready":
            return
        if int(free_kib) * 1024 < SPARE:
            raise archive_error("the replay", "No space left", wal.stanza.hint("verify"))
        if state == "ended":
            # up to its first segment, the server has read little but its settings
            if not int(segments or 0) or re.search(r"signal|memory|maximum number", answer.stderr):
                hint = "--scratch-setting NAME=VALUE changes its settings"
                raise Untried(f"the scratch server has ended: {one_line(answer.stderr)}", hint=hint)
            raise archive_error("the archived WAL", answer.stderr, wal.stanza.hint("verify"))
        if log_size != previous_log_size:
            previous_log_size = log_size
            last_progress = clock.monotonic()
            done = min(int(segments) * wal.history.segment_size, total)
            context.reporter.emit(Progress("replay WAL", done, total))
        elif clock.monotonic() - last_progress > context.tuning.stall_seconds:
            raise Untried(
                f"the replay has made no progress for {context.tuning.stall_seconds:.0f} s",
                hint="--stall-timeout waits longer",
            )
