"""Finds SQLite databases."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator, Sequence

from hasteward import EngineContext, Place, RunFailed, capture, located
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
        raise RunFailed(
            f"{folder} {located(where)} cannot be read: {answer.stderr.strip()}", code="files.unread"
        )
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
