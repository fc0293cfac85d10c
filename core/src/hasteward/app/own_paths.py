"""Find the files that hasteward itself needs on this machine, for `EngineContext.own_paths`."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import sys
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from hasteward.adapters.xdg import BELOW_HOME
from hasteward.ports.request import PasswordCommand, PasswordFile, RepositoryRequest

#: a setting or variable whose name has one of these endings holds a path
_PATH_SUFFIXES = ("_file", "_ca", "cacert", "backups_path", "kubeconfig", "cache_dir")


def paths_in_settings(settings: Iterable[tuple[str, object]]) -> Iterator[str]:
    """Yield the paths in the values of settings, including nested tables.

    For a command such as ``cat FILE``, these are the arguments that are existing files.
    """
    for name, value in settings:
        if isinstance(value, Mapping):
            yield from paths_in_settings(value.items())
        elif name.endswith(_PATH_SUFFIXES) and isinstance(value, str):
            yield value.removeprefix("local:")
        elif name.endswith("_command") and isinstance(value, str | list | tuple):
            with contextlib.suppress(ValueError):
                words = shlex.split(value) if isinstance(value, str) else map(str, value)
                yield from filter(os.path.isfile, words)


def own_paths(named: Iterable[str], repositories: Iterable[RepositoryRequest]) -> list[str]:
    """Return the existing paths that hasteward itself needs, absolute and sorted.

    These are `named`, the paths in environment variables, the repositories and their password files, the
    default directories, the restic program and the virtual environment.
    """
    from hasteward.config.file import SYSTEM_FILE

    variables = [(name.lower(), value) for name, value in os.environ.items()]
    own_variables = [(name, value) for name, value in variables if name.startswith(("hasteward_", "restic_"))]
    paths = [*named, *paths_in_settings(own_variables)]
    for repository in repositories:
        paths.append(repository.location.removeprefix("local:"))
        if isinstance(repository.password, PasswordFile):
            paths.append(repository.password.name)
        elif isinstance(repository.password, PasswordCommand):
            paths += filter(os.path.isfile, repository.password.argv)
    homes = {
        kind: os.environ.get(f"XDG_{kind}_HOME") or f"~/{default}" for kind, default in BELOW_HOME.items()
    }
    paths += [f"{home}/hasteward" for home in homes.values()]
    paths += [f"{homes['CACHE']}/restic", str(SYSTEM_FILE)]
    if restic := shutil.which("restic"):
        paths.append(restic)
    if sys.prefix != sys.base_prefix:
        paths.append(sys.prefix)
    existing = filter(os.path.lexists, map(os.path.expanduser, paths))
    return sorted({str(Path(path).absolute()) for path in existing})
