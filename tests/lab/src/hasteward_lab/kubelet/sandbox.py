"""One container as a bubblewrap command line: own root, own user, own network, real programs."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from hasteward_lab.kubelet.network import Network
from hasteward_lab.programs import find

# The host's /etc entries that a container gets; none describes users, hosts or secrets.
_ETC = (
    "alternatives",
    "ld.so.cache",
    "ld.so.conf",
    "ld.so.conf.d",
    "localtime",
    "ssl/certs",
    "nsswitch.conf",
)
_TOP_LEVEL_FOLDERS = ("bin", "sbin", "lib", "lib32", "lib64", "libx32")


@dataclass(frozen=True)
class Image:
    """An emulated image: programs of this machine, a user, and files to put into empty volumes."""

    name: str
    user: str
    uid: int
    path: tuple[str, ...]
    binds: tuple[str, ...] = ()
    prepare: Callable[[dict[str, Any], Path], None] = field(default=lambda _pod, _scratch: None)
    # The operators' containers have a read-only root; those of clients are usually writable.
    writable: bool = False
    # Programs of this machine that are not in the image.
    hidden: tuple[str, ...] = ()
    # What runs when the pod names no command, with the pod's arguments behind it.
    entrypoint: tuple[str, ...] = ()
    # Additional directories to create.
    folders: tuple[str, ...] = ()
    # Files of its own below /etc: name and content.
    etc: tuple[tuple[str, str], ...] = ()
    # Folders that stand in for a service on the network, and so are in no pod's spec.
    mounts: tuple[Mount, ...] = ()


@dataclass(frozen=True)
class Mount:
    """One volume of a container."""

    source: Path
    target: str
    read_only: bool = False


@dataclass(frozen=True)
class Container:
    """The settings needed to start one container."""

    pod: str
    image: Image
    argv: tuple[str, ...]
    env: dict[str, str]
    mounts: tuple[Mount, ...]
    etc: Path
    # The termination message file.
    message: Mount | None = None

    def environment(self) -> dict[str, str]:
        """Return the initial environment of every process in the container."""
        path = ":".join((*self.image.path, "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"))
        base = {"PATH": path, "HOSTNAME": self.pod, "HOME": "/var/lib/postgresql", "LANG": "C.UTF-8"}
        return {**base, **self.env}


def write_etc(folder: Path, image: Image, pod: str) -> None:
    """Write a container's own /etc files into `folder`: users, host names and the image's files."""
    folder.mkdir(parents=True, exist_ok=True)
    user = f"{image.user}:x:{image.uid}:{image.uid}::/var/lib/postgresql:/bin/sh\n"
    (folder / "passwd").write_text(f"root:x:0:0:root:/root:/bin/sh\n{user}", encoding="ascii")
    (folder / "group").write_text(f"root:x:0:\n{image.user}:x:{image.uid}:\n", encoding="ascii")
    (folder / "hostname").write_text(f"{pod}\n", encoding="ascii")
    (folder / "resolv.conf").write_text("options timeout:1 attempts:1\n", encoding="ascii")
    (folder / "hosts").touch()
    for name, content in image.etc:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(content, encoding="utf-8")


def _root_arguments(image: Image) -> list[str]:
    """Return the bwrap arguments for a root file system that has only the host's programs, read-only."""
    argv = ["--ro-bind", "/usr", "/usr"]
    for name in _TOP_LEVEL_FOLDERS:
        path = Path("/") / name
        if path.is_symlink():
            argv += ["--symlink", str(path.readlink()), str(path)]
        elif path.exists():
            argv += ["--ro-bind", str(path), str(path)]
    for name in _ETC:
        argv += ["--ro-bind-try", f"/etc/{name}", f"/etc/{name}"]
    for name in ("home", "root", "tmp", "opt", "srv", "var/tmp", "var/lib/postgresql", *image.folders):
        argv += ["--dir", f"/{name}"]
    for name in image.hidden:
        # bubblewrap cannot mount on a symlink; one that points outside /usr dangles anyway.
        program = Path("/usr/bin", name).resolve()
        if program.exists() and program.is_relative_to("/usr"):
            argv += ["--ro-bind", "/dev/null", str(program)]
    for folder in image.binds:
        argv += ["--ro-bind", folder, folder]
    return argv


