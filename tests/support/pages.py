"""Runs the commands of a manual page in a shell, and compares their output with the page."""

from __future__ import annotations

import os
import re
import secrets
import signal
import subprocess
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

_CONSOLE = re.compile(r"^```console\n(.*?)^```", re.MULTILINE | re.DOTALL)
_STATUS = re.compile(r"\s+# exit status (\d+)$")
#: ids, positions and times; then every number, size and folder
_VOLATILE = (
    (re.compile(r"\b0/[0-9A-F]+\b|\b[0-9a-f]{8,}\b|\d{8}T\d{6}Z|\d+(\.\d+)?"), "#"),
    (re.compile(r"\b([KMG]i)?B\b"), "B"),
    (re.compile(r"/\S*/(backups|kubeconfig)"), r"/\1"),
    (re.compile(r"\s+"), " "),
)


@dataclass
class Step:
    """A command as it is typed, the status it must end with, the lines of output that are shown."""

    command: str
    status: int = 0
    shown: list[str] = field(default_factory=list)


def steps(page: str) -> Iterator[Step]:
    """Every command of the page's console blocks; ``> `` continues the one before."""
    for block in _CONSOLE.findall(page):
        step = Step("")
        for line in block.splitlines():
            if line.startswith("$ "):
                if step.command:
                    yield step
                found = _STATUS.search(line)
                step = Step(_STATUS.sub("", line[2:]), int(found[1]) if found else 0)
            elif line.startswith("> ") and not step.shown:
                step.command += "\n" + line[2:]
            elif line not in {"...", ""}:
                step.shown.append(line)
        yield step


def documented_grants(database: str, purpose: str) -> str:
    """Return the SQL block of a database's page that begins with the comment `purpose`."""
    page = (Path(__file__).parents[2] / "docs" / "databases" / f"{database}.md").read_text(encoding="utf-8")
    (block,) = re.findall(rf"^```(?:my)?sql\n-- {purpose}\n(.*?)^```", page, re.MULTILINE | re.DOTALL)
    return str(block)


def typed_in(
    commands: Iterable[str],
    folder: Path,
    environment: Mapping[str, str],
    *,
    interpreter: str = "sh",
    seconds: float = 240,
) -> tuple[list[int], list[str]]:
    """Run the commands in one shell; returns their exit codes and outputs, partial ones on timeout."""
    mark = f"--{secrets.token_hex(8)}"
    script = "".join(["exec 2>&1\n", *(f"{command}\necho {mark} $?\n" for command in commands)])
    with (folder / "said").open("w+", encoding="utf-8") as said:
        process = subprocess.Popen(
            [interpreter, "-c", script],
            stdin=subprocess.DEVNULL,
            stdout=said,
            cwd=folder,
            env=environment,
            start_new_session=True,
        )
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        said.seek(0)
        parts = re.split(rf"^{mark} (\d+)\n", said.read(), flags=re.MULTILINE)
    return [int(status) for status in parts[1::2]], parts[:-1:2]


def untrue(found: Sequence[Step], outputs: Sequence[str]) -> Iterator[str]:
    """Yield each line that the page shows but the command did not print."""
    for step, output in zip(found, outputs, strict=True):
        real = {_stable(line) for line in output.splitlines()}
        for line in step.shown:
            if _stable(line) not in real:
                yield f"$ {step.command}: {line}"


def _stable(line: str) -> str:
    """The line without what differs from run to run."""
    for pattern, instead in _VOLATILE:
        line = pattern.sub(instead, line)
    return line.strip()
