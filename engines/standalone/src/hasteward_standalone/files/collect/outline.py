"""The subdirectories of a saved directory: which were moved, and which a database server is using."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from hasteward import Algorithm, EngineContext, Place, download
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.shell import PREFIX, filter_paths

#: a file that every data directory has, and the ``--db-type`` of its server
SERVER_FILES = {"PG_VERSION": "postgres", "ibdata1": "mysql", "WiredTiger": "mongo"}
#: Tests whether the server with the marker file $p still runs, or crashed. A clean shutdown removes or
#: empties the file $f beside it.
_IN_USE = """case $p in
  */PG_VERSION) f=postmaster.pid ;; */ibdata1) f=ibtmp1 ;; */WiredTiger) f=mongod.lock ;;
esac
[ -f "$p" ] && [ -s "${p%/*}/$f" ]"""
_HAS_OLDER_FILE = """find "$p" -type f -exec stat -c %Z {{}} + 2>/dev/null |
  (while read -r changed; do [ "$changed" -ge {time} ] || exit 0; done; exit 1)"""
#: minimal images lack find, so the directory itself is looked at without it
_LIST = f"""cd -- "$1" || exit
below() {{ find . -name '{PREFIX}*' -prune -o "$@" 2>/dev/null; }}
date +%s; printf '\\0'
below -type d -exec stat -c '%d:%i %n' {{}} +; printf '\\0'
for f in {" ".join(SERVER_FILES)}; do [ ! -f $f ] || echo ./$f; done
below \\( -name {" -o -name ".join(SERVER_FILES)} \\) -print
exit 0"""
_LINE = re.compile(r"^(?:(\S+) )?\./(.+)$", re.MULTILINE)


@dataclass(slots=True)
class Outline:
    """The structure of a directory at `time`, which is in seconds on the directory's machine.

    `inodes` maps the absolute path of each subdirectory to ``device:inode``. `server_files` are the absolute
    paths of files that mark a database's data directory. `links` are relative, and only known for a directory
    of this machine. Excluded paths are left out.
    """

    time: int = 0
    inodes: dict[str, str] = field(default_factory=dict)
    server_files: set[str] = field(default_factory=set)
    links: list[str] = field(default_factory=list)
    #: its pipes and devices, like `links`
    devices: list[str] = field(default_factory=list)
    #: the uids and gids of its files, folders and links
    owners: set[tuple[int, int]] = field(default_factory=set)


def read_outline(
    context: EngineContext, where: Place, folder: str, exclude: Patterns, algorithm: Algorithm
) -> Outline:
    """Read the subdirectories and database server files of a directory that is saved as a tar.

    The outline reveals running servers, and folders that are moved during the backup. For a directory that
    restic reads itself, `local_files` fills it instead.
    """

    def inodes_by_path(lines: str) -> dict[str, str]:
        """Parse lines such as ``2049:131 ./uploads``, whose inode is optional. Skip excluded paths."""
        return {
            f"{folder}/{path}": inode for inode, path in _LINE.findall(lines) if not exclude.matches(path)
        }

    output = bytearray()
    argv = reading_argv(_LIST, folder)
    download(context, where, argv, output.extend, what=f"the folders of {folder}", algorithm=algorithm)
    time, directories, server_files = output.decode("utf-8", "surrogateescape").split("\0")
    return Outline(int(time or 0), inodes_by_path(directories), set(inodes_by_path(server_files)))


def moved_folders(
    context: EngineContext, where: Place, before: Sequence[Outline], after: Sequence[Outline]
) -> list[str]:
    """Return the new paths of the folders that were renamed during a backup, which may have missed them.

    A rename shows as an inode from `before` the backup that has another path `after` it. But a new folder
    often reuses the inode of a deleted folder, so a folder counts only if it has a file older than the
    backup.
    """
    earlier: dict[str, str] = {}
    for outline in before:
        earlier |= outline.inodes
    known_inodes = set(earlier.values())
    renamed = set()
    for outline in after:
        for path, inode in outline.inodes.items():
            if inode in known_inodes and earlier.get(path) != inode:
                renamed.add(path)
    outermost = sorted(path for path in renamed if path.rpartition("/")[0] not in renamed)
    return list(filter_paths(context, where, _HAS_OLDER_FILE.format(time=before[0].time), "/", outermost))


def live_servers(context: EngineContext, where: Place, outline: Outline) -> Iterator[tuple[str, str]]:
    """Yield the data directory and the ``--db-type`` of each server that was not shut down.

    A copy of such a database server's files may be inconsistent.
    """
    for file in map(PurePosixPath, filter_paths(context, where, _IN_USE, "/", sorted(outline.server_files))):
        yield str(file.parent), SERVER_FILES[file.name]
