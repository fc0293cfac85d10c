"""The demo's terminal: prints each command, runs it, and prints its output."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from hasteward_lab.state import LabError

#: characters that stay special inside double quotes
_SPECIAL_IN_DOUBLE_QUOTES = frozenset('"$`\\!')


def shown(argv: Sequence[str]) -> str:
    """Format `argv` as a readable shell command."""
    return " ".join(_quoted(word) for word in argv)


def _quoted(word: str) -> str:
    """Quote a word for the shell, using double quotes where they safely avoid escaping apostrophes."""
    if "'" in word and _SPECIAL_IN_DOUBLE_QUOTES.isdisjoint(word):
        return f'"{word}"'
    return shlex.quote(word)


@dataclass(slots=True)
class Stage:
    """Runs real commands in a folder of its own, with the environment set by `export`."""

    folder: Path
    colour: bool
    environment: dict[str, str] = field(default_factory=lambda: dict(os.environ))
    _servers: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def say(self, text: str) -> None:
        """Print a comment line."""
        self._print(f"\n\033[1m# {text}\033[0m" if self.colour else f"\n# {text}")

    def export(self, values: Mapping[str, str]) -> None:
        """Set environment variables and print the `export` lines."""
        for name, value in values.items():
            self.environment[name] = value
            self._print(f"$ export {name}={shlex.quote(value)}")

    def show(self, line: str) -> None:
        """Print a command without running it."""
        self._print(f"$ {line}")

    def quietly(self, *argv: str) -> None:
        """Run a command without showing it; LabError with its output if it fails."""
        done = subprocess.run(argv, capture_output=True, text=True, cwd=self.folder, check=False)
        if done.returncode:
            raise LabError(f"`{shown(argv)}` ended with {done.returncode}: {done.stdout}{done.stderr}")

    def start(self, *argv: str) -> None:
        """Start a server that runs until the demo ends."""
        with (self.folder / "server.log").open("wb") as log:
            self._servers.append(subprocess.Popen(argv, stdout=log, stderr=log, cwd=self.folder))

    def end(self) -> None:
        """Kill the servers."""
        for server in self._servers:
            server.kill()
            server.wait()

    def run(self, *argv: str, stdin: Path | None = None, expect: Sequence[int] = (0,)) -> str:
        """Print and run a command and return its stdout; raise LabError for a status not in `expect`."""
        line = shown(argv) + (f" < {stdin.name}" if stdin else "")
        self._print(f"$ {line}")
        with (stdin or Path(os.devnull)).open("rb") as source:
            done = subprocess.run(
                argv,
                stdin=source,
                capture_output=True,
                text=True,
                cwd=self.folder,
                env=self.environment,
                check=False,
            )
        for output_line in (done.stderr + done.stdout).splitlines():
            self._print(output_line)
        if done.returncode not in expect:
            raise LabError(f"`{line}` ended with {done.returncode}, expected {' or '.join(map(str, expect))}")
        return done.stdout

    @staticmethod
    def _print(text: str) -> None:
        sys.stdout.write(text + "\n")
        sys.stdout.flush()
