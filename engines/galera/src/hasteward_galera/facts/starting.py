"""Scripts that decide who starts a cluster and who only joins it. POSIX sh, for dash and busybox.

They change `grastate.dat`, `gvwstate.dat` and `1-bootstrap.cnf` of stopped members. The old files stay beside
them under names that end with the id of the run, until the repair is finished or undone.
"""

from __future__ import annotations

from typing import Final

from hasteward_galera.evidence import Position
from hasteward_galera.facts.volumes import BOOTSTRAP_FILE, script
from hasteward_galera.resources import ZERO

#: what makes a server bootstrap a cluster
_BOOTSTRAP_CONFIG: Final = '[galera]\nwsrep_new_cluster="ON"'
_REMOVE_RUN_FILES: Final = (
    f'rm -f "$2/{BOOTSTRAP_FILE}" "$2/{BOOTSTRAP_FILE}$3"* "$1/gvwstate.dat$3"* "$1/grastate.dat$3"*'
)

# A missing file is kept as an empty one that ends with "-none".
#: $1 data directory, "" if there is none; $2 configuration directory, "" if there is none; $3 suffix of the
#: old files; $4 the new grastate.dat; $5 the new 1-bootstrap.cnf, "" for none. A rerun keeps the old files.
#: On a full volume, Galera's cache of write-sets makes room: it has nothing that the tables do not have.
PREPARE: Final = rf"""
set -eu
keep() {{
  if [ -e "$1$2" ] || [ -e "$1$2-none" ]; then return 0; fi
  if [ -e "$1" ]; then cp -p "$1" "$1$2.new"; mv "$1$2.new" "$1$2"; else : >"$1$2-none"; fi
}}
put() {{ printf '%s\n' "$2" >"$1.new"; mv "$1.new" "$1"; }}
if [ -n "$1" ] && {{ [ -e "$1/ibdata1" ] || [ -e "$1/grastate.dat" ]; }}; then
  (head -c 65536 /dev/zero >"$1/grastate.dat$3-probe") 2>/dev/null || rm -f "$1/galera.cache"
  rm -f "$1/grastate.dat$3-probe"
  keep "$1/grastate.dat" "$3"; keep "$1/gvwstate.dat" "$3"
  put "$1/grastate.dat" "$4"; put "$1/grastate.dat$3-ours" "$4"; rm -f "$1/gvwstate.dat"
fi
if [ -n "$2" ]; then
  keep "$2/{BOOTSTRAP_FILE}" "$3"
  if [ -n "$5" ]; then put "$2/{BOOTSTRAP_FILE}" "$5"; else rm -f "$2/{BOOTSTRAP_FILE}"; fi
fi
sync
"""
#: $1, $2 and $3 as above. If a server has run since, the old files no longer describe its data.
RESTORE: Final = rf"""
set -eu
ours=$1/grastate.dat$3-ours
if [ -e "$ours" ] && [ "$(cat "$ours")" != "$(cat "$1/grastate.dat")" ]; then
  {_REMOVE_RUN_FILES}
fi
rm -f "$ours"
back() {{
  if [ -e "$1$2" ]; then mv "$1$2" "$1"; elif [ -e "$1$2-none" ]; then rm -f "$1" "$1$2-none"; fi
}}
if [ -n "$1" ]; then back "$1/grastate.dat" "$3"; back "$1/gvwstate.dat" "$3"; fi
if [ -n "$2" ]; then back "$2/{BOOTSTRAP_FILE}" "$3"; fi
sync
"""
#: $1, $2 and $3 as above. Removes 1-bootstrap.cnf and the old files, so nothing can be restored afterwards.
SETTLE: Final = rf"""
set -eu
{_REMOVE_RUN_FILES}
"""
#: $1 a host name. Prints its address for many questions, because each DNS server has a cache of its own.
RESOLVE: Final = r"""
n=0
while [ "$n" -lt 20 ]; do
  found=$(getent ahosts "$1") || exit 1
  echo "${found%% *}"; n=$((n + 1))
done
"""
#: Prints "idle" if no script of a state transfer runs in the container. The pattern does not match itself.
SENDING: Final = r"""
for f in /proc/[0-9]*/cmdline; do
  if grep -q 'wsrep_ss[t]_' "$f" 2>/dev/null; then exit 0; fi
done
echo idle
"""


def resolve_argv(host: str) -> list[str]:
    """Return the command that prints what `host` resolves to, and fails if one answer has no address."""
    return script(RESOLVE, host)


def old_file_suffix(run: str) -> str:
    """Return the suffix under which the run with this id keeps the files that it replaces."""
    return f".hasteward-{run}"


def prepare_argv(data: str, config: str, run: str, at: Position | None, *, first: bool) -> list[str]:
    """Return the command that prepares a member to bootstrap the cluster (`first`) or to join it.

    `data` and `config` are its directories. The replaced files are kept under the ID of the `run`, for an
    undo. `at` is the position to write to ``grastate.dat``. With None, a joining member gets a full state
    transfer.
    """
    bootstrap_config = _BOOTSTRAP_CONFIG if first else ""
    return script(PREPARE, data, config, old_file_suffix(run), grastate(at, safe=first), bootstrap_config)


def grastate(at: Position | None, *, safe: bool) -> str:
    """Return the content of ``grastate.dat`` for the position `at`; None stands for an unknown position."""
    uuid, seqno = (at.uuid, at.seqno) if at is not None else (ZERO, -1)
    rows = ["# GALERA saved state", "version: 2.1", f"uuid:    {uuid}", f"seqno:   {seqno}"]
    return "\n".join([*rows, f"safe_to_bootstrap: {int(safe)}"])


def restore_argv(data: str, config: str, run: str) -> list[str]:
    """Return the command that undoes `prepare_argv`.

    If a server has run since, the old files no longer describe its data and are deleted instead.
    """
    return script(RESTORE, data, config, old_file_suffix(run))


def settle_argv(data: str, config: str, run: str) -> list[str]:
    """Return the command that removes ``1-bootstrap.cnf`` and the old files that were kept for an undo."""
    return script(SETTLE, data, config, old_file_suffix(run))
