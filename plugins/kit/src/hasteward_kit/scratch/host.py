"""Find and remove scratch folders on a host, with its shell.

The folder of a recovery is in /var/tmp, which is on disk and outlasts a reboot. If TMPDIR puts it elsewhere,
a link in /var/tmp leads to it, so that runs with another TMPDIR find it. Its guard holds a lock on it.
"""

from __future__ import annotations

import os
import re
from dataclasses import dataclass

from hasteward.domain.errors import RunFailed, Untried
from hasteward.domain.hosts.prefix import command_line
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef
from hasteward_kit.processes.questions import capture

#: the name prefix of a recovery's folder; earlier releases do not mistake it for an abandoned scratch folder
RECOVERY_PREFIX = "hasteward-scratch.at-"
#: a folder with this file stays
KEPT_FILE = ".kept"
#: where a link to a scratch folder may be. The last can be written to even below a read-only root.
LINK_FOLDERS = "/var/tmp /tmp /dev/shm"  # noqa: S108 - a link has the random name of its folder
# shellcheck disable=SC2046,SC2086  # lists of process ids and their files
#: Defines ``stop_all``, which stops the server of the folder $d and all else that was started there. A live
#: server that is process 1 of a container restarts if an orphan dies of a signal, so there helpers first get
#: time to end.
STOP_FUNCTIONS = r"""
has() { tr '\0' '\n' <"$2" | grep -qF "$1"; }
started() {
  set -- /proc/[0-9]*/environ
  # much faster, but the grep of BusyBox stops at a NUL
  if printf 'a\0b' | grep -qF b; then set -- $(grep -lF "TMPDIR=$d" "$@"); fi
  for f do [ -r "$f" ] && has "TMPDIR=$d" "$f" && basename "${f%/*}"; done
}
stop() {
  s=$1 i=$2; shift 2
  kill "-$s" "$@"
  for p do
    # its new parent may not reap it, so a zombie counts as ended
    while grep -q '^State:.[^Z]' "/proc/$p/status" && [ $((i -= 1)) -gt 0 ]; do sleep 0.1; done
  done
}
server() {
  for f in "$d/pid" "$d"/*/*.pid; do
    # by now the id may be that of another process
    [ -f "$f" ] && read -r p <"$f" && has "${d##*/}" "/proc/$p/cmdline" || continue
    stop QUIT 80 "$p"; stop KILL 50 "$p"
  done
}
stop_all() {
  server; h=$(started)
  if [ -n "$h" ] && [ -O /proc/1 ]; then stop 0 80 $h; server; h=$(started); fi
  [ -z "$h" ] || { stop TERM 20 $h; stop KILL 50 $(started); }
} >/dev/null 2>&1
"""
# shellcheck disable=SC2115  # the first line checks $d
#: Stops all that runs in the folder $d, and deletes it. It needs `STOP_FUNCTIONS`.
REMOVE_SCRIPT = rf"""
case ${{d##*/}} in hasteward-scratch.?*) ;; *) exit 1 ;; esac
[ ! -f "$d/{KEPT_FILE}" ] || printf ' leftover' >>"$d/{KEPT_FILE}"
stop_all
# the mark goes last, so that what a kill leaves is still listed
rm -rf "$d"/* 2>/dev/null || {{ chmod -R u+rwx "$d"; rm -rf "$d"/*; }} || exit
rm -rf "$d" || exit
for l in {LINK_FOLDERS}; do [ ! -h "$l/${{d##*/}}" ] || rm -f "$l/${{d##*/}}"; done
"""
#: Prints owner, KiB, mark and path of each kept or abandoned folder; an abandoned folder has no mark. A
#: folder does not count as abandoned if it is empty (it may be about to be locked), or on a network file
#: system (another machine's lock cannot be seen).
_FIND = rf"""trap 'exit 143' TERM
for d in /var/tmp/{RECOVERY_PREFIX}* /tmp/{RECOVERY_PREFIX}* ${{TMPDIR:+"$TMPDIR"/{RECOVERY_PREFIX}*}}; do
  l=${{d%/*}} k=0 m=
  [ ! -h "$d" ] || d=$(exec readlink "$d")
  [ -d "$d" ] && [ ! -h "$d" ] && [ -w "$d" ] && [ -n "$(exec ls -A "$d")" ] || continue
  flock -sn 9 9<"$d"; r=$?
  if [ -f "$d/{KEPT_FILE}" ]; then
    m=$(exec head -c 999 "$d/{KEPT_FILE}") k=$(exec du -sk "$d")
    [ -n "$m" ] || continue
  else
    case $r$(exec stat -f -c %T "$l") in [!0]*|0nfs*|0cifs|0smb*|0ceph|0v9fs|0fuse*|0lustre) continue ;; esac
  fi
  printf '%s\n%s\n%s\n%s\0' "$(exec stat -c %u "$d")" "${{k%%[!0-9]*}}" "$m" "$d"
done"""
_FOLDER_ENTRY = re.compile(rf"(\d+)\n(\d*)\n([ -~]*)\n([^\0-\x1f]*/({re.escape(RECOVERY_PREFIX)}\w+))")
#: Prints the command prefix with which root becomes the user $1. The setpriv of Alpine images cannot do that.
_BECOME = """[ "$(id -u)" = 0 ] || exit 0
u=$(id -u "$1") g=$(id -g "$1") || u=$1 g=$1
s="setpriv --reuid=$u --regid=$g"
for w in "$s --init-groups" "$s --clear-groups" "gosu $u" "su-exec $u"; do $w true && exec echo "$w"; done"""


