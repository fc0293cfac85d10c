"""Finds the ACLs, extended attributes and capabilities that another tar than GNU's would leave out."""

from __future__ import annotations

import sys

from hasteward import EngineContext, HostRef, Place, capture
from hasteward_standalone.files.collect.host_path import host_folder
from hasteward_standalone.files.collect.scripts import reading_argv
from hasteward_standalone.files.collect.shell import PREFIX

#: Prints the paths that have an attribute which GNU tar saves. It fails if a folder cannot be read.
_PYTHON = f"""import os, sys
kept = ("user.", "trusted.", "system.posix_acl_", "security.capability")
def fail(error):
    if not isinstance(error, FileNotFoundError):
        raise error
os.chdir(sys.argv[1])
only = os.fsencode(sys.argv[2])
for folder, folders, files in [(b".", [], [only])] if only else os.walk(b".", onerror=fail):
    folders[:] = [name for name in folders if not name.startswith((b"{PREFIX}", b"lost+found"))]
    for path in (folder, *(folder + b"/" + name for name in files)):
        try:
            names = os.listxattr(path, follow_symlinks=False)
        except OSError:
            continue
        if any(name.startswith(kept) for name in names):
            sys.stdout.buffer.write(path + b"\\0")
"""
_RUN = '"$1" -I -S -c "$2" "$3" "$4"'


def files_with_attributes(
    context: EngineContext, where: Place, folder: str, only: str = ""
) -> list[str] | None:
    """Return the relative paths in `folder` that have such attributes; "" is the directory itself.

    That takes Python in `where`, or a container's volume that this machine reaches. Otherwise return None.
    With `only`, just that file is looked at.
    """
    answer = capture(context, where, reading_argv(_RUN, "python3", _PYTHON, folder, only))
    # A volume's parent directory is not the same on the host, so the directory is named by its entry ".".
    if answer.exit_status != 0 and (path := host_folder(context, where, folder)):
        answer = capture(context, HostRef(), reading_argv(_RUN, sys.executable, _PYTHON, path, only))
    if answer.exit_status != 0:
        return None
    paths = [path[len("./") :] for path in answer.stdout.decode("utf-8", "surrogateescape").split("\0")[:-1]]
    return [path for path in paths if only in {"", path}]