def command(container: Container, status_descriptor: int) -> list[str]:
    """Return the command line that runs a container; its first process is PID 1 of the pod.

    bwrap writes the container's PID and exit code to `status_descriptor`.
    """
    image = container.image
    argv = [
        find("nsenter"),
        f"--net={Network.path(container.pod)}",
        "--",
        find("bwrap"),
        *_root_arguments(image),
    ]
    image_etc_files = [name for name, _ in image.etc]
    for name in ("passwd", "group", "hosts", "hostname", "resolv.conf", *image_etc_files):
        argv += ["--ro-bind", str(container.etc / name), f"/etc/{name}"]
    argv += ["--dev", "/dev"]
    if container.message:
        argv += ["--bind", str(container.message.source), container.message.target]
    # Only root may create files in /dev; servers rely on that to decide where they can log.
    argv += [
        "--tmpfs",
        "/dev/shm",
        "--remount-ro",
        "/dev",
        "--proc",
        "/proc",
        "--tmpfs",
        "/sys",
    ]
    for mount in (*image.mounts, *container.mounts):
        argv += ["--ro-bind" if mount.read_only else "--bind", str(mount.source), mount.target]
        # A volume at /tmp would hide a checkout there, so bind it again on top.
        for folder in image.binds:
            if not mount.read_only and Path(mount.target) in Path(folder).parents:
                argv += ["--ro-bind", folder, folder]
    if not image.writable:
        argv += ["--remount-ro", "/"]
    argv += ["--chdir", "/"]
    argv += ["--unshare-user", "--uid", str(image.uid), "--gid", str(image.uid)]
    argv += ["--unshare-pid", "--unshare-uts", "--unshare-ipc", "--hostname", container.pod]
    argv += ["--die-with-parent", "--new-session", "--as-pid-1", "--cap-drop", "ALL"]
    argv += ["--json-status-fd", str(status_descriptor), "--clearenv"]
    for name, value in container.environment().items():
        argv += ["--setenv", name, value]
    return [*argv, "--", *container.argv]


#: Only a child enters the container's PID namespace, so fork. The parent closes its copies of the pipes, so
#: that a close by the command takes effect, and then exits as the command does.
_FORK_SCRIPT = """($NOT_FOUND, $SIGNAL_BITS, $STATUS_SHIFT) = (127, 0x7f, 8);
$child = fork // die $!;
exec { $ARGV[0] } @ARGV or exit $NOT_FOUND if !$child;
close $_ for *STDIN, *STDOUT, *STDERR;
waitpid $child, 0;
$signal = $? & $SIGNAL_BITS;
kill $signal, $$ if $signal;
exit $? >> $STATUS_SHIFT;
"""


def entering(pid: int, argv: list[str]) -> list[str]:
    """Return the command line that runs `argv` in the container of process `pid`, in a new session."""
    namespaces = ["--user", "--mount", "--pid", "--uts", "--net", "--ipc"]
    enter = [find("nsenter"), "-t", str(pid), *namespaces, "--preserve-credentials", "--no-fork", "--"]
    fork = ["/usr/bin/perl", "-e", _FORK_SCRIPT]
    return [*enter, *fork, "/usr/bin/setsid", "--", *argv]


def has_program(pid: int, program: str, path: str) -> bool:
    """Return whether a container has such a program, looking through its own root."""
    root = Path(f"/proc/{pid}/root")
    if "/" in program:
        return _is_visible(root / program.lstrip("/"))
    return any(_is_visible(root / folder.lstrip("/") / program) for folder in path.split(":"))


def _is_visible(path: Path) -> bool:
    """Return whether a file exists and is not masked with /dev/null.

    Symlinks are not followed, because they would resolve on the host.
    """
    return os.path.lexists(path) and not stat.S_ISCHR(path.lstat().st_mode)