@dataclass(frozen=True, slots=True)
class RecoveryFolder:
    """A recovery's folder on a host. `mark` is the text of its `KEPT_FILE` file, or "" if its run has
    died.
    """

    path: str
    owner: str
    size: int | None
    mark: str


def as_user(context: EngineContext, host: HostRef, user: str) -> HostRef:
    """Return `host` with a prefix that switches from root to `user`. If it is not root, its user stays.

    Raises Untried if root cannot switch, because a scratch server must not run as root.
    """
    answer = capture(context, host, ["sh", "-c", _BECOME, "sh", user])
    if answer.exit_status:
        raise Untried(
            f"a scratch server must not run as root, and root cannot become user {user} in {host}",
            hint="name the database's user in --via, or install setpriv there",
        )
    switch_user = answer.stdout.decode().split()
    return HostRef(tuple(command_line(host.prefix, switch_user)), str(host))


def find_folders(context: EngineContext, host: HostRef) -> list[RecoveryFolder]:
    """Return the kept and the abandoned recovery folders of the user on `host`. Root finds every user's."""
    output = os.fsdecode(capture(context, host, ["sh", "-c", _FIND]).stdout)
    folders: dict[str, RecoveryFolder] = {}
    for entry in output.split("\0"):
        match = _FOLDER_ENTRY.fullmatch(entry)
        if match is None:
            continue
        owner, kib, mark, path, name = match.groups()
        size = int(kib) * 1024 if kib else None
        # A folder can be listed twice: in TMPDIR, and through its link in /var/tmp.
        folders.setdefault(f"{owner}/{name}", RecoveryFolder(path=path, owner=owner, size=size, mark=mark))
    return list(folders.values())


def remove_folder(context: EngineContext, host: HostRef, path: str, owner: str) -> None:
    """Stop the server in a scratch folder, and delete the folder. Raises RunFailed if that fails.

    This runs with the privileges of the folder's `owner` (a uid), because the owner controls what is in it.
    """
    place = host if owner == "0" else as_user(context, host, owner)
    script = f"trap 'exit 143' TERM; cd /; d=$1{STOP_FUNCTIONS}{REMOVE_SCRIPT}"
    answer = capture(context, place, ["sh", "-c", script, "sh", path])
    if answer.exit_status:
        raise RunFailed(f"cannot remove {path} in {host}: {answer.stderr.strip()}", code="scratch.left")
