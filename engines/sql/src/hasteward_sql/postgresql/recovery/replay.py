"""Starts an isolated server on a restored base backup, and waits until it has replayed and promoted."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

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
    located,
)
from hasteward_sql.postgresql.collect.catalog import CONFIGURATION
from hasteward_sql.postgresql.collect.client import Login, one_line
from hasteward_sql.postgresql.collect.server import Server, connect
from hasteward_sql.postgresql.facts.configuration import RECORDED_SETTINGS, configuration_line
from hasteward_sql.postgresql.facts.outside import NO_CONNECTIONS, NO_WORKERS, scratch_settings
from hasteward_sql.postgresql.recovery.history import format_lsn, parse_lsn
from hasteward_sql.postgresql.recovery.recovered_server import require_on_history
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
#: A server that is started with other values would drop data, or could not be followed by a standby.
_KEPT_SETTINGS = ("track_commit_timestamp", "wal_log_hints", "wal_level")
#: SQL for what `replay_setup` needs to know of the source. The bootstrap superuser is preferred, because our
#: own role may not have existed at the recovered moment.
SOURCE_FACTS = f"""json_build_array((SELECT setting FROM pg_config WHERE name = 'BINDIR'),
 {CONFIGURATION}::jsonb || (SELECT jsonb_object_agg(name, setting) FROM pg_settings
  WHERE name = ANY ('{{{",".join(_KEPT_SETTINGS)}}}')),
 coalesce((SELECT rolname FROM pg_roles WHERE oid = 10 AND rolcanlogin), user),
 current_setting('max_prepared_transactions')::int)"""  # noqa: S608  constants
#: $1 is the major version, $2 are names of settings, and the other arguments are folders. Prints the first
#: that has the programs of that version; then what its server says in version(), and which of the names it
#: knows.
_PROGRAMS = r"""trap : TERM
m=$1 s=$2; shift 2
for d do (
  PATH=${d:+$d:}$PATH
  for p in postgres pg_ctl pg_waldump; do "$p" --version | grep -qE "\) $m([^0-9]|\$)" || exit; done
  p=$(command -v pg_ctl) && echo "${p%/*}"
  grep -aoE "PostgreSQL ${m}[ -~]* on [ -~]*-bit" "$(command -v postgres)" | head -n 1 | grep . || echo
  for n in $s; do ! postgres -C "$n" -D / -c config_file=/dev/null >/dev/null || echo "$n"; done
) 2>/dev/null && exit; done
exit 1"""
#: $1 folder, $2 and $3 name and text of the history file, $4 the command that fetches WAL; the settings are
#: on standard input. The source's configuration is moved to the folder ``source``.
_START = r"""trap 'exit 143' TERM
set -e
cd "$1/data"
mkdir ../source
mv postgresql.conf postgresql.auto.conf pg_hba.conf pg_ident.conf ../source 2>/dev/null || :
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
#: PostgreSQL 13 only warns of WAL that lacks changes.
_WATCH = f"""trap 'exit 143' TERM
{FREE}cd "$1" || exit
for i in 1 2 3 4 5 6 7 8 9 10; do
  s=ended; read -r p <pid && kill -0 "$p" && [ -f data/postmaster.pid ] || break
  s=ended; ! grep -q 'generated with .*wal_level' log || break
  s=ready; ! grep -q ^ready data/postmaster.pid || break
  s=busy; sleep 0.1
done 2>/dev/null
echo "$s" "$(free)" "$(exec grep -c 'restored log file' log)" "$(exec wc -c <log)"
[ $s != ended ] || grep -E 'FATAL|PANIC|ERROR|wal_level|signal|invalid value|unrecognized' log | head -n 3 >&2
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
_PAGE_BYTES = 8192
#: bytes that must stay free, because the live server may be on the same disk
SPARE = 256 * 1024**2


@dataclass(frozen=True, slots=True)
class ReplaySetup:
    """The folder of the server's `programs`, its `settings`, and the `superuser` to log in as.

    `platform` is the processor that the programs were built for, or "" if they do not say.
    """

    programs: str
    settings: Mapping[str, str]
    superuser: str
    platform: str


def platform_of(version: str) -> str:
    """Return the processor in the answer of ``SELECT version()``, such as x86_64; "" if there is none."""
    match = re.search(r" on (\w+)-", version)
    return match[1] if match else ""


def replay_setup(
    context: EngineContext, place: HostRef, major: int, source: list[Any], options: DrillOptions
) -> ReplaySetup:
    """Return the programs, settings and superuser for a scratch server in `place` that replays WAL.

    `source` is the answer to `SOURCE_FACTS`. Raises InvalidInput for a setting that would break the server's
    isolation, and Untried if the programs are missing or have another major version.
    """
    user_settings = {name.lower(): value for name, value in options.settings}
    if fixed := [name for name in user_settings if name in _FIXED_SETTINGS or _RESERVED.fullmatch(name)]:
        raise InvalidInput(
            f"{', '.join(fixed)} cannot be set: the scratch server must stay isolated", code="setting.invalid"
        )
    source_programs, recorded, superuser, prepared = source
    usual = f"/usr/lib/postgresql/{major}/bin"
    folders = [options.programs] if options.programs else [source_programs, usual, f"/usr/pgsql-{major}/bin"]
    answer = capture(
        context, place, ["sh", "-c", _PROGRAMS, "sh", str(major), " ".join(scratch_settings()), *folders]
    )
    if answer.exit_status:
        raise Untried(
            f"{folders[0]} {located(place)} lacks postgres, pg_ctl or pg_waldump of PostgreSQL {major}",
            hint=f"--programs {usual}",
            code="scratch.programs",
        )
    programs, version, *known = answer.stdout.decode(errors="replace").splitlines()
    # A manifest is not trusted with other settings. max_prepared_transactions gets a margin, because it may
    # have been higher at the recovered moment.
    like_source = {name: recorded[name] for name in (*RECORDED_SETTINGS, *_KEPT_SETTINGS) if name in recorded}
    settings = _DEFAULT_SETTINGS | like_source | {"max_prepared_transactions": str(prepared + 100)}
    settings |= {name: value for name, value in scratch_settings().items() if name in known}
    return ReplaySetup(programs, settings | user_settings | _FIXED_SETTINGS, superuser, platform_of(version))


def replay(wal: WalReader, setup: ReplaySetup, last: WalCommit | None, *, end: int | None = None) -> Server:
    """Start a server on the restored base backup, replay up to the commit `last`, and return it promoted.

    If `last` is None, the replay stops at the end of the backup. With `end`, it goes on to the end of the
    WAL, which is that position: a server that takes the source's place then continues all that was saved.
    """
    context = wal.context
    place = wal.location.place
    folder = wal.location.folder
    arguments = (folder, wal.history.file, wal.history.text, shlex.join(wal.archive.archive_get(folder)))
    sockets = f"{wal.location.socket_folder}/run"
    target = {"recovery_target_lsn": format_lsn(last.position)} if last else {"recovery_target": "immediate"}
    configuration = _replay_configuration(wal, setup, target if end is None else {}, sockets)
    argv = ["env", *NO_CONNECTIONS, "sh", "-c", _START, "sh", *arguments]
    answer = capture(context, place, argv, feed=f"{configuration}\n")
    if answer.exit_status:
        raise Untried(f"the scratch server did not start: {one_line(answer.stderr)}")
    _wait_for_promotion(wal, total=(last.position if last else wal.backup.stop) - wal.backup.start)
    # These override variables in the environment that would lead psql to another server.
    variables = ("PGPORT=5432", "PGHOSTADDR=")
    login = Login(place, setup.superuser, sockets, variables=variables, algorithm=answer.algorithm)
    server = connect(context, login)
    if server.directory != f"{folder}/data":
        raise Untried("psql has reached another server than the scratch server", hint="unset PGSERVICE")
    _require_target_reached(wal, server.login, last, end)
    return server


def leave_network(context: EngineContext, location: ScratchLocation) -> None:
    """Start the promoted server again without network, if its machine allows that."""
    argv = ["env", *NO_CONNECTIONS, "sh", "-c", _RESTART, "sh", location.folder]
    what = "the restart of the recovered server"
    download(context, location.place, argv, lambda _: None, what=what, algorithm=Algorithm.SHA256)


def _replay_configuration(wal: WalReader, setup: ReplaySetup, target: Mapping[str, str], sockets: str) -> str:
    """Return the postgresql.conf of a server that replays up to `target`, with its socket in `sockets`."""
    settings = {
        **setup.settings,
        **target,
        "recovery_target_timeline": str(wal.history.timeline),
        # A paused server would hold the locks of unfinished transactions.
        "recovery_target_action": "promote",
        "restore_command": "sh ../fetch %f %p",
        "unix_socket_directories": f'"{sockets}"',
    }
    return "\n".join(configuration_line(name, value) for name, value in settings.items())


def _require_target_reached(wal: WalReader, login: Login, last: WalCommit | None, end: int | None) -> None:
    """Raise Refused unless the replay has stopped exactly where `replay` has planned it.

    PostgreSQL takes missing or damaged WAL for its end, and starts without an error. The promoted server's
    history file ends with the position and the reason of the stop, such as "after LSN 0/3000158".
    """
    history = require_on_history(wal.context, login, wal.history)
    reason = history.text.strip().rpartition("\t")[2]
    if end is not None:
        _, reached = history.forks[-1]
        reason = f"at {format_lsn(reached)} instead of {format_lsn(end)}"
        # Only whole pages are flushed of a record that is not complete yet.
        is_before_torn_record = end % _PAGE_BYTES == 0 and reached > (
            last.position if last else wal.backup.stop - 1
        )
        is_reached = reached == end or is_before_torn_record
    elif last:
        stop = re.fullmatch(r"after LSN (\S+)", reason)
        is_reached = stop is not None and parse_lsn(stop[1]) == last.position
    else:
        is_reached = reason == "reached consistency"
    if not is_reached:
        raise Refused(
            f"the replay has not stopped at the last commit of that moment, but: {reason}",
            hint=wal.archive.check_hint,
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
            raise archive_error("the replay", "No space left", wal.archive.check_hint)
        if state == "ended":
            # up to its first segment, the server has read little but its settings
            if not int(segments or 0) or re.search(r"signal|memory|maximum number", answer.stderr):
                hint = "--scratch-setting NAME=VALUE changes its settings"
                raise Untried(f"the scratch server has ended: {one_line(answer.stderr)}", hint=hint)
            raise archive_error("the archived WAL", answer.stderr, wal.archive.check_hint)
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
