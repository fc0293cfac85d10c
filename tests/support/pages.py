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

from hasteward_lab.conformance.printed_commands import check_output_of_process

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
    """A command of a page, with the exit status and the lines of output that the page shows."""

    command: str
    status: int = 0
    shown: list[str] = field(default_factory=list)


def steps(page: str) -> Iterator[Step]:
    """Yield the commands of the page's console blocks. A line with ``> `` continues a command."""
    for block in _CONSOLE.findall(page):
        step = Step("")
        for line in block.splitlines():
            if line.startswith("$ "):
                if step.command:
                    yield step
                comment = _STATUS.search(line)
                status = int(comment[1]) if comment else 0
                command = _STATUS.sub("", line.removeprefix("$ "))
                step = Step(command, status)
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


def run_in_shell(
    commands: Iterable[str],
    folder: Path,
    environment: Mapping[str, str],
    *,
    interpreter: str = "sh",
    seconds: float = 240,
) -> tuple[list[int], list[str]]:
    """Run the commands in one shell; returns their exit codes and outputs, partial ones on timeout."""
    marker = f"--{secrets.token_hex(8)}"
    script = "exec 2>&1\n"
    for command in commands:
        script += f"{command}\necho {marker} $?\n"
    with (folder / "said").open("w+", encoding="utf-8") as log:
        process = subprocess.Popen(
            [interpreter, "-c", script],
            stdin=subprocess.DEVNULL,
            stdout=log,
            cwd=folder,
            env=environment,
            start_new_session=True,
        )
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        log.seek(0)
        parts = re.split(rf"^{marker} (\d+)\n", log.read(), flags=re.MULTILINE)
    # Outputs and statuses alternate. The last part is whatever follows the last marker.
    outputs = parts[:-1:2]
    statuses = [int(status) for status in parts[1::2]]
    check_output_of_process("\n".join(outputs), environment)
    return statuses, outputs


def unprinted_lines(page_steps: Sequence[Step], outputs: Sequence[str]) -> Iterator[str]:
    """Yield each line that the page shows but the command did not print."""
    for step, output in zip(page_steps, outputs, strict=True):
        printed = {_normalize(line) for line in output.splitlines()}
        for line in step.shown:
            if _normalize(line) not in printed:
                yield f"$ {step.command}: {line}"


def _normalize(line: str) -> str:
    """Return the line with placeholders for the values that differ from run to run."""
    for pattern, replacement in _VOLATILE:
        line = pattern.sub(replacement, line)
    return line.strip()
