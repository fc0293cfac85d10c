"""One run of the command line, which advances only as far as the test lets it.

Wrappers on its PATH ask the test before each start of one of the `_WRAPPED` programs. So it is stopped at a
count of commands, and the speed of the machine does not matter. A dump can also be stopped in its middle.
"""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from tests.engines.standalone.support.standalone_kit import running, told

PROGRAM = os.environ.get("SEQUENCE_PROGRAM") or str(Path(sys.executable).with_name("hasteward"))

#: Short commands share one resident `sh`, so the clients need wrappers of their own.
_WRAPPED = ("sh", "restic", "mv", "psql", "pg_dump", "mariadb", "mariadb-dump")
_WRAPPER = """#!/bin/bash
read -r </dev/tcp/127.0.0.1/{port} || exit 137
words=("$@")
for i in "${{!words[@]}}"; do
  if [[ "{clock}" && ${{words[i]}} = --time ]]; then
    words[i + 1]=$(date -ud "${{words[i + 1]}} UTC {clock}" '+%F %T')
  fi
done
if [[ $0 != *dump || ! -e {folder}/stop-in-dump ]]; then exec {program} "${{words[@]}}"; fi
set -o pipefail
{program} "$@" | {{
  sed -u '/^COPY public.letters\\|^-- Dumping data for table `letters`/q3' && exit
  : >{folder}/in-dump
  read -r </dev/tcp/127.0.0.1/{port} && cat
}}
"""


def wait_until(condition: Callable[[], bool], what: str) -> None:
    deadline = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.05)


class Run:
    """`clock` is by how much the dates of its snapshots are wrong, such as ``+1 year``."""

    def __init__(self, argv: Sequence[str], environment: dict[str, str], folder: Path, clock: str) -> None:
        self._folder = folder
        self._gate = socket.create_server(("127.0.0.1", 0))
        self._gate.settimeout(0.05)
        for name in _WRAPPED:
            script = _WRAPPER.format(
                port=self._gate.getsockname()[1],
                clock=clock,
                folder=folder,
                program=shutil.which(name, path=environment["PATH"]),
            )
            (folder / name).write_text(script)
            (folder / name).chmod(0o755)
        with (folder / "out").open("w") as out, (folder / "err").open("w") as err:
            self._process = subprocess.Popen(
                [*argv, "--output", "jsonl"],
                env=environment | {"PATH": f"{folder}:{environment['PATH']}"},
                stdin=subprocess.DEVNULL,
                stdout=out,
                stderr=err,
            )

    def commands(self, while_waiting: Callable[[], None]) -> Iterator[None]:
        """Yields before each command, which starts when the next is asked for."""
        waits = 0
        while self._process.poll() is None:
            try:
                wrapper, _ = self._gate.accept()
            except TimeoutError:
                waits += 1
                if waits % 10 == 0:
                    while_waiting()
                continue
            with wrapper:
                yield
                if self._process.poll() is None:
                    with suppress(ConnectionError):
                        wrapper.sendall(b"\n")

    def stop_in_dump(self) -> None:
        """From now on, the rows of the table `letters` in a dump count as a command."""
        (self._folder / "stop-in-dump").touch()

    @property
    def is_in_dump(self) -> bool:
        """Whether a dump has read the tables before `letters`, and waits to read those after it."""
        return (self._folder / "in-dump").exists()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()
        self._gate.close()

    def gone(self) -> bool:
        """Whether all that it has started has ended too, but for the timers of its streams."""
        mark = f"PATH={self._folder}:".encode()
        left = [pid for pid in running("") if mark in told(pid, "environ")]
        return all(told(pid, "comm") == b"sleep\n" for pid in left)

    @property
    def status(self) -> int | None:
        return self._process.returncode

    @property
    def lines(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in (self._folder / "out").read_text().split("\n")[:-1]]

    def _last(self, key: str) -> Any:
        return next((line[key] for line in reversed(self.lines) if key in line), None)

    @property
    def id(self) -> str:
        return self._last("runId") or self._last("run") or ""

    @property
    def plan(self) -> dict[str, Any]:
        return self._last("plan") or {}

    @property
    def data(self) -> dict[str, Any]:
        return self._last("data") or {}

    @property
    def error(self) -> dict[str, str]:
        if errors := self._last("errors"):
            return dict(errors[0])
        crashed = self.status == 1
        return {"code": "internal" * crashed, "message": (self._folder / "err").read_text() * crashed}
