"""Runs the Kubernetes quickstart and the README's triage as written, and compares statuses and output."""

from __future__ import annotations

import os
import re
import secrets
import shlex
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from pages import Step, run_in_shell, steps, unprinted_lines

ROOT = Path(__file__).parents[2]
QUICKSTART = ROOT / "docs/start/quickstart-kubernetes.md"
#: It needs 20 s of CPU time; allow for a busy machine.
TIMEOUT = 600


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[tuple[str, dict[str, str]]]:
    """A unique lab name and an environment with its own home directory. The lab is removed afterwards."""
    name = f"doc{secrets.token_hex(3)}"
    environment = {
        key: value
        for key, value in os.environ.items()
        if not key.startswith(("HASTEWARD", "RESTIC", "XDG", "KUBE"))
    }
    environment |= {
        "HOME": str(tmp_path),
        "PATH": f"{Path(sys.executable).parent}:{ROOT / '.tools/bin'}:{environment['PATH']}",
    }
    yield name, environment
    subprocess.run(
        ["hasteward", "lab", "down", "--name", name], env=environment, capture_output=True, check=False
    )


@pytest.mark.servers
@pytest.mark.timeout(TIMEOUT + 60)
def test_the_quickstart_runs_as_it_is_written(shell: tuple[str, dict[str, str]], tmp_path: Path) -> None:
    name, environment = shell
    found = [Step(f"cd {shlex.quote(str(ROOT))}"), *steps(QUICKSTART.read_text(encoding="utf-8"))]
    # The README shows the triage of a crashed replica, so it runs once the quickstart has crashed one.
    readme = steps((ROOT / "README.md").read_text(encoding="utf-8"))
    (triage,) = (step for step in readme if step.command.startswith("hasteward triage"))
    found.insert(found.index(Step("hasteward lab break stop pg-3")) + 1, triage)
    # Use the test's own lab name.
    commands = [re.sub(r"(hasteward lab [a-z]+)", rf"\1 --name {name}", step.command) for step in found]

    statuses, outputs = run_in_shell(commands, tmp_path, environment, seconds=TIMEOUT)

    outputs = [said.replace(name, "lab") for said in outputs]
    assert statuses == [step.status for step in found], "".join(outputs)
    assert list(unprinted_lines(found, outputs)) == [], "".join(outputs)
    assert list(tmp_path.rglob("first-backup*")) == []


@pytest.mark.parametrize(
    ("page", "wanted"),
    [
        (
            "```console\n$ a\nsaid\n...\n$ b   # exit status 20\n```\n",
            [Step("a", 0, ["said"]), Step("b", 20)],
        ),
        ("```console\n$ a <<X\n> 1\n> X\n```\n```sh\nnot this\n```\n", [Step("a <<X\n1\nX")]),
    ],
)
def test_commands_are_found_in_a_page(page: str, wanted: list[Step]) -> None:
    assert list(steps(page)) == wanted


def test_shown_output_that_was_not_printed_is_detected() -> None:
    shown = [Step("a", 0, ["Snapshot f110991c is saved", "  took    6.1 s", "all is well"])]
    said = ["noise\nSnapshot 0b088f65 is saved\n  took   0.2 s\nall is not well\n"]

    assert list(unprinted_lines(shown, said)) == ["$ a: all is well"]
