"""Looks at the paths of a backup that are files. Like a directory, a file is found through symbolic links."""

from __future__ import annotations

import posixpath
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from hasteward import EngineContext, InvalidInput, Place, RunFailed, located
from hasteward_standalone.collect.location import is_here
from hasteward_standalone.files.collect import sqlite
from hasteward_standalone.files.collect.acl import acl_owners
from hasteward_standalone.files.collect.listing import FileStatus
from hasteward_standalone.files.collect.shell import (
    ask_about_paths,
    filter_paths,
    printable_name,
    resolve_links,
)
from hasteward_standalone.files.dump.changes import Changes

# shellcheck shell=sh
# shellcheck disable=SC2154  # `ask_about_paths` sets $p
#: Prints the time and then the fields of `FileStatus`; in an image without stat, only the size.
_STATUS = """[ -f "$p" ] && date +%s && { stat -c '%f %s %Y %Z %i' "$p" || echo "0 $(wc -c <"$p") 0 0 0"; }"""
#: the sidecars of SQLite that hold commits
_LOGS = ("-wal", "-journal")


@dataclass(slots=True)
class SingleFile:
    """The file that the user has named as `path`. It is at `real`, and had `status` at `time`."""

    path: str
    real: str
    status: FileStatus
    time: int
    is_database: bool = False
    #: the suffixes of its SQLite logs; an encrypted database has them too
    logs: list[str] = field(default_factory=list)
    owners: set[tuple[int, int]] = field(default_factory=set)

    @property
    def folder(self) -> str:
        """The directory that has the file."""
        return posixpath.dirname(self.real)

    @property
    def name(self) -> str:
        """The name of the file in `folder`."""
        return posixpath.basename(self.real)


def find_single_files(context: EngineContext, where: Place, paths: Sequence[str]) -> dict[str, str]:
    """Return the real path of each of the `paths` that is a file. Raise InvalidInput if one is unfit."""
    kinds = ask_about_paths(context, where, '[ -f "$p" ] && printf file', paths)
    files = [path for path, kind in zip(paths, kinds, strict=True) if kind]
    if not files:
        return {}
    real = dict(zip(paths, resolve_links(context, where, paths), strict=True))
    for path in files:
        if posixpath.dirname(real[path]) == "/":
            raise InvalidInput(
                f"{real[path]} {located(where)} is directly in /, where a restore could not put it back",
                hint="move the file into a directory",
                code="option.invalid",
            )
        if printable_name(real[path]) != real[path]:
            raise InvalidInput(
                f"--path {path} leads to {printable_name(real[path])}, which is not UTF-8",
                hint="name a directory above it, or rename it",
                code="option.invalid",
            )
        require_apart(path, real[path], [real[other] for other in paths if other != path])
    return {path: real[path] for path in files}


def require_apart(path: str, real: str, others: Collection[str]) -> None:
    """Raise InvalidInput if the file `path`, which is at `real`, is one of the `others` or lies in one."""
    for other in others:
        if f"{real}/".startswith(f"{other}/"):
            raise InvalidInput(
                f"--path {path} leads to {real}, which another --path covers already",
                hint=f"leave out --path {path}",
                code="option.invalid",
            )


def look_at(context: EngineContext, where: Place, path: str, real: str) -> SingleFile:
    """Return the present status of a file. Raise RunFailed if it has gone."""
    (answer,) = ask_about_paths(context, where, _STATUS, [real])
    if not answer:
        raise vanished_error(path, where)
    time, mode, *numbers = answer.split()
    size, mtime, ctime, inode = map(int, numbers)
    status = FileStatus(posixpath.basename(real), int(mode, 16), size, mtime, ctime, inode)
    return SingleFile(path, real, status, int(time))


def survey_files(
    context: EngineContext, where: Place, real: Mapping[str, str], changes: Changes, *, databases: bool
) -> list[SingleFile]:
    """Return the files before their backup, and note them in `changes`. `real` has their real paths."""
    files = [_survey(context, where, path, real[path], databases=databases) for path in real]
    for file in files:
        changes.add_before(file.folder, file.status, file.time)
    return files


def _survey(context: EngineContext, where: Place, path: str, real: str, *, databases: bool) -> SingleFile:
    """Return a file with what SQLite needs of it. Without `databases`, it gets no consistent copy."""
    file = look_at(context, where, path, real)
    if databases and sqlite.may_be_database(file.status.size):
        file.is_database = bool(sqlite.remote_databases_among(context, where, file.folder, [file.name]))
    logs = list(
        filter_paths(context, where, '[ -f "./$p" ]', file.folder, [file.name + log for log in _LOGS])
    )
    if logs and any(sqlite.recognize_databases(context, where, file.folder, [file.name])):
        file.logs = [log.removeprefix(file.name) for log in logs]
    if is_here(where):
        try:
            status = Path(real).stat()
        except OSError as error:
            raise vanished_error(path, where) from error
        file.owners = {(status.st_uid, status.st_gid), *acl_owners(real, status)}
    return file


def vanished_error(path: str, where: Place) -> RunFailed:
    """Return the error for a named file that a backup would lack."""
    return RunFailed(
        f"{path} {located(where)} has gone during the backup",
        hint="run the same command again",
        code="files.absent",
    )
