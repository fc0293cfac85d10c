"""Programs for the fakes that run each command for real, on this machine."""

from __future__ import annotations

import contextlib
import os
import shlex
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from hasteward.ports.kubernetes import PodRef
from hasteward.streams.marks import STREAM_MARK
from hasteward_testing.streams import Program, Result

#: the mount point of the pod's volume
_SCRATCH = "/scratch"
#: Pipe stdin through a pipe that the pod's user owns and can reopen as /dev/fd/N; fd 7 has no password.
_OWN_INPUT = ("sh", "-c", 'cat | "$@" 7</dev/null', "sh")


@dataclass(frozen=True)
class RealPrograms:
    """A program for `FakeHost` or `FakeKubernetes` that runs each command in the directory `folder`.

    The directory also stands in for ``/var/tmp``. Use it for an engine that sends shell scripts, such as a
    `SimpleEngine`. It is no sandbox: point the commands at a server that the test has started.
    """

    folder: Path

    def __call__(self, place: object, argv: Sequence[str], stdin: bytes) -> Result:
        """Run one command, whatever its pod or host."""
        del place
        if any(argument.startswith(STREAM_MARK) for argument in argv):
            return Result()  # the search for orphans: fakes leave none, and real processes are not theirs
        host_argv = [argument.replace("/var/tmp ", f"{shlex.quote(str(self.folder))} ") for argument in argv]  # noqa: S108 - only text
        return _run(host_argv, stdin, {"PATH": os.environ["PATH"]}, self.folder)


def _run(argv: Sequence[str], stdin: bytes, environment: Mapping[str, str], folder: Path) -> Result:
    process = subprocess.run(
        argv,
        cwd=folder,
        env={**environment, "HOME": str(folder)},
        input=stdin,
        capture_output=True,
        check=False,
        timeout=120,
    )
    return Result(process.stdout, process.stderr, process.returncode)


@dataclass
class ScratchPods:
    """A program for `FakeKubernetes` that runs the scratch pods of ``verify``, for `DrillConformance`.

    Each gets a temporary folder; `others` answers for all other pods. `prefix` stands before every command,
    and `environment` is that of the pod. Call `close` after the test.
    """

    others: Program
    prefix: Sequence[str] = ()
    environment: Mapping[str, str] = field(default_factory=lambda: {"PATH": os.environ["PATH"]})
    folders: dict[str, Path] = field(default_factory=dict)

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        """Run one command."""
        if "-drill-" not in pod.name:
            return self.others(pod, argv, stdin)
        if any("/dev/tcp/" in argument for argument in argv):
            return Result()  # the isolation probe: report that no member is reachable
        folder = self.folders.get(pod.name) or self._create_folder(pod.name)
        host_argv = [argument.replace(_SCRATCH, str(folder)) for argument in argv]
        return _run([*self.prefix, *_OWN_INPUT, *host_argv], stdin, self.environment, folder)

    def _create_folder(self, name: str) -> Path:
        folder = self.folders[name] = Path(tempfile.mkdtemp(prefix="hsp", dir="/tmp"))
        folder.chmod(0o777)
        return folder

    def close(self) -> None:
        """Kill the servers and delete their files, as deleting a pod would."""
        for folder in self.folders.values():
            if (pid_file := folder / "pid").exists():
                with contextlib.suppress(ProcessLookupError):
                    os.kill(int(pid_file.read_text()), signal.SIGKILL)
            shutil.rmtree(folder, ignore_errors=True)
        self.folders.clear()
