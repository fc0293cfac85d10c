"""The environment variables, cache and temporary directory of restic."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Mapping
from pathlib import Path

from hasteward.adapters.restic.disk import space_at
from hasteward.adapters.stores.variables import ALL_CREDENTIALS, for_backend
from hasteward.domain.backups.space import PACK_BYTES, shortage
from hasteward.domain.errors import DependencyError
from hasteward.kit.xdg import xdg_path

#: a backend's credentials are passed on even if one of them equals the repository's password
_BACKENDS = ("RESTIC_", *ALL_CREDENTIALS)


def child_environment(given: Mapping[str, str], location: str, password: str) -> dict[str, str]:
    """Return the environment in which restic runs for the repository at `location`.

    Restic gets the password through a pipe, so any variable with that value is removed. The exception is a
    backend's credential that happens to have the same value.
    """
    environment = {
        name: value
        for name, value in for_backend(given).items()
        if value.strip() != password.strip() or name.startswith(_BACKENDS)
    }
    # restic takes what precedes a colon for a backend, even after "./"
    is_mistakable = location.startswith("./") and ":" in location
    environment["RESTIC_REPOSITORY"] = f"local:{location}" if is_mistakable else location
    environment["RESTIC_PROGRESS_FPS"] = "0.1"
    # restic reads --time in its local time zone
    environment["TZ"] = "UTC"
    environment.setdefault("PATH", os.defpath)
    return environment


def cache_usable(environment: Mapping[str, str]) -> bool:
    """Return whether restic can use a cache; if not, it needs --no-cache.

    There is no cache without HOME, as in a scratch image. A cache on a full disk is unusable too, because
    restic cannot read a file that it cannot put into the cache.
    """
    configured = environment.get("RESTIC_CACHE_DIR")
    cache = Path(configured) if configured else xdg_path(environment, "CACHE", "restic")
    if cache is None:
        return False
    is_full = _is_disk_full(cache)
    return is_writable_or_creatable(cache) and not is_full


def _is_disk_full(directory: Path) -> bool:
    """Return whether the file system of a directory, which need not exist yet, has no room for a pack."""
    for candidate in (directory, *directory.parents):
        if space := space_at(candidate):
            return bool(shortage(space, PACK_BYTES))
    return False


def is_writable_or_creatable(directory: Path) -> bool:
    """Return whether the directory is writable, or can be created."""
    for candidate in (directory, *directory.parents):
        if candidate.exists():
            return candidate.is_dir() and os.access(candidate, os.W_OK | os.X_OK)
    return False


def lock_folder(environment: Mapping[str, str]) -> Path:
    """Return the folder of our lock files: in the state directory, or a temporary one if that is unusable."""
    folder = xdg_path(environment, "STATE", "hasteward/locks")
    if folder is not None and is_writable_or_creatable(folder):
        return folder
    return Path(temporary_directory(environment), f"hasteward-{os.getuid()}", "locks")


def temporary_directory(environment: Mapping[str, str]) -> str:
    """Return a writable directory for restic's temporary files, even in an image without /tmp."""
    candidates = [environment.get("TMPDIR", "/tmp"), "/tmp", "/var/tmp"]  # noqa: S108 (restic's own default)
    candidates += [
        environment[name] for name in ("RESTIC_CACHE_DIR", "XDG_CACHE_HOME") if name in environment
    ]
    candidates += ["/dev/shm"]  # noqa: S108 (the last resort: memory)
    for directory in candidates:
        try:
            with tempfile.TemporaryFile(dir=directory):
                return directory
        except OSError:
            continue
    raise DependencyError(
        "there is no writable directory for temporary files, which restic needs for a backup",
        hint="set TMPDIR to a directory that can be written",
        code="restic.no_temp",
    )
