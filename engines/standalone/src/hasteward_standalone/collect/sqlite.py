"""Finds SQLite databases, and copies them through SQLite.

A database and its WAL that are read one after the other do not fit together. A copy that SQLite makes within
one read transaction is consistent. It is made as the owner of the file, because SQLite may create a WAL
beside it, which the application has to be able to write.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence

from hasteward import EngineContext, Place, RunFailed, capture
from hasteward_standalone.collect.files import PREFIX
from hasteward_standalone.collect.listing import is_here

#: the size of every database is a multiple of this
_PAGE = 512
_AT_ONCE = 500
_AMONG = r"""import os, sys
os.chdir(sys.argv[1])
for number, name in enumerate(sys.argv[2:]):
    try:
        with open(os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb", 0) as file:
            if file.read(16) == b"SQLite format 3\0":
                print(number)
    except OSError:
        pass
"""
_FIND = rf"""cd -- "$1" && stat -c %s . >/dev/null && awk 'BEGIN {{}}' || exit
find . -name '{PREFIX}*' -prune -o -type f -exec stat -c '%s %n' {{}} + 2>/dev/null |
  LC_ALL=C awk '$1 > 0 && $1 % {_PAGE} == 0' | while IFS= read -r line; do
    name=${{line#* }}
    case $(head -c 15 "$name") in 'SQLite format 3') printf '%s\n' "$name" ;; esac
  done 2>/dev/null
exit 0"""
#: the user changes after the imports, because the owner may not be able to read this Python
_PYTHON = """import os, sqlite3, sys, urllib.parse
source, copy, owner = sys.argv[1:]
user, group = map(int, owner.split(":"))
try:
    if user != os.getuid():
        os.setgroups([]), os.setgid(group), os.setuid(user)
    uri = "file:" + urllib.parse.quote(os.fsencode(source)) + "?mode=rw"
    live, target = sqlite3.connect(uri, 10, uri=True), sqlite3.connect(copy)
    live.execute("BEGIN"), live.execute("SELECT count(*) FROM sqlite_master").fetchall()
    live.backup(target)
    live.close(), target.close()
except (OSError, sqlite3.Error) as error:
    sys.exit(str(error))
"""
#: Prints a copy of the database $1, or fails before it prints anything. $2 is a Python, $3 the code for it.
#: The folder's name has the process id, so that a later run can remove what a killed one has left.
_COPY = r"""die() { echo "$1" >&2; exit 1; }
t=${TMPDIR:-/tmp} me=$(id -u)
for d in "$t"/hasteward-sqlite.*.*; do
  p=${d%.*}
  [ -d "/proc/${p##*.}" ] || rm -rf -- "$d" 2>/dev/null
done
owner=$(stat -c %u:%g -- "$1") && size=$(stat -c %s -- "$1") || exit
user=${owner%:*}
[ "$me" = "$user" ] || [ "$me" = 0 ] || die "it belongs to another user"
df -P -k -- "$t" | awk -v size="$size" 'NR == 2 && $(NF - 2) * 1024 < size * 1.1 { exit 1 }' ||
  die "there is no space for a copy in $t (TMPDIR)"
d=$(mktemp -d "$t/hasteward-sqlite.$$.XXXXXX") || exit
trap 'rm -rf -- "$d"' EXIT
trap 'exit 1' TERM
[ "$me" = "$user" ] || chown -h "$owner" "$d" || exit
if "$2" -I -c 'import sqlite3' 2>/dev/null; then
  "$2" -I -c "$3" "$1" "$d/copy" "$owner" || exit
else
  command -v sqlite3 >/dev/null || die "neither sqlite3 nor python3 is installed there"
  setpriv="setpriv --reuid=$user --regid=${owner#*:} --clear-groups"
  for as in env "$setpriv" "su-exec $owner" "gosu $owner" ''; do
    [ "$($as id -u 2>/dev/null)" = "$user" ] && break
    [ -n "$as" ] || die "neither setpriv, su-exec nor gosu is installed there, to open it as its owner"
  done
  (cd -- "$d" && $as sqlite3 -batch -bail -init /dev/null "$1" '.timeout 10000' \
    'BEGIN; SELECT count(*) FROM sqlite_master' '.backup copy' >/dev/null) || exit
fi
exec <"$d/copy" && rm -rf -- "$d" && cat
"""


def may_be_database(size: int) -> bool:
    """By the size of a file, so that most need not be opened."""
    return size > 0 and size % _PAGE == 0


def databases_among(context: EngineContext, where: Place, folder: str, paths: Sequence[str]) -> Iterator[str]:
    """The databases among files of this machine. Another process opens them: closing a file drops all locks
    of a process on it, and ours may be an application that uses the database.
    """
    for start in range(0, len(paths), _AT_ONCE):
        some = paths[start : start + _AT_ONCE]
        answer = capture(context, where, [sys.executable, "-I", "-S", "-c", _AMONG, folder, *some])
        if answer.exit_status != 0:
            raise RunFailed(f"{folder} cannot be read: {answer.stderr.strip()}", code="files.unread")
        yield from (some[int(number)] for number in answer.stdout.split())


def find_databases(context: EngineContext, where: Place, folder: str) -> list[str]:
    """The databases below `folder`, relative to it. Raises RunFailed if `where` lacks the programs."""
    answer = capture(context, where, ["sh", "-c", _FIND, "sh", folder])
    if answer.exit_status != 0:
        raise RunFailed(answer.stderr.strip(), code="files.unread")
    return sorted(line[2:] for line in answer.stdout.decode("utf-8", "surrogateescape").split("\n") if line)


def copying(where: Place, path: str) -> list[str]:
    """The command that prints a consistent copy of a database."""
    return ["sh", "-c", _COPY, "sh", path, sys.executable if is_here(where) else "python3", _PYTHON]
