"""Copies SQLite databases through SQLite, many with one set of programs.

A database and its WAL that are read one after the other do not fit together. A copy that SQLite makes within
one read transaction is consistent. The live database is opened read-only: a connection that may write rolls
back a hot journal, and checkpoints and deletes the WAL if it takes itself for the last. Even a reader creates
a missing ``-wal`` and ``-shm``, so a database that nobody has open is copied as files, and recovered there.
SQLite runs as the owner of the file, because the application has to be able to write what it may create.
Where the owner cannot reach it, as in Docker's volumes, it runs as root, and then gives those to the owner.

A batch is copied whole or not at all. One that fails is halved, until each failure is that of one database.
"""

from __future__ import annotations

import sys
from collections import defaultdict, deque
from collections.abc import Callable, Generator, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple, NoReturn

from hasteward import Algorithm, Download, EngineContext, Place, RunFailed, Unproven, some_of, start_download
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.files.collect.shell import NEXT_PATH, QUEUE, fed_lines
from hasteward_standalone.files.collect.statuses import read_statuses

#: The limits of a batch, whose copies are in TMPDIR together. A larger database is a batch of its own.
_BATCH_BYTES = 64 * 1024 * 1024
_BATCH_DATABASES = 500
#: the exit status of `_COPY` if the cause is no single database
_NONE_POSSIBLE = 69
_HEADER_BYTES = 100
#: The user changes after the imports, because the owner may not be able to read this Python. The arguments
#: are the owner, the seconds to wait for a lock, and pairs of a URI and a copy. With a directory in place of
#: the seconds, it only says whether the owner reaches that, and each of the files that follow.
_PYTHON = """import os, sqlite3, sys
owner, wait, *names = sys.argv[1:]
user, group = map(int, owner.split(":"))
try:
    if user != os.getuid():
        os.setgroups([]), os.setgid(group), os.setuid(user)
    if not wait.isdigit():
        print(*("yes" if os.access(name, os.R_OK) and os.access(wait, os.X_OK) else "no" for name in names))
        sys.exit()
    for uri, copy in zip(names[::2], names[1::2]):
        live = sqlite3.connect(uri, timeout=int(wait), uri=True)
        live.execute("BEGIN"), live.execute("SELECT count(*) FROM sqlite_master").fetchall()
        if copy:
            target = sqlite3.connect(copy)
            target.execute("PRAGMA synchronous=OFF"), live.backup(target), target.close()
        live.rollback(), live.close()
except (OSError, sqlite3.Error) as error:
    sys.exit(str(error))
"""
#: Reads the code for the Python $1, and two lines for each database: its path, and that as a URI has it.
#: Then it finds out who runs which SQLite. The databases are numbered from 1, and are its arguments too.
#: The folder's name has the process id, so that a later run can remove what a killed one has left.
_PREPARE = rf"""die() {{ echo "$1" >&2; exit "${{2:-1}}"; }}
trap 'exit 1' TERM
next_path && python=$1 code=$p d= || exit
set --
while next_path && read -r u; do set -- "$@" "$p"; eval "path$#=\$p uri$#=\$u"; done
t=$(cd -- "${{TMPDIR:-/tmp}}" && pwd) && me=$(id -u) || exit {_NONE_POSSIBLE}
for left in "$t"/hasteward-sqlite.*.*; do
  p=${{left%.*}}
  [ -d "/proc/${{p##*.}}" ] || rm -rf -- "$left" 2>/dev/null
done
facts=$(stat -c %u:%g/%s -- "$@") && owner=${{facts%%/*}} size=0 || exit
for fact in $facts; do
  [ "${{fact%/*}}" = "$owner" ] || die "they have several owners"
  size=$((size + ${{fact#*/}}))
done
user=${{owner%:*}}
[ "$me" = "$user" ] || [ "$me" = 0 ] || die "it belongs to another user" {_NONE_POSSIBLE}
df -P -k -- "$t" |
  awk -v size="$size" '{{ sub(" /.*", "") }} NR == 2 && $(NF - 1) * 1024 < size * 1.1 {{ exit 1 }}' ||
  die "there is no space for a copy in $t (TMPDIR)"
if ! "$python" -I -c 'import sqlite3' 2>/dev/null; then
  command -v sqlite3 >/dev/null || die "neither sqlite3 nor python3 is installed there" {_NONE_POSSIBLE}
  python= setpriv="setpriv --reuid=$user --regid=${{owner#*:}} --clear-groups"
  for as in env "$setpriv" "su-exec $owner" "gosu $owner" false; do
    [ "$($as id -u 2>/dev/null)" = "$user" ] && break
  done
fi
trap 'trap "" TERM; rm -rf -- "$d"' EXIT
fresh() {{
  cd / && rm -rf -- "$d"
  d=$(mktemp -d "$t/hasteward-sqlite.$$.XXXXXX") && cd -- "$d" || exit {_NONE_POSSIBLE}
}}
reached() {{ # DIRECTORY FILE...
  [ -z "$python" ] || exec "$python" -I -c "$code" "$owner" "$@"
  exec $as sh -c 'for p; do [ -r "$p" ] && [ -x "$0" ] && echo yes || echo no; done' "$@"
}}
[ "$me" = "$user" ] || case $(reached "$t" "$@" 2>/dev/null) in
  *yes*no* | *no*yes*) die "their owner reaches only some" ;;
  *yes*) ;;
  *) fresh; : >probe && chown "$owner" probe || exit # SQLite would ignore that root may not change owners
    user=0 owner=0:0 as=env ;;
esac
"""
# shellcheck disable=SC2086,SC2154  # lists of numbers are split, and eval assigns variables
#: Prints the length of each copy on a line, and then the copies; or fails before it prints anything.
#: Only a single database waits long for a lock, and is tried in a second way.
#: If sqlite3 cannot open a file, it goes on with an empty database in memory. So it is asked for each.
_COPY = r"""wait=10 parents=
[ $# = 1 ] || wait=1 parents=--parents
take() { # NUMBER: $kept and $kept_uri are where `at_rest` puts it
  eval "db=\$path$1 uri=\$uri$1"
  kept=rest$db kept_uri=rest$uri
  [ -n "$parents" ] || kept=rest/${db##*/} kept_uri=rest/${uri##*/}
}
add() { # URI [COPY]: for `open`
  if [ -n "$python" ]; then queue "$1"; queue "$2"; return; fi
  queue ".open $1"; queue ".timeout ${wait}000"
  queue "BEGIN; SELECT count(*) >= 0 FROM sqlite_master"
  queue "SELECT file <> '' FROM pragma_database_list WHERE name = 'main'"
  [ -z "$2" ] || queue ".backup $2"
  queue ROLLBACK
}
open() {
  if [ -n "$python" ]; then "$python" -I -c "$code" "$owner" "$wait" "$@"; return; fi
  said=$(exec $as sqlite3 -batch -bail -init /dev/null :memory: "$@") || return
  case $said in '' | *0*) return 1 ;; esac
}
state() {
  trap 'exit 1' TERM
  for n; do take "$n"; queue "$db"; queue "$db-wal"; queue "$db-journal"; done
  dequeue stat -c '%n %i %s %y %z/' -- 2>/dev/null
}
at_rest() { # NUMBER...: files that do not change while they are copied are as after a crash
  before=$(state "$@") failed=
  for n; do take "$n"; queue "${kept%/*}"; done
  dequeue mkdir -p -- || exit
  for n; do
    take "$n"
    for end in '' -wal -journal; do [ ! -f "$db$end" ] || queue "$db$end"; done
  done
  queue rest
  dequeue cp -P $parents -- || failed=1
  [ "$(state "$@")" = "$before" ] || return
  [ -z "$failed" ] || exit 1
  case $before in *.000000000/* | *.000000000??????/*) # a ctime in whole seconds proves little
    for n; do take "$n"; cmp -s "$db" "$kept" || return; done ;;
  esac
  chmod -R u+w . || exit
}
attempt() { # the numbers of the databases: with a WAL in use, other live ones, and those at rest
  fresh
  [ -z "$3" ] || at_rest $3 || return
  [ "$me" = "$user" ] || chown -hR "$owner" "$d" || exit
  for n in $1; do take "$n"; add "file://$uri?mode=ro&readonly_shm=1" "$n"; eval "copy$n=$n"; done
  for n in $2; do take "$n"; add "file://$uri?mode=ro" "$n"; eval "copy$n=$n"; done
  for n in $3; do take "$n"; add "file:$kept_uri?mode=rw" ''; eval "copy$n=\$kept"; done
  dequeue open || { [ -z "$3" ] || exit 1; return 1; }
  for n in $3; do take "$n"; [ ! -s "$kept-wal" ] || die "its WAL could not be applied to the copy"; done
}
n=0 all= shared= plain= resting=
for version in $(trap 'exit 1' TERM; head -q -c 19 -- "$@" 2>/dev/null | od -An -v -tu1 |
  awk -v files=$# '{ for (i = 1; i <= NF; i++) byte[++n] = $i }
    END { for (i = 1; i <= files; i++) print byte[19 * i] + 0 }'); do
  n=$((n + 1)) all="$all $n"
  take $n
  if [ -e "$db-wal" ] && [ -e "$db-shm" ]; then shared="$shared $n"
  elif [ -e "$db-wal" ] || [ "$version" = 2 ]; then resting="$resting $n"
  else plain="$plain $n"; fi
done
[ $n = $# ] || exit 1
if [ $# != 1 ]; then
  attempt "$shared" "$plain" "$resting"
elif [ -z "$plain" ]; then
  { [ -n "$shared" ] && attempt 1 '' '' 2>/dev/null; } || attempt '' '' 1 || attempt '' 1 ''
else
  attempt '' 1 '' || { [ -s "$db-journal" ] && { attempt '' '' 1 || attempt '' 1 ''; }; }
fi || exit 1
set --
for n in $all; do eval "set -- \"\$@\" \"\$copy$n\""; done
lengths=$(stat -c %s -- "$@") && echo "$lengths" && cat -- "$@"
"""
# shellcheck shell=sh
_SCRIPT = QUEUE + _PREPARE + _COPY

