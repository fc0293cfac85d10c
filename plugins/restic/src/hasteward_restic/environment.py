"""The environment variables and the cache of restic."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path

from hasteward.adapters.folders import is_writable_or_creatable
from hasteward.adapters.xdg import xdg_path
from hasteward_restic.disk import space_at
from hasteward_restic.free_space import PACK_BYTES, shortage
from hasteward_restic.stores.variables import ALL_CREDENTIALS, for_backend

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
