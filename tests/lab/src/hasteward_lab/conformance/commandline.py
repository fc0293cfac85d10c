"""Runs the hasteward command line in subprocesses, with its own home directory and repository."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from hasteward_lab.conformance.printed_commands import check_output_of_process
from hasteward_lab.lab import Lab
from hasteward_lab.repository import write_repository

#: The password of every test repository. It is a canary that must never leak, unique to this process.
PASSWORD = f"correct horse battery {secrets.token_hex(8)}"
_ENDS_WITHIN = 10.0


@dataclass(slots=True)
class Hasteward:
    """The command line. `with Hasteward.on(lab, folder) as hasteward:` ends leftover processes on exit."""

    folder: Path
    environment: dict[str, str]
    #: how long a command may take, in seconds
    patience: float = 300
    started: list[subprocess.Popen[str]] = field(default_factory=list)

    @classmethod
    def at(cls, folder: Path, *, password: str = PASSWORD, **own: str) -> Self:
        """Set up in an empty folder, with extra environment variables. `init` creates the repository."""
        for name in ("home", "tmp"):
            (folder / name).mkdir()
        password_file = folder / "password"
        password_file.touch(mode=0o600)
        password_file.write_text(password)
        dropped_prefixes = ("HASTEWARD", "RESTIC", "XDG_", "KUBECONFIG")
        inherited = {key: value for key, value in os.environ.items() if not key.startswith(dropped_prefixes)}
        paths = {
            "HOME": str(folder / "home"),
            "TMPDIR": str(folder / "tmp"),
            "HASTEWARD_BACKUPS_PATH": str(folder / "repository"),
            "RESTIC_PASSWORD_FILE": str(password_file),
        }
        return cls(folder, inherited | paths | own)

    @classmethod
    def on(cls, lab: Lab, folder: Path, *, context: str = "admin", password: str = PASSWORD) -> Self:
        """Set up for a lab, using one of its kubeconfig contexts."""
        kubeconfig = str(lab.kubeconfig)
        return cls.at(folder, password=password, KUBECONFIG=kubeconfig, HASTEWARD_CONTEXT=context)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for process in self.started:
            if process.poll() is None:
                process.send_signal(signal.SIGKILL)
            process.wait()
            for stream in (process.stdout, process.stderr):
                if stream is not None:
                    stream.close()

    def start(self, *argv: str, **environment: str) -> subprocess.Popen[str]:
        """Start a command."""
        process = subprocess.Popen(
            [sys.executable, "-m", "hasteward.cli.main", *argv],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            cwd=self.folder,
            env={**self.environment, **environment},
        )
        self.started.append(process)
        return process

    def __call__(self, *argv: str, **environment: str) -> subprocess.CompletedProcess[str]:
        """Run a command to its end, and check the commands that it suggests."""
        process = self.start(*argv, **environment)
        out, err = process.communicate(timeout=self.patience)
        check_output_of_process(f"{out}\n{err}", self.environment | environment)
        return subprocess.CompletedProcess(process.args, process.returncode, out, err)

    def shell(self, command: str) -> subprocess.CompletedProcess[str]:
        """Run a line as a user would paste it; stderr is part of stdout."""
        path = f"{Path(sys.executable).parent}{os.pathsep}{self.environment.get('PATH', '')}"
        done = subprocess.run(
            ["sh", "-c", command],
            env=self.environment | {"PATH": path},
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=self.patience,
            check=False,
        )
        check_output_of_process(done.stdout, self.environment)
        return done

    def told(self, *argv: str, status: int = 0, **environment: str) -> tuple[str, str]:
        """Run a command that must exit with `status`; returns stdout and stderr."""
        done = self(*argv, **environment)
        assert done.returncode == status, f"{argv}: {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout, done.stderr

    def said(self, *argv: str, status: int = 0) -> str:
        """Run a command that must exit with `status`; returns stdout and stderr joined."""
        return "".join(self.told(*argv, status=status))

    def answer(self, *argv: str, status: int = 0, **environment: str) -> dict[str, Any]:
        """Run a command that must exit with `status`; returns its JSON envelope, plus stderr as `said`."""
        out, err = self.told(*argv, "--output", "json", status=status, **environment)
        envelope: dict[str, Any] = json.loads(out or "{}")
        return envelope | {"said": err}

    def json(self, *argv: str) -> dict[str, Any]:
        """Run a command that must succeed, and return the `data` of its JSON envelope."""
        data: dict[str, Any] = self.answer(*argv)["data"]
        return data

    def killed(self, *argv: str, after: float) -> None:
        """Start a command and send it SIGKILL `after` seconds later."""
        process = self.start(*argv)
        time.sleep(after)
        process.kill()
        process.communicate()

    @property
    def repository(self) -> Path:
        """The path of the repository."""
        return Path(self.environment["HASTEWARD_BACKUPS_PATH"])

    def stored(self, folder: str = "") -> list[str]:
        """List the files of the repository, or of one of its folders, including stale locks."""
        root = self.repository
        return sorted(str(path.relative_to(root)) for path in (root / folder).rglob("*") if path.is_file())

    def backups(self) -> list[dict[str, Any]]:
        """Return every data snapshot as `get backups` lists it."""
        listed: list[dict[str, Any]] = self.json("get", "backups")["backups"]
        return listed

    def left_running(self, lab: Lab | None) -> list[str]:
        """List hasteward's leftover processes, on the host and in the pods.

        A host process counts if its arguments or environment mention this command line's folder.
        """
        leftovers = []
        needle = str(self.folder).encode()
        for process in Path("/proc").glob("[0-9]*"):
            try:
                cmdline = (process / "cmdline").read_bytes()
                state = (process / "stat").read_text().rpartition(")")[2].split()[0]
                is_ours = needle in (process / "environ").read_bytes() + cmdline
            except OSError:
                continue
            if is_ours and state != "Z" and int(process.name) != os.getpid():
                leftovers.append(cmdline.replace(b"\0", b" ").decode(errors="replace"))
        if lab:
            for pod in lab.pods:
                leftovers += [f"{pod}: {line}" for line in lab.processes(pod) if "hasteward" in line]
        return leftovers

    def leaves_nothing_running(self, lab: Lab | None = None) -> None:
        """Assert that no process is left after the promised ten seconds."""
        deadline = time.monotonic() + _ENDS_WITHIN
        leftovers = self.left_running(lab)
        while leftovers and time.monotonic() < deadline:
            time.sleep(0.1)
            leftovers = self.left_running(lab)
        assert leftovers == []


def triaged(lab: Lab, engine: str, *flags: str) -> dict[str, Any]:
    """Triage the lab's cluster and return the report, healthy or not; assert that there are no errors."""
    argv = [sys.executable, "-m", "hasteward.cli.main", "triage"]
    argv += ["-e", engine, "-c", lab.cluster, "-n", lab.namespace]
    argv += ["--output", "json", "--stall-timeout", "15", *flags]
    done = subprocess.run(
        argv,
        env=dict(os.environ) | {"KUBECONFIG": str(lab.kubeconfig)},
        capture_output=True,
        text=True,
        check=False,
        timeout=200,
    )
    envelope: dict[str, Any] = json.loads(done.stdout)
    assert not envelope["errors"], envelope["errors"]
    data: dict[str, Any] = envelope["data"]
    return data


def cheap_repository(location: Path, password: str = PASSWORD) -> Path:
    """Create an empty repository whose key is cheap to derive; tests may copy it."""
    return write_repository(location, password)


def copied(template: Path, hasteward: Hasteward) -> Hasteward:
    """Give the command line a copy of the empty repository `template`."""
    shutil.copytree(template, hasteward.repository)
    return hasteward