_Write = Callable[[bytes], object]


class Copy(NamedTuple):
    """The `length` of a consistent copy, and the bytes of it that hold data.

    Deleted rows leave unused pages behind, as the file does not shrink.
    """

    length: int
    used: int


@dataclass(slots=True)
class Copier:
    """Copies databases into `store`, which opens the destination for a name.

    With `can_overwrite`, a name may be stored again. Otherwise a failure after the first byte is raised.
    Each name ends up in `copies`, or in `failures` with the reason.
    """

    context: EngineContext
    algorithm: Algorithm
    store: Callable[[str], AbstractContextManager[_Write]]
    can_overwrite: bool
    copies: dict[str, Copy] = field(default_factory=dict)
    failures: dict[str, str] = field(default_factory=dict)

    def copy(self, place: Place, paths: Mapping[str, str]) -> None:
        """Copy the databases that have these names, and these absolute paths in `place`."""
        for batch in self._batches(place, paths):
            self._copy_batch(place, batch, paths)

    def _batches(self, place: Place, paths: Mapping[str, str]) -> Iterator[list[str]]:
        """Yield the names in batches of one owner each."""
        statuses = read_statuses(self.context, place, paths.values()) if len(paths) > 1 else {}
        sizes_by_owner = defaultdict[tuple[int, int] | None, dict[str, int]](dict)
        for name, path in paths.items():
            status = statuses.get(path)
            sizes_by_owner[(status.uid, status.gid) if status else None][name] = status.size if status else 0
        for sizes in sizes_by_owner.values():
            batch: list[str] = []
            total = 0
            for name, size in sizes.items():
                if batch and (total + size > _BATCH_BYTES or len(batch) == _BATCH_DATABASES):
                    yield batch
                    batch, total = [], 0
                batch.append(name)
                total += size
            yield batch

    def _copy_batch(self, place: Place, names: Sequence[str], paths: Mapping[str, str]) -> None:
        """Copy a batch, or else its halves. A copy counts only when the whole stream is proven."""
        copies = {}
        has_begun = False
        try:
            batch = [paths[name] for name in names]
            with closing(_download(self.context, place, batch, self.algorithm)) as downloaded:
                for name, pieces in zip(names, downloaded, strict=True):
                    has_begun = True
                    copies[name] = self._store(name, pieces)
        except RunFailed as error:
            if error.code != "dump.failed" or (has_begun and not self.can_overwrite):
                raise
            if len(names) == 1 or error.program_status == _NONE_POSSIBLE:
                self.failures |= dict.fromkeys(names, error.program_stderr or error.message)
                return
        else:
            self.copies |= copies
            for name in names:
                self.failures.pop(name, None)
            return
        half = len(names) // 2
        self._copy_batch(place, names[:half], paths)
        self._copy_batch(place, names[half:], paths)

    def _store(self, name: str, pieces: Iterator[bytes]) -> Copy:
        header = b""
        length = 0
        with self.store(name) as write:
            for piece in pieces:
                write(piece)
                header += piece[: _HEADER_BYTES - len(header)]
                length += len(piece)
        page_size = int.from_bytes(header[16:18])
        free_pages = int.from_bytes(header[36:40])
        return Copy(length, length - free_pages * (65536 if page_size == 1 else page_size))


