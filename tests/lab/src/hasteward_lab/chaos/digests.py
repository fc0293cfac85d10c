"""Digests of all files on a PVC, read from the host, to detect any change."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward_lab.api.resources import CLAIMS

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.volumes import Volumes


def paths(store: Store, volumes: Volumes, namespace: str) -> dict[str, Path]:
    """Return the host path of each PVC in a namespace, by name, if that path exists."""
    names = [claim["metadata"]["name"] for claim in store.listing(CLAIMS, namespace)]
    host_paths = {name: volumes.path(namespace, name) for name in names}
    return {name: path for name, path in host_paths.items() if path.exists()}


def of_claims(claims: dict[str, Path]) -> dict[str, str]:
    """Map each `pvc/path` to a file's digest, a link's target, or "" for a directory."""
    digests = {}
    for claim, root in claims.items():
        for path in sorted(root.rglob("*")):
            digests[f"{claim}/{path.relative_to(root)}"] = _digest(path)
    return digests


def _digest(path: Path) -> str:
    """Return a file's digest, a link's target, "gone" if the file vanishes meanwhile, or else ""."""
    try:
        if path.is_symlink():
            return f"-> {path.readlink()}"
        if not path.is_file():
            return ""
        with path.open("rb") as stream:
            return hashlib.file_digest(stream, "blake2b").hexdigest()
    except FileNotFoundError:
        return "gone"
