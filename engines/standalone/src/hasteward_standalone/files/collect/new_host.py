"""How the directories of a lost host come back without breaking the newly installed one."""

from __future__ import annotations

import os
import pwd
import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path

from hasteward import Manifest, Value
from hasteward_standalone.databases import DbType
from hasteward_standalone.files.collect.owners import OWNERS, changed_owners
from hasteward_standalone.resources import layout, saved_folders

#: all that is in these belongs to the installed system, or to a server that is running already
_SYSTEM = (
    *("/etc", "/boot", "/efi", "/dev", "/proc", "/sys", "/run", "/snap", "/nix", "/root/.ssh"),
    *("/bin", "/sbin", "/lib", "/lib32", "/lib64"),
    *(f"/usr/{name}" for name in ("bin", "sbin", "lib", "lib32", "lib64", "libexec", "include")),
    *(f"/usr/local/{name}" for name in ("bin", "sbin", "lib", "etc")),
    *(f"/var/lib/{name}" for name in ("dpkg", "apt", "rpm", "dnf", "pacman", "snapd", "systemd", "dbus")),
    *(f"/var/lib/{name}" for name in ("cloud", "NetworkManager", "containerd", "kubelet")),
    *(f"/var/lib/{name}" for name in ("postgresql", "pgsql", "mysql", "mongodb", "mongo")),
    *("/var/spool/cron", "/var/log/journal"),
)
#: The ids in these are those of containers. That the old host had a name for one of them was chance.
_CONTAINER_STORAGE = ("/var/lib/docker", "/var/lib/containers", "/var/lib/lxc", "/var/lib/incus")
#: the same for rootless containers, below a home directory
_ROOTLESS_STORAGE = ("/.local/share/containers/", "/.local/share/docker/")
#: these must not be replaced as a whole, but a folder in them belongs to an application or a user
_SHARED = ("/home", "/usr/share", "/var/cache", *_CONTAINER_STORAGE)


def restores(settings: Mapping[str, Value], manifest: Manifest) -> list[dict[str, Value]]:
    """Return the options of each restore that brings one cluster back on a new host.

    Data is restored in place. System directories go to a separate folder, because they would break the newly
    installed system.
    """
    prefix = shlex.split(str(settings.get("via") or ""))
    if settings.get("db_type") != DbType.FILES or "exec" in prefix:  # a container's /etc is a volume
        # One restore, without further options.
        return [{}]
    paths = layout(settings).selection or saved_folders(manifest)
    ids_differ = bool(changed_owners(manifest.catalog.get(OWNERS, {})))
    # If users have other ids on this host, root gives the files to the users of the same names.
    by_name = ids_differ and not prefix and os.geteuid() == 0
    system = [path for path in paths if is_system_directory(path)]
    volumes = [path for path in paths if path not in system and is_container_storage(path)]
    data = [path for path in paths if path not in system and path not in volumes]

    def options_for(selected: Sequence[str]) -> dict[str, Value]:
        """Return the options that restore the `selected` directories. Container storage keeps its ids."""
        options: dict[str, Value] = {}
        if len(selected) < len(paths):
            options["path"] = tuple(selected)
        if by_name and not any(map(is_container_storage, selected)):
            options["ownership_by_name"] = True
        return options

    # /var is never restored in place, so no later restore moves these folders away
    parent = Path("/var") if os.geteuid() == 0 else Path.home()
    beside = parent / "restored" / manifest.cluster
    in_place = [options_for(selected) for selected in (data, volumes) if selected]
    elsewhere = [options_for([path]) | {"into": f"{beside}{path}"} for path in system]
    return in_place + elsewhere


def is_system_directory(path: str) -> bool:
    """Return whether replacing the directory could cost this machine its disks, programs or logins.

    It could if it is within a system directory, or contains one, a shared folder such as /home, or SSH keys.
    """
    keys = (Path(account.pw_dir, ".ssh/authorized_keys") for account in pwd.getpwall())
    needed = [*map(Path, _SYSTEM + _SHARED), *filter(os.path.exists, keys)]
    for directory in (Path(path), Path(os.path.realpath(path))):
        if any(directory.is_relative_to(system) for system in _SYSTEM):
            return True
        if any(inner.is_relative_to(directory) for inner in needed):
            return True
    return False


def is_container_storage(path: str) -> bool:
    """Return whether the directory is in the storage of Docker or another container runtime.

    Its files' user and group ids belong to containers, so a restore must not map them to this host's users.
    """
    is_rootless = any(storage in f"{path}/" for storage in _ROOTLESS_STORAGE)
    return is_rootless or any(Path(path).is_relative_to(storage) for storage in _CONTAINER_STORAGE)