def _download(
    context: EngineContext, place: Place, paths: Sequence[str], algorithm: Algorithm
) -> Generator[Iterator[bytes]]:
    """Yield the bytes of each database's copy. They are proven when this iterator ends; else it raises."""
    what = f"the copy of {some_of(paths)}"
    # The script is the first line of the input, because it is too long for the URL of an exec.
    lines = [_SCRIPT, _PYTHON]
    for path in paths:
        lines += [path, Path(path).as_uri().removeprefix("file://")]
    python = sys.executable if is_here(place) else "python3"
    argv = ["sh", "-c", NEXT_PATH + 'next_path && eval "$p"', "sh", python]
    feed = fed_lines(lines)
    with start_download(context, place, argv, what=what, algorithm=algorithm, feed=feed) as started:
        yield from _Output(started, algorithm).copies(len(paths))


class _Output:
    """Cuts the output of `_COPY` into its copies."""

    def __init__(self, download: Download, algorithm: Algorithm) -> None:
        self._download = download
        self._pieces = filter(None, download.pieces(algorithm))
        self._unread = b""

    def copies(self, count: int) -> Iterator[Iterator[bytes]]:
        """Yield the bytes of each copy, which must be read before the next."""
        while self._unread.count(b"\n") < count:
            self._unread += self._more()
        *lengths, self._unread = self._unread.split(b"\n", count)
        if not all(map(bytes.isdigit, lengths)):
            self._fail()
        yield from (self._take(int(length)) for length in lengths)
        if self._unread or any(self._pieces):
            self._fail()

    def _take(self, length: int) -> Iterator[bytes]:
        while length:
            unread = self._unread or self._more()
            piece, self._unread = unread[:length], unread[length:]
            length -= len(piece)
            yield piece

    def _more(self) -> bytes:
        return next(self._pieces, b"") or self._fail()

    def _fail(self) -> NoReturn:
        deque(self._pieces, maxlen=0)  # If the proof of the stream fails too, its error says more.
        raise Unproven(
            f"{self._download.what} from {self._download.place} does not have the announced length",
            hint="check that the command prefix prints nothing; then run the same command again",
            code="proof.short",
        )
