"""Finds SQLite databases, and copies them through SQLite.

A database and its WAL that are read one after the other do not fit together. A copy that SQLite makes within
one read transaction is consistent. The live database is opened read-only: a connection that may write rolls
back a hot journal, and checkpoints and deletes the WAL if it takes itself for the last. Even a reader creates
a missing ``-wal`` and ``-shm``, so a database that nobody has open is copied as files, and recovered there.
SQLite runs as the owner of the file, because the application has to be able to write what it may create.
Where the owner cannot reach it, as in Docker's volumes, it runs as root, and then gives those to the owner.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from hasteward import EngineContext, Place, RunFailed, capture
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.files.collect.shell import QUEUE, feed_paths, filter_paths

#: the size of every database is a multiple of this
_PAGE = 512
# shellcheck disable=SC2046  # splitting removes the padding of od
#: how a database, a WAL and a hot journal begin; a file that cannot be read may be one
_MAGIC = """for f in "./$p" "./$p-wal" "./$p-journal"; do
  [ -f "$f" ] || continue
  case $(echo $(od -An -tx1 -N8 "$f" || echo unread)) in
    '53 51 4c 69 74 65 20 66' | '37 7f 06 8'[23]* | 'd9 d5 05 f9 20 a1 63 d7' | unread) exit 0 ;;
  esac
done
exit 1"""
_AMONG = r"""import json, os, sys
os.chdir(sys.argv[1])
for number, name in enumerate(json.load(sys.stdin)):
    try:
        with open(os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb", 0) as file:
            if file.read(16) == b"SQLite format 3\0":
                print(number)
    except OSError:
        pass
"""
_HEADER = b"SQLite format 3"
#: Prints the first bytes of each file, with nothing between them; zeros for a file that has none to read.
_HEADS = f"""{QUEUE}heads() {{ head -q -c {len(_HEADER)} -- "$@" 2>/dev/null || :; }}
while next_path; do
  if [ -f "$p" ] && [ -r "$p" ] && [ -s "$p" ]; then queue "$p"; else queue /dev/zero; fi
  ! full || dequeue heads
done
dequeue heads"""
_HEADER_BYTES = 100
#: The user changes after the imports, because the owner may not be able to read this Python. With a path in
#: place of the URI, it only tests whether the owner reaches that file, and the directory `copy`.
_PYTHON = """import os, sqlite3, sys
uri, copy, owner = sys.argv[1:]
user, group = map(int, owner.split(":"))
try:
    if user != os.getuid():
        os.setgroups([]), os.setgid(group), os.setuid(user)
    if not uri.startswith("file:"):
        sys.exit(not (os.access(uri, os.R_OK) and os.access(copy, os.X_OK)))
    live = sqlite3.connect(uri, timeout=10, uri=True)
    live.execute("BEGIN"), live.execute("SELECT count(*) FROM sqlite_master").fetchall()
    if copy:
        target = sqlite3.connect(copy)
        live.backup(target), target.close()
    live.rollback(), live.close()
except (OSError, sqlite3.Error) as error:
    sys.exit(str(error))
"""
# shellcheck disable=SC2046  # splitting removes the padding of od
#: Prints a copy of the database $1, or fails before it prints anything. $2 is a Python, $3 the code for it,
#: $4 the database as a URI.
#: The folder's name has the process id, so that a later run can remove what a killed one has left.
_COPY = r"""die() { echo "$1" >&2; exit 1; }
t=$(cd -- "${TMPDIR:-/tmp}" && pwd) && me=$(id -u) || exit
for d in "$t"/hasteward-sqlite.*.*; do
  p=${d%.*}
  [ -d "/proc/${p##*.}" ] || rm -rf -- "$d" 2>/dev/null
done
owner=$(stat -c %u:%g -- "$1") && size=$(stat -c %s -- "$1") || exit
user=${owner%:*}
[ "$me" = "$user" ] || [ "$me" = 0 ] || die "it belongs to another user"
df -P -k -- "$t" |
  awk -v size="$size" '{ sub(" /.*", "") } NR == 2 && $(NF - 1) * 1024 < size * 1.1 { exit 1 }' ||
  die "there is no space for a copy in $t (TMPDIR)"
db=$1 python=$2 code=$3 uri=$4 d=
if ! "$python" -I -c 'import sqlite3' 2>/dev/null; then
  command -v sqlite3 >/dev/null || die "neither sqlite3 nor python3 is installed there"
  python= setpriv="setpriv --reuid=$user --regid=${owner#*:} --clear-groups"
  for as in env "$setpriv" "su-exec $owner" "gosu $owner" false; do
    [ "$($as id -u 2>/dev/null)" = "$user" ] && break
  done
fi
trap 'trap "" TERM; rm -rf -- "$d"' EXIT
trap 'exit 1' TERM
fresh() { cd / && rm -rf -- "$d"; d=$(mktemp -d "$t/hasteward-sqlite.$$.XXXXXX") && cd -- "$d" || exit; }
reaches() {
  if [ -n "$python" ]; then "$python" -I -c "$code" "$db" "$t" "$owner"; return; fi
  $as sh -c '[ -r "$1" ] && [ -x "$2" ]' sh "$db" "$t"
}
if [ "$me" != "$user" ] && ! reaches 2>/dev/null; then
  fresh; : >probe && chown "$owner" probe || exit # SQLite would ignore that root may not change owners
  user=0 owner=0:0 as=env
fi
open() { # URI [COPY]
  [ "$me" = "$user" ] || chown -hR "$owner" "$d" || exit
  if [ -n "$python" ]; then "$python" -I -c "$code" "$1" "$2" "$owner"; return; fi
  $as sqlite3 -batch -bail -init /dev/null "$1" '.timeout 10000' \
    'BEGIN; SELECT count(*) FROM sqlite_master' ${2:+".backup $2"} ROLLBACK >/dev/null
}
live() { fresh; open "$uri?mode=ro$1" copy; }
state() { stat -c '%n %i %s %y %z' -- "$db" "$db-wal" "$db-journal" 2>/dev/null; }
at_rest() { # files that do not change while they are copied are as after a crash
  fresh
  before=$(state) failed=
  for end in '' -wal -journal; do
    [ ! -f "$db$end" ] || error=$(cp -P -- "$db$end" "copy$end" 2>&1) || failed="$error."
  done
  [ "$(state)" = "$before" ] || return
  [ -z "$failed" ] || die "$failed"
  case $before in *.000000000*) cmp -s "$db" copy || return ;; esac # times in whole seconds prove little
  chmod -R u+w . && open 'file:copy?mode=rw' || exit
  [ ! -s copy-wal ] || die "its WAL could not be applied to the copy"
}
if [ -e "$db-wal" ] || [ "$(echo $(od -An -tu1 -j18 -N1 "$db"))" = 2 ]; then
  { [ -e "$db-wal" ] && [ -e "$db-shm" ] && live '&readonly_shm=1' 2>/dev/null; } || at_rest || live || exit
