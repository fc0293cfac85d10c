"""Finds the files of a backup that the live directories lack."""

from __future__ import annotations

import re
from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from hasteward import EngineContext, LiveData, Place, RestoreSource, download
from hasteward_standalone.files.collect.contents import contents
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.shell import PREFIX, filter_paths, measure, printable_name
from hasteward_standalone.files.collect.tar import find_tar
from hasteward_standalone.resources import saved_folders

_LIST = f"""cd -- "$1" && find . -name '{PREFIX}*' -prune -o -type f -exec stat -c '%s %Y %Z %n' {{}} +"""
#: a name may have line breaks, so it ends where the next file begins
_FILE = re.compile(r"(\d+) (-?\d+) (\d+) \.(/.*?)\n(?=\d+ -?\d+ \d+ \./|\Z)", re.DOTALL)
_HAS_NEWER_FILE = """find "$p/" -name '{prefix}*' -prune -o -type f -exec stat -c %Y {{}} + 2>/dev/null |
  (while read -r modified; do [ "$modified" -le {time} ] || exit 0; done; exit 1)"""


class _LiveFile(NamedTuple):
    """A file's size, and when its content and its inode were last changed, in seconds."""

    size: int
    modified: int
    changed: int


def compare_live(
    context: EngineContext, where: Place, source: RestoreSource, folders: Sequence[str]
) -> LiveData:
    """Compare those of `folders` that a backup has with their saved files. No content is read."""
    saved = [folder for folder in saved_folders(source.manifest) if folder in folders or not folders]
    found = {folder: _compare_folder(context, where, source, folder) for folder in saved}
    others = tuple(folder for folder, data in found.items() if data.missing or not data.is_original)
    judged = [found[folder] for folder in others] or list(found.values())
    return LiveData(
        is_empty=all(data.is_empty for data in judged),
        missing=tuple(text for data in judged for text in data.missing),
        restore={"path": others} if 0 < len(others) < len(found) else {},
        is_original=all(data.is_original for data in judged),
    )


def with_newer_files(
    context: EngineContext, where: Place, source: RestoreSource, folders: Sequence[str]
) -> list[str]:
    """Return those of `folders` that have a file which was modified after the backup."""
    test = _HAS_NEWER_FILE.format(prefix=PREFIX, time=_end_of(source))
    return list(filter_paths(context, where, test, "/", folders))


def _end_of(source: RestoreSource) -> int:
    return int(datetime.fromisoformat(source.manifest.finished).timestamp())


def _compare_folder(context: EngineContext, where: Place, source: RestoreSource, folder: str) -> LiveData:
    """Compare one directory. A file that is older than the saved one counts as missing.

    A directory has no identifier. It is the original if a saved file has been in it since before the backup,
    which no copy or installer can feign, because they give a file a new inode. It is as good as the original
    if no saved file has changed.
    """
    if measure(context, where, folder, sized=False).obstacle in {"absent", "empty"}:
        return LiveData(is_empty=True, missing=(f"the files of {folder}",))
    live = _live_files(context, where, folder)
    backed_up = _end_of(source)
    missing = []
    has_old_inode = False
    has_changes = False
    for item in contents(source, (folder,), recursive=True).items:
        if item.kind != "file" or item.modified is None:
            continue
        file = live.get(item.place[0])
        modified = int(item.modified.timestamp())
        if file is None or file.modified < modified:
            missing.append(printable_name(item.place[0]))
        elif (file.modified, file.size) == (modified, item.size):
            has_old_inode |= file.changed <= backed_up
        else:
            has_changes = True
    is_original = has_old_inode or not (has_changes or missing)
    return LiveData(is_empty=False, missing=tuple(missing), is_original=is_original)


def _live_files(context: EngineContext, where: Place, folder: str) -> dict[str, _LiveFile]:
    """Return the regular files below `folder` by their absolute paths."""
    output = bytearray()
    what = f"the list of the files in {folder}"
    algorithm = find_tar(context, where).algorithm
    download(context, where, reading_argv(_LIST, folder), output.extend, what=what, algorithm=algorithm)
    listed = _FILE.findall(output.decode("utf-8", "surrogateescape"))
    return {folder + name: _LiveFile(*map(int, numbers)) for *numbers, name in listed}
