"""Reversible damage to the files on a pod's volumes. The pod need not run."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from hasteward_lab.kubelet.volumes import Volumes

Object = dict[str, Any]
_MAX_SYMLINKS = 8


@dataclass(frozen=True)
class Kept:
    """The backup copy of a file or directory."""

    where: Path
    copy: Path


class Files:
    """Damages and restores the files on pods' volumes from the host; backup copies go into `keep`."""

    def __init__(self, volumes: Volumes, pod: Callable[[str, str], Object], keep: Path) -> None:
        self._volumes = volumes
        self._pod = pod
        self._backup_folder = keep
        self._backups: dict[tuple[str, str], list[Kept]] = {}

    def resolve(self, namespace: str, pod: str, path: str) -> Path:
        """Map a path in a pod to its path on the host; raise ValueError if it is on no PVC.

        A relative path starts at the database's data directory.
        """
        spec = self._pod(namespace, pod)["spec"]
        container = spec["containers"][0]
        env = {row["name"]: row.get("value", "") for row in container.get("env", [])}
        claims = {
            row["name"]: row["persistentVolumeClaim"]["claimName"]
            for row in spec.get("volumes", [])
            if "persistentVolumeClaim" in row
        }
        mounts = {
            PurePosixPath(row["mountPath"]): self._volumes.path(namespace, claims[row["name"]])
            / row.get("subPath", "")
            for row in container.get("volumeMounts", [])
            if row["name"] in claims
        }
        data_directory = env.get("PGDATA", "/var/lib/mysql" if container["name"] == "mariadb" else "/")
        pod_path = PurePosixPath(data_directory) / path
        for _ in range(_MAX_SYMLINKS):
            resolved = _resolve_once(mounts, pod_path)
            if isinstance(resolved, Path):
                return resolved
            pod_path = resolved
        raise ValueError(f"{path}: too many links")

    def corrupt(self, namespace: str, pod: str, path: str, *, offset: int, length: int, how: str) -> int:
        """Damage bytes of a file and return how many.

        A negative `offset` counts from the end; `length` 0 means the rest of the file.
        """
        target = self.resolve(namespace, pod, path)
        if not target.is_file():
            raise ValueError(f"{path}: no such file")
        content = target.read_bytes()
        begin = offset if offset >= 0 else max(len(content) + offset, 0)
        old = content[begin : begin + length] if length else content[begin:]
        if not old:
            raise ValueError(f"{path}: has only {len(content)} bytes")
        self._back_up(namespace, pod, target)
        changes: dict[str, Callable[[bytes], bytes]] = {
            "zero": lambda data: bytes(len(data)),
            "ones": lambda data: b"\xff" * len(data),
            "flip": lambda data: bytes(byte ^ 0xFF for byte in data),
            "truncate": lambda _data: b"",
        }
        if how not in changes:
            raise ValueError(f"{how!r} is no way to damage a file: {', '.join(changes)}")
        rest = b"" if how == "truncate" else content[begin + len(old) :]
        # In place: a server that has the file open must see it too.
        with target.open("r+b") as stream:
            stream.seek(begin)
            stream.write(changes[how](old) + rest)
            stream.truncate()
        return len(old)

    def put(self, namespace: str, pod: str, path: str, text: str) -> int:
        """Write a file and return how many bytes it has."""
        target = self.resolve(namespace, pod, path)
        if target.is_file():
            self._back_up(namespace, pod, target)
        return target.write_text(text, encoding="utf-8")

    def edit(self, namespace: str, pod: str, path: str, old: str, new: str) -> int:
        """Replace `old` in a file and return the new length; raise ValueError if `old` does not occur."""
        target = self.resolve(namespace, pod, path)
        text = target.read_text(encoding="utf-8")
        if old not in text:
            raise ValueError(f"{path} does not say {old!r}")
        return self.put(namespace, pod, path, text.replace(old, new))

    def lose(self, namespace: str, pod: str, pattern: str) -> list[str]:
        """Delete the files that match a glob and return their names; raise ValueError if none match.

        Only the last path component may have wildcards. A trailing slash matches everything in that folder.
        """
        parent, _, glob = pattern.rpartition("/")
        folder = self.resolve(namespace, pod, parent or ".")
        matches = sorted(folder.glob(glob)) if glob else sorted(folder.iterdir())
        if not matches:
            raise ValueError(f"{pattern}: no such file")
        for path in matches:
            self._back_up(namespace, pod, path)
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()
        return [path.name for path in matches]

    def mend(self, namespace: str, pod: str) -> int:
        """Restore all damaged files and return their number."""
        backups = self._backups.pop((namespace, pod), [])
        for backup in reversed(backups):
            if backup.copy.is_dir():
                shutil.rmtree(backup.where, ignore_errors=True)
                shutil.copytree(backup.copy, backup.where, symlinks=True)
                shutil.rmtree(backup.copy)
            else:
                shutil.copy2(backup.copy, backup.where)
                backup.copy.unlink()
        return len(backups)

    def _back_up(self, namespace: str, pod: str, path: Path) -> None:
        """Copy a file or directory before it is damaged, so that `mend` can restore it."""
        backups = self._backups.setdefault((namespace, pod), [])
        folder = self._backup_folder / f"{namespace}_{pod}"
        folder.mkdir(parents=True, exist_ok=True)
        copy = folder / str(len(backups))
        if path.is_dir() and not path.is_symlink():
            shutil.copytree(path, copy, symlinks=True)
        else:
            shutil.copy2(path, copy)
        backups.append(Kept(path, copy))


def _resolve_once(mounts: dict[PurePosixPath, Path], wanted: PurePosixPath) -> Path | PurePosixPath:
    """Map the pod's path `wanted` to a host `Path`, using the innermost mount that contains it.

    If the path crosses a symlink, return the redirected path in the pod as a `PurePosixPath` instead, which
    the caller must resolve again.
    """
    if ".." in wanted.parts:
        raise ValueError(f"{wanted}: `..` is not for here")
    enclosing_mounts = [mount for mount in mounts if wanted.is_relative_to(mount)]
    if not enclosing_mounts:
        raise ValueError(f"{wanted} is on no claim of the pod")
    mount = max(enclosing_mounts, key=lambda candidate: len(candidate.parts))
    host_path = mounts[mount]
    pod_path = mount
    parts = wanted.relative_to(mount).parts
    for index, part in enumerate(parts):
        host_path = host_path / part
        pod_path = pod_path / part
        if host_path.is_symlink():
            # A symlink's target is a path in the pod, not on the host.
            return pod_path.parent / PurePosixPath(host_path.readlink()) / PurePosixPath(*parts[index + 1 :])
    return host_path
