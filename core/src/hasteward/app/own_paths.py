"""What hasteward itself needs on this machine, for `EngineContext.own_paths`."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import sys
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from hasteward.ports.request import PasswordCommand, PasswordFile, RepositoryRequest

_HOMES = {"CONFIG": ".config", "STATE": ".local/state", "CACHE": ".cache", "DATA": ".local/share"}
#: how the names of settings and variables end whose value is a path
_PATHS = ("_file", "_ca", "cacert", "backups_path", "kubeconfig", "cache_dir")


def named_in(settings: Iterable[tuple[str, object]]) -> Iterator[str]:
    """The paths in settings, and in tables of them. Of a command, such as ``cat FILE``, its files."""
    for name, value in settings:
        if isinstance(value, Mapping):
            yield from named_in(value.items())
        elif name.endswith(_PATHS) and isinstance(value, str):
            yield value.removeprefix("local:")
        elif name.endswith("_command") and isinstance(value, str | list | tuple):
            with contextlib.suppress(ValueError):
                words = shlex.split(value) if isinstance(value, str) else map(str, value)
                yield from filter(os.path.isfile, words)


def own_paths(named: Iterable[str], repositories: Iterable[RepositoryRequest]) -> list[str]:
    """Those that exist now: of `named`, of `repositories`, of the environment, and the usual places."""
    from hasteward.config.file import SYSTEM_FILE

    variables = ((name.lower(), value) for name, value in os.environ.items())
    paths = [*named, *named_in(pair for pair in variables if pair[0].startswith(("hasteward_", "restic_")))]
    for repository in repositories:
        paths.append(repository.location.removeprefix("local:"))
        if isinstance(repository.password, PasswordFile):
            paths.append(repository.password.name)
        elif isinstance(repository.password, PasswordCommand):
            paths += filter(os.path.isfile, repository.password.argv)
    homes = {kind: os.environ.get(f"XDG_{kind}_HOME") or f"~/{usual}" for kind, usual in _HOMES.items()}
    paths += [*(f"{home}/hasteward" for home in homes.values()), f"{homes['CACHE']}/restic", str(SYSTEM_FILE)]
    paths += [shutil.which("restic") or "", sys.prefix if sys.prefix != sys.base_prefix else ""]
    existing = filter(os.path.lexists, map(os.path.expanduser, paths))
    return sorted({str(Path(path).absolute()) for path in existing})
