"""Runs hasteward where it cannot change or see this machine: with its own /etc, processes and network."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

NOBODY = 65534
#: hidden, because `config init` would ask them
_CONTAINER_PROGRAMS = [os.path.realpath(one) for one in map(shutil.which, ("docker", "podman")) if one]


class Machine:
    """Only `folder` can be written; its ``etc`` is /etc. The user is root or nobody, as `uid` says."""

    def __init__(self, folder: Path, uid: int = 0) -> None:
        self.folder, self.etc, self.home, self._uid = folder, folder / "etc", folder / "home", uid
        for one in (self.etc / "alternatives", self.home):
            one.mkdir(parents=True)
        accounts = (
            f"{name}:x:{n}:{n}::{self.home}:/bin/sh\n" for name, n in (("root", 0), ("nobody", NOBODY))
        )
        (self.etc / "passwd").write_text("".join(accounts))
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}:/usr/sbin"
        self.environment = {"PATH": path, "HOME": str(self.home), "TMPDIR": str(folder), "LANG": "C.UTF-8"}

    def run(self, *argv: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
        box = [
            *(
                "bwrap",
                "--unshare-all",
                "--die-with-parent",
                "--uid",
                str(self._uid),
                "--hostname",
                "Web1.lan",
            ),
            *("--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc", "--tmpfs", "/run"),
            *("--bind", self.folder, self.folder, "--bind", self.etc, "/etc", "--chdir", self.folder),
            *("--ro-bind-try", "/etc/alternatives", "/etc/alternatives"),
            *(word for one in _CONTAINER_PROGRAMS for word in ("--ro-bind", "/dev/null", one)),
        ]
        environment = self.environment | variables
        return subprocess.run([*box, *argv], env=environment, capture_output=True, text=True, check=False)

    def hasteward(self, *argv: str | Path, status: int = 0, **variables: str) -> str:
        """All that it prints."""
        done = self.run("hasteward", *argv, **variables)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr
