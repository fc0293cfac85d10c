"""Runs hasteward where it cannot change or see this machine: with its own /etc, processes and network."""

from __future__ import annotations

import os
import pty
import shutil
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from hasteward_lab.conformance.printed_commands import check_output_of_process

NOBODY = 65534
#: These programs are hidden, because `config init` would list this machine's containers with them.
_CONTAINER_PROGRAMS = [os.path.realpath(path) for path in map(shutil.which, ("docker", "podman")) if path]


class Machine:
    """A sandbox in which only `folder` is writable. `uid` makes its user root or nobody.

    The subfolder ``etc`` is mounted at /etc, and ``srv``, ``mnt`` and ``var`` likewise, if they exist.
    """

    def __init__(self, folder: Path, uid: int = 0, name: str = "Web1.lan") -> None:
        self._name = name
        self._uid = uid
        self.folder = folder
        self.etc = folder / "etc"
        self.home = folder / "home"
        (self.etc / "alternatives").mkdir(parents=True)
        self.home.mkdir(parents=True)
        root_account = f"root:x:0:0::{self.home}:/bin/sh\n"
        nobody_account = f"nobody:x:{NOBODY}:{NOBODY}::{self.home}:/bin/sh\n"
        (self.etc / "passwd").write_text(root_account + nobody_account)
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}:/usr/sbin"
        self.environment = {"PATH": path, "HOME": str(self.home), "TMPDIR": str(folder), "LANG": "C.UTF-8"}

    def _box(self) -> list[str | Path]:
        """Return the command prefix that runs a program in the sandbox."""
        argv: list[str | Path] = ["bwrap", "--unshare-all", "--die-with-parent"]
        argv += ["--uid", str(self._uid), "--hostname", self._name]
        argv += ["--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc", "--tmpfs", "/run"]
        argv += ["--bind", self.folder, self.folder, "--bind", self.etc, "/etc", "--chdir", self.folder]
        argv += ["--ro-bind-try", "/etc/alternatives", "/etc/alternatives"]
        for program in _CONTAINER_PROGRAMS:
            argv += ["--ro-bind", "/dev/null", program]
        for disk in (self.folder / "srv", self.folder / "mnt", self.folder / "var"):
            if disk.exists():
                argv += ["--bind", disk, f"/{disk.name}"]
        return argv

    def run(self, *argv: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
        command = [*self._box(), *argv]
        environment = self.environment | variables
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)

    def at_a_terminal(self, script: str, answers: Mapping[str, str]) -> str:
        """Run a script at a terminal, answer its prompts, and return its output. No command may fail."""
        our_end, shell_end = pty.openpty()
        environment = self.environment | {"TERM": "dumb", "COLUMNS": "200"}
        output = ""
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), shell_end)
        argv = [*self._box(), "sh", "-ec", script]
        with subprocess.Popen(argv, env=environment, start_new_session=True, **streams) as shell:
            os.close(shell_end)
            # Reading raises OSError once the shell has closed the terminal.
            with os.fdopen(our_end, "r+b", buffering=0) as terminal, suppress(OSError):
                while chunk := terminal.read(4096):
                    output += chunk.decode(errors="replace").replace("\r", "")
                    for prompt, answer in answers.items():
                        if output.endswith(prompt):
                            terminal.write(f"{answer}\n".encode())
        assert shell.returncode == 0, output
        return output

    def hasteward(self, *argv: str | Path, status: int = 0, **variables: str) -> str:
        """Run hasteward, assert its exit status, and return its standard output and standard error."""
        result = self.run("hasteward", *argv, **variables)
        output = result.stdout + result.stderr
        assert result.returncode == status, output
        check_output_of_process(output, self.environment | variables)
        return output
