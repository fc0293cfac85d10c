"""Starts the scratch server on the unpacked files of a member, and checks that it can read them all."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from hasteward import EngineContext, PhaseStarted, PodRef, RunFailed, Warned, capture, some_of
from hasteward_galera.facts.shell import INNODB_LAYOUT
from hasteward_galera.facts.volumes import script
from hasteward_galera.resources import SCRATCH
from hasteward_sql import mysql
from hasteward_sql.mysql import (
    PREPARE_FOLDER,
    QUIET,
    RECOVERING,
    RUN_SERVER,
    Catalog,
    is_ours,
    one_line,
    read_all,
    server_options,
)

DATA: Final = f"{SCRATCH}/data"
_OPTIONS: Final = (
    *QUIET,
    "--wsrep-on=OFF",
    "--innodb-buffer-pool-load-at-startup=OFF",
)
#: Root's password may have changed since the capture, and the dump must have root as it was. So we add an
#: account that no dump includes. A password policy would reject CREATE USER.
_ADD_ACCOUNT: Final = f"""
REPLACE INTO mysql.global_priv VALUES ('localhost', '{RECOVERING}', JSON_OBJECT('access', ~0));
FLUSH PRIVILEGES;
"""  # noqa: S608 - constants
# shellcheck disable=SC2086  # $layout is a list of options
#: $1 the folder with the data directory, $2 SQL to run at the start, then the server's options
_START: Final = (
    r"""
d=$1 w=$1/data
printf '%s' "$2" >"$d/init.sql"; shift 2
s=mysqld; if command -v mariadbd >/dev/null; then s=mariadbd; fi
[ -s "$w/ibdata1" ] || { echo "ibdata1 is missing or empty" >&2; exit 1; }
if [ -e "$w/sst_in_progress" ]; then echo "unfinished transfer"; fi
# hidden folders, such as those of state transfers, would pass for schemas
rm -rf "$w"/.[!.]*
if ls "$w"/*/*.ARZ >/dev/null 2>&1; then set -- "$@" --plugin-load-add=ha_archive; fi
# a cluster that was created anew may ignore the case of names, and would not find these tables
if (cd "$w" && find . -name '*.frm') | sed 's/@..//g' | grep -q '[A-Z]'; then
  set -- "$@" --lower-case-table-names=0
fi
undo=$(ls "$w" | grep -c '^undo[0-9][0-9][0-9]$')
"""
    + INNODB_LAYOUT
    + 'set -- "$@" $layout --innodb-undo-tablespaces="$undo" --init-file="$d/init.sql"'
    + PREPARE_FOLDER
    + f"run_server() ({RUN_SERVER}) 2>/dev/null"
    + r"""
# Galera certifies a transaction before it prepares it, so every prepared one belongs to the branch. The
# binary log cannot decide: by default it lacks the transactions of the other members.
rm -f "$w/tc.log"
run_server "$@" --tc-heuristic-recover=COMMIT && exit 0
if grep -q 'without --tc-heuristic-recover' "$d/log"; then
  rm -f "$d/log" "$d/s" "$d/pid"
  run_server "$@" && exit 0
fi
# the first errors name the cause
grep -F '[ERROR]' "$d/log" | head -n 4 | grep . >&2 || tail -n 3 "$d/log" >&2
exit 1
"""
)
#: what a server without the keys logs about an encrypted redo log, tablespace or Aria table
_ENCRYPTED: Final = r"\[(ERROR|Warning)\].*(encryption|is encrypted|encrypted page|decrypt)"


def start_on_files(context: EngineContext, pod: PodRef, member: str, settings: Catalog) -> mysql.Server:
    """Start a server on the captured files in `pod`, and return it after its crash recovery.

    Raise RunFailed unless it can open every table.
    """
    context.reporter.emit(PhaseStarted("extract", f"recovering the files of {member} in {pod.name}"))
    try:
        server = _start_server(context, pod, member, settings)
        _require_all_tables(context, server, member)
    except RunFailed as error:
        if _lacks_keys(context, pod):
            raise RunFailed(
                f"the files of {member} are encrypted, and the scratch server does not have the keys",
                hint="start a MariaDB with the cluster's keys and --wsrep-on=OFF on the exported files",
                code="extract.encrypted",
            ) from error
        raise
    return server


def _start_server(context: EngineContext, pod: PodRef, member: str, settings: Catalog) -> mysql.Server:
    """Start the scratch server and connect to it. Warn if the files were captured during a state transfer."""
    options = [*server_options(settings, ()), *_OPTIONS]
    answer = capture(context, pod, script(_START, SCRATCH, _ADD_ACCOUNT, *options))
    if answer.exit_status != 0:
        raise RunFailed(
            f"the captured files of {member} cannot be recovered: {one_line(answer.stderr) or 'no message'}",
            hint="`hasteward export --raw` writes the files as they were saved",
            code="extract.not_recovered",
        )
    if b"unfinished transfer" in answer.stdout:
        text = f"{member} was captured during a state transfer, which may have deleted or replaced tables"
        context.reporter.emit(Warned("extract.transfer", text))
    return replace(mysql.connect(context, pod, user=RECOVERING, password=""), scratch=True)


def _require_all_tables(context: EngineContext, server: mysql.Server, member: str) -> None:
    """Raise RunFailed if the scratch server cannot read one of the member's tables.

    The dump would leave such tables out, and would then be mistaken for all the data that the member had.
    """
    schemas, _ = read_all(context, server)
    unread: list[str] = []
    for name, schema in schemas.items():
        if not is_ours(name):
            unread += [f"{name}.{table} ({cause})" for table, cause in schema.unread.items()]
    if unread:
        text = f"the scratch server cannot read these tables of {member}: {some_of(unread)}"
        raise RunFailed(
            text,
            hint="`hasteward export --raw` writes the files as they were saved",
            code="extract.not_recovered",
        )


def _lacks_keys(context: EngineContext, pod: PodRef) -> bool:
    """Tell whether the scratch server's log shows that it lacks the keys for encrypted files."""
    return bool(capture(context, pod, ["grep", "-iE", "-m", "1", _ENCRYPTED, f"{SCRATCH}/log"]).stdout)
