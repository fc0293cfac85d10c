"""Finds the files of a backup that the live directories lack."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from hasteward import EngineContext, LiveData, LostData, Place, RestoreSource, download
from hasteward_standalone.files.collect.backup import DirectoryBackup
from hasteward_standalone.files.collect.contents import contents
from hasteward_standalone.files.collect.parents import from_top
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.shell import PREFIX, filter_paths, measure, printable_name
from hasteward_standalone.files.collect.tar import find_tar
from hasteward_standalone.resources import saved_folders

_LIST = f"""[ -d "$1" ] || exec stat -L -c '%s %Y %Z %W ./' -- "$1"
cd -- "$1" && find . -name '{PREFIX}*' -prune -o -type f -exec stat -c '%s %Y %Z %W %n' {{}} +"""
#: a name may have line breaks, so it ends where the next file begins
_FILE = re.compile(r"(\d+) (-?\d+) (\d+) (\S+) \.(/.*?)\n(?=\d+ -?\d+ \d+ \S+ \./|\Z)", re.DOTALL)
_HAS_NEWER_FILE = """[ ! -d "$p" ] || p=$p/
find "$p" -name '{prefix}*' -prune -o -type f -exec stat -c %Y {{}} + 2>/dev/null |
  (while read -r modified; do [ "$modified" -le {time} ] || exit 0; done; exit 1)"""
_IS_GONE = '[ ! -e "$p" ] && [ ! -L "$p" ]'


class _LiveFile(NamedTuple):
    """A file's size, and when its content and its inode were last changed, in seconds.

    `created` is the time of its inode's birth, or else of its last change if ``stat`` does not tell.
    """

    size: int
    modified: int
    changed: int
    created: int


def compare_live(
    context: EngineContext,
    where: Place,
    source: RestoreSource,
    folders: Sequence[str],
    may_be_empty: Sequence[str] = (),
) -> LiveData:
    """Compare those of `folders` that a backup has with their saved files. No content is read."""
    saved = [folder for folder in saved_folders(source.manifest) if folder in folders or not folders]
    found = {
        folder: _compare_folder(context, where, source, folder, may_be_empty=folder in may_be_empty)
        for folder in saved
    }
    others = tuple(folder for folder, data in found.items() if data.missing or not data.is_original)
    judged = [found[folder] for folder in others] or list(found.values())
    return LiveData(
        is_empty=all(data.is_empty for data in judged),
        missing=tuple(text for data in judged for text in data.missing),
        restore={"path": others} if 0 < len(others) < len(found) else {},
        is_original=all(data.is_original for data in judged),
        losses=tuple(loss for data in found.values() for loss in data.losses),
        new_files={path: size for data in found.values() for path, size in data.new_files.items()},
    )


def with_newer_files(
    context: EngineContext, where: Place, source: RestoreSource, folders: Sequence[str]
) -> list[str]:
    """Return those of `folders` that have a file which was modified after the backup."""
    test = _HAS_NEWER_FILE.format(prefix=PREFIX, time=_end_of(source))
    return list(filter_paths(context, where, test, "/", folders))


def _end_of(source: RestoreSource) -> int:
    return int(datetime.fromisoformat(source.manifest.finished).timestamp())


def _compare_folder(
    context: EngineContext, where: Place, source: RestoreSource, folder: str, *, may_be_empty: bool
) -> LiveData:
    """Compare one directory. If a file is older than the saved one, all of it may be an older copy.

    A directory has no identifier. It is the original if a saved file has been in it since before the backup,
    which no copy or installer can feign, because they give a file a new inode. It is as good as the original
    if no saved file has changed.
    """
    obstacle = measure(context, where, folder, sized=False).obstacle
    is_file = folder in DirectoryBackup(source).files
    if obstacle == "empty" and may_be_empty:
        return LiveData(is_empty=False, is_original=True)
    if obstacle in {"absent", "empty"}:
        return LiveData(is_empty=True, missing=(folder if is_file else f"the files of {folder}",))
    live = _live_files(context, where, folder)
    backed_up = _end_of(source)
    new_files = {path: file.size for path, file in live.items() if file.changed >= backed_up}
    older = []
    losses = []
    has_old_inode = False
    has_changes = False
    for item in contents(source, (folder,), recursive=True).items:
        path = item.place[0]
        if (
            item.kind != "file"
            or item.modified is None
            or (item.restore is None and path.endswith(("-wal", "-shm", "-journal")))
        ):
            continue
        file = live.get(path)
        saved = (int(item.modified.timestamp()), item.size or 0)
        if file is None:
            losses.append(LostData("file", folder, path, item.size or 0, None))
            continue
        has_old_inode |= file.created <= backed_up and (file.created < backed_up or file.modified == saved[0])
        if (file.modified, file.size) == saved:
            new_files.pop(path, None)
            continue
        has_changes = True
        # SQLite may have most of a database in its write-ahead log.
        size = file.size + (wal.size if (wal := live.get(f"{path}-wal")) else 0)
        if file.modified < saved[0]:
            older.append(printable_name(path))
        elif size < saved[1]:
            losses.append(LostData("file", folder, path, saved[1], size))
    is_original = has_old_inode or not (has_changes or losses)
    if older or not is_original:
        gone = (printable_name(loss.name) for loss in losses if loss.after is None)
        return LiveData(is_empty=False, missing=(*older, *gone), is_original=is_original)
    losses = _with_gone_directories(context, where, folder, losses)
    return LiveData(is_empty=False, is_original=True, losses=tuple(losses), new_files=new_files)


def _with_gone_directories(
    context: EngineContext, where: Place, folder: str, losses: Sequence[LostData]
) -> list[LostData]:
    """Add each directory that has gone with its files, so that its links and empty files come back too.

    Its name ends with a slash. Its files stay listed, because an older backup may have others.
    """
    depth = len(from_top(folder))
    parents = {loss.name: from_top(loss.name)[depth:-1] for loss in losses if loss.after is None}
    candidates = sorted({parent for above in parents.values() for parent in above})
    gone = set(filter_paths(context, where, _IS_GONE, "/", candidates)) if candidates else set()
    sizes: Counter[str] = Counter()
    for loss in losses:
        if top := next((parent for parent in parents.get(loss.name, ()) if parent in gone), ""):
            sizes[top] += loss.before
    return [*(LostData("file", folder, f"{top}/", size, None) for top, size in sizes.items()), *losses]


def _live_files(context: EngineContext, where: Place, folder: str) -> dict[str, _LiveFile]:
    """Return the regular files below `folder`, or a single file, by their absolute paths."""
    output = bytearray()
    what = f"the list of the files in {folder}"
    algorithm = find_tar(context, where).algorithm
    download(context, where, reading_argv(_LIST, folder), output.extend, what=what, algorithm=algorithm)
    listed = _FILE.findall(output.decode("utf-8", "surrogateescape"))
    files = {}
    for size, modified, changed, born, name in listed:
        created = born if born.isdigit() and int(born) else changed
        files[folder + name.removesuffix("/")] = _LiveFile(
            int(size), int(modified), int(changed), int(created)
        )
    return files
