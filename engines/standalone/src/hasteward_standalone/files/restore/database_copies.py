"""Gives extracted SQLite databases the content of their consistent copies, all with one tar.

tar writes each file in place, so that it keeps its hard links and attributes. The headers repeat the owner,
mode and time that the files and their directories have.
"""

from __future__ import annotations

import stat
import tarfile
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass

from hasteward import EngineContext, Place, Suggestion, Unproven
from hasteward_standalone.files.collect.backup import END_OF_TAR, Chunks, TarEntry
from hasteward_standalone.files.collect.shell import NEXT_PATH, QUEUE
from hasteward_standalone.files.collect.statuses import Status, read_statuses
from hasteward_standalone.files.plan.scope import all_ancestors, ancestors, parent

#: Makes the databases on its input and their directories writable in the folder $1, and deletes the sidecars.
CLEAR = (
    NEXT_PATH
    + QUEUE
    + """cd -- "$1" || exit
clear() {
  chmod u+w -- "$@" || return
  for e; do
    for end in -wal -shm -journal; do
      [ -d "$e" ] || { [ ! -e "$e$end" ] && [ ! -L "$e$end" ]; } || queue "$e$end"
      ! full || dequeue rm -f -- || return
    done
  done
  dequeue rm -f --
}
while next_path; do
  queue "./$p"
  ! full || dequeue clear || exit
done
dequeue clear
"""
)
#: Extracts its input over the files in the folder $1. The digest needs the padding after the tar's end too.
OVERWRITE = """trap : TERM
unset TAR_OPTIONS
cd -- "$1" || exit
set --
! tar --help 2>&1 | grep -q -- --overwrite || set -- --overwrite
tar "$@" --numeric-owner -xpf - && exec cat >/dev/null"""


@dataclass(frozen=True, slots=True)
class ExtractedDatabases:
    """The `statuses` of the databases in a folder, and of their directories, by relative path."""

    statuses: Mapping[str, Status]

    @classmethod
    def read(
        cls, context: EngineContext, where: Place, folder: str, paths: Collection[str]
    ) -> ExtractedDatabases:
        """Look at the databases. One is passed over if it was deleted or became a link before it was saved.

        `folder` MUST be closed to other users until the tar is extracted, or they could put a link in.
        """
        full = {path: f"{folder}/{path}".removesuffix("/") for path in ("", *paths, *all_ancestors(paths))}
        found = read_statuses(context, where, full.values())
        kinds = {path: stat.S_IFMT(found[name].mode) for path, name in full.items() if name in found}
        statuses: dict[str, Status] = {}
        for path in paths:
            if kinds.get(path) == stat.S_IFREG and all(
                kinds.get(up) == stat.S_IFDIR for up in ancestors(path)
            ):
                statuses |= {entry: found[full[entry]] for entry in (parent(path), path)}
        return cls(statuses)

    def tar(self, copies: Iterable[tuple[str, int, Chunks]]) -> Chunks:
        """Yield the tar for `OVERWRITE`, given the relative path, the length and the bytes of each copy."""
        for path, length, chunks in copies:
            content = _exactly(path, length, chunks)
            if path in self.statuses:
                yield from self._entry(path, tarfile.REGTYPE, length, content).packed(".")
            else:
                yield from (b"" for _ in content)
        # The directories come last, because they may be read-only.
        for path, status in self.statuses.items():
            if stat.S_ISDIR(status.mode):
                yield from self._entry(path, tarfile.DIRTYPE, 0, ()).packed(".")
        yield END_OF_TAR

    def _entry(self, path: str, kind: bytes, length: int, content: Chunks) -> TarEntry:
        status = self.statuses[path]
        header = tarfile.TarInfo()
        header.type = kind
        header.size = length
        header.mode = stat.S_IMODE(status.mode)
        header.uid = status.uid
        header.gid = status.gid
        header.mtime = int(status.mtime)
        header.pax_headers = {"mtime": f"{status.mtime:f}"}
        return TarEntry(path, "", header, content)


def _exactly(path: str, length: int, chunks: Chunks) -> Iterator[bytes | memoryview]:
    """Yield the `chunks` of a copy. Raise Unproven unless they have `length` bytes, as its header says."""
    for chunk in chunks:
        length -= len(chunk)
        if length < 0:
            break
        yield chunk
    if length:
        raise Unproven(
            f"the copy of {path} does not have the length that the manifest gives",
            hint=Suggestion("get backups") + "   # select another snapshot",
            code="proof.section",
        )