else
  live || { [ -s "$db-journal" ] && { at_rest || live; }; } || exit
fi
exec <"$d/copy" && rm -rf -- "$d" && cat
"""


class Header:
    """The header of a database, taken from the start of its bytes as they pass."""

    def __init__(self) -> None:
        self._bytes = b""

    def write(self, data: bytes | memoryview) -> None:
        """Take the next bytes of the database."""
        self._bytes += data[: _HEADER_BYTES - len(self._bytes)]

    @property
    def free_bytes(self) -> int:
        """The bytes of the unused pages. Deleted rows leave them behind, as the file does not shrink."""
        page_size = int.from_bytes(self._bytes[16:18], "big")
        return int.from_bytes(self._bytes[36:40], "big") * (65536 if page_size == 1 else page_size)


def may_be_database(size: int) -> bool:
    """Return whether a file of this size can be a SQLite database, which consists of whole pages.

    This cheap test saves opening most files.
    """
    return size > 0 and size % _PAGE == 0


def databases_among(context: EngineContext, where: Place, folder: str, paths: Sequence[str]) -> Iterator[str]:
    """Yield the `paths` in a directory of this machine that are SQLite databases.

    A child process opens the files. Closing a file drops all of a process's locks on it, and hasteward may
    run inside an application that uses the database.
    """
    if not paths:
        return
    argv = [sys.executable, "-I", "-S", "-c", _AMONG, folder]
    answer = capture(context, where, argv, feed=json.dumps(paths))
    if answer.exit_status != 0:
        raise RunFailed(f"{folder} cannot be read: {answer.stderr.strip()}", code="files.unread")
    yield from (paths[int(number)] for number in answer.stdout.split())


def recognize_databases(
    context: EngineContext, where: Place, folder: str, paths: Sequence[str]
) -> Iterator[str]:
    """Yield the `paths` that are SQLite databases, by the first bytes of the file, its WAL or its journal.

    An encrypted database can be recognised only by these sidecars. An unreadable file counts as a database.
    """
    return filter_paths(context, where, _MAGIC, folder, paths)


def remote_databases_among(
    context: EngineContext, where: Place, folder: str, paths: Sequence[str]
) -> list[str]:
    """Return the `paths` in a directory of another machine or a container that are SQLite databases."""
    if not paths:
        return []
    answer = feed_paths(context, where, _HEADS, [f"{folder}/{path}" for path in paths])
    if answer.exit_status != 0:
        raise RunFailed(f"{folder} in {where} cannot be read: {answer.stderr.strip()}", code="files.unread")
    heads = answer.stdout
    length = len(_HEADER)
    if len(heads) == length * len(paths):
        return [path for number, path in enumerate(paths) if heads.startswith(_HEADER, number * length)]
    # A file has vanished or shrunk this very moment, and the answer does not say which.
    if len(paths) == 1 or not heads:
        return []
    half = len(paths) // 2
    first = remote_databases_among(context, where, folder, paths[:half])
    return first + remote_databases_among(context, where, folder, paths[half:])


def copy_command(where: Place, path: str) -> list[str]:
    """Return the command that prints a consistent copy of the SQLite database at `path`."""
    python = sys.executable if is_here(where) else "python3"
    return ["sh", "-c", _COPY, "sh", path, python, _PYTHON, Path(path).as_uri()]
