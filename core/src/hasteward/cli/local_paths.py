"""Find the settings that name a file or a directory on this machine."""

from __future__ import annotations

import os
from pathlib import Path

from hasteward.adapters.location import local_path
from hasteward.config.resolve import Origin, Resolved, Settings

#: the files that hasteward itself reads, besides those with `is_path`; others are where the database is
_OWN_PATHS = {"config", "kubeconfig", "directory", "tokens_file", "secret_file", "unseal_keys"}


def local_paths(given: Resolved, settings: Settings) -> list[Path]:
    """Return the paths on this machine that a setting names."""
    setting = given.setting
    text = str(given.value)
    if not setting.has_flag or text in {"", "-"}:
        return []
    if setting.name == "backups_path":
        tables = settings.file.tables.get("repositories")
        is_name = text.startswith("kubernetes:") or (isinstance(tables, dict) and text in tables)
        path = None if is_name else local_path(text)
        return [path] if path else []
    if setting.name == "kubeconfig":
        return [Path(name) for name in text.split(os.pathsep) if name]
    # With an empty --via, the database is on this machine, and so are the paths in an engine's options.
    is_local = "via" in settings and settings.resolved("via").value == ""
    if setting.is_path or setting.name in _OWN_PATHS or (is_local and setting.metavar in {"FILE", "DIR"}):
        return list(map(Path, settings.items(setting.name) or [text]))
    return []


def is_relative_variable(given: Resolved, settings: Settings) -> bool:
    """Return whether a variable gives a relative path, which names something else in another directory."""
    paths = local_paths(given, settings) if given.origin is Origin.ENVIRONMENT and given.value else []
    return len(paths) == 1 and not str(paths[0]).startswith(("/", "~"))
