"""A machine with directories, a real repository and a configuration file, for real processes of hasteward."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from hasteward_lab.conformance.printed_commands import check_output_of_process
from hasteward_lab.repository import write_repository

PASSWORD = "canary-of-the-repository"


class Office:
    """Runs hasteward with its configuration, state and repository in `folder`. Hooks write to `log`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.file = folder / "config.toml"
        self.log = folder / "log"
        inherited = {
            name: value for name, value in os.environ.items() if not name.startswith(("XDG_", "HASTEWARD"))
        }
        self.environment = inherited | {
            "XDG_STATE_HOME": str(folder / "state"),
            "XDG_CACHE_HOME": str(folder / "cache"),
            "HASTEWARD_CONFIG": str(self.file),
            "RESTIC_PASSWORD": PASSWORD,
        }
        self.file.touch(0o600)
        self.log.touch()
        self.configured("")
        write_repository(folder / "store", PASSWORD)

    def configured(self, text: str) -> None:
        """Write the configuration file: the common settings, `text`, and the repository."""
        common = 'engine = "standalone"\nnamespace = "office"\nbackups_path = "store"\n'
        self.file.write_text(f'{common}{text}\n[repositories.store]\nbackups_path = "{self.folder}/store"\n')

    def directory(self, name: str, via: str = "", more: str = "") -> str:
        """Create a directory with one file, and return its table for the configuration file."""
        (self.folder / name).mkdir(exist_ok=True)
        (self.folder / name / "letter").write_text(name)
        path = json.dumps([str(self.folder / name)])
        return f'[clusters.{name}]\nvia = {json.dumps(via)}\ndb_type = "files"\npath = {path}\n{more}\n'

    def install_engine(self, name: str, target: str, source: str) -> None:
        """Give this machine an engine whose entry point is `target`, in a module with this `source`."""
        module = target.partition(":")[0]
        metadata = self.folder / f"site/{module}-1.dist-info"
        metadata.mkdir(parents=True)
        (metadata.parent / f"{module}.py").write_text(source)
        (metadata / "METADATA").write_text(f"Name: {module}\nVersion: 1\n")
        (metadata / "entry_points.txt").write_text(f"[hasteward.engines]\n{name} = {target}\n")
        self.environment["PYTHONPATH"] = str(metadata.parent)

    def hook(self, word: str, then: str = ":") -> str:
        """Return a command, as a TOML array, that appends `word` to the log and runs `then`."""
        return json.dumps(["sh", "-c", f"echo {word} >> {self.log}; {then}"])

    def logged(self) -> list[str]:
        return self.log.read_text().splitlines()

    def start(self, *arguments: str, **options: Any) -> subprocess.Popen[str]:
        argv = [sys.executable, "-m", "hasteward.cli.main", *arguments]
        return subprocess.Popen(argv, env=self.environment, text=True, **options)

    def __call__(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        with self.start(*arguments, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            out, err = process.communicate()
        check_output_of_process(f"{out}\n{err}", self.environment)
        return subprocess.CompletedProcess(arguments, process.returncode, out, err)

    def data(self, *arguments: str) -> Any:
        """Run a command, and return the `data` of its JSON output."""
        result = self(*arguments, "--output", "json")
        return json.loads(result.stdout)["data"]

    def ended(self) -> int:
        """Return how many pairs of job and cluster have a history."""
        histories = self.folder / "state" / "hasteward" / "jobs"
        return len(list(histories.glob("[!.]*")))


def until(condition: Callable[[], object], process: subprocess.Popen[str] | None = None) -> None:
    """Wait until the condition is true. Fail if the process exits first."""
    while not condition():
        assert process is None or process.poll() is None
        time.sleep(0.05)
