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

from hasteward_lab.repository import write_repository

PASSWORD = "canary-of-the-repository"


class Office:
    """`log` is written by the programs that `hook` makes."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.file, self.log = folder, folder / "config.toml", folder / "log"
        kept = {
            name: value for name, value in os.environ.items() if not name.startswith(("XDG_", "HASTEWARD"))
        }
        self.environment = kept | {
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
        top = 'engine = "standalone"\nnamespace = "office"\nbackups_path = "store"\n'
        self.file.write_text(f'{top}{text}\n[repositories.store]\nbackups_path = "{self.folder}/store"\n')

    def directory(self, name: str, via: str = "", more: str = "") -> str:
        """The table of a new directory with one file."""
        (self.folder / name).mkdir(exist_ok=True)
        (self.folder / name / "letter").write_text(name)
        path = json.dumps([str(self.folder / name)])
        return f'[clusters.{name}]\nvia = {json.dumps(via)}\ndb_type = "files"\npath = {path}\n{more}\n'

    def hook(self, word: str, then: str = ":") -> str:
        return json.dumps(["sh", "-c", f"echo {word} >> {self.log}; {then}"])

    def logged(self) -> list[str]:
        return self.log.read_text().splitlines()

    def start(self, *words: str, **options: Any) -> subprocess.Popen[str]:
        argv = [sys.executable, "-m", "hasteward.cli.main", *words]
        return subprocess.Popen(argv, env=self.environment, text=True, **options)

    def __call__(self, *words: str) -> subprocess.CompletedProcess[str]:
        with self.start(*words, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
            out, err = process.communicate()
        return subprocess.CompletedProcess(words, process.returncode, out, err)

    def data(self, *words: str) -> Any:
        return json.loads(self(*words, "--output", "json").stdout)["data"]

    def ended(self) -> int:
        """The number of jobs and clusters that have a history."""
        return len(list((self.folder / "state" / "hasteward" / "jobs").glob("[!.]*")))


def until(condition: Callable[[], object], process: subprocess.Popen[str] | None = None) -> None:
    """Wait for the condition, while the process lives."""
    while not condition():
        assert process is None or process.poll() is None
        time.sleep(0.05)
