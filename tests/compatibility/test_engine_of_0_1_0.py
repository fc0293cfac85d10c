"""Engines written against 0.1.0 pass the tests that came with them, and the names that moved are listed.

`hasteward-keyval` is the example that came with 0.1.0. `hasteward-ledger` is a stranger's, who used whatever
0.1.0 (c10b297) offered him; as it stands it passes its tests there, too.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

HERE = Path(__file__).parent
ENGINES = ("keyval", "ledger")


def install(name: str, folder: Path) -> None:
    """What pip writes for it, so that its entry points are found."""
    project = tomllib.loads((HERE / f"hasteward-{name}" / "pyproject.toml").read_text())["project"]
    written = folder / f"hasteward_{name}-{project['version']}.dist-info"
    written.mkdir()
    said = f"Metadata-Version: 2.1\nName: {project['name']}\nVersion: {project['version']}\n"
    (written / "METADATA").write_text(said)
    groups = (
        "\n".join([f"[{group}]", *(f"{key} = {value}" for key, value in entries.items())])
        for group, entries in project["entry-points"].items()
    )
    (written / "entry_points.txt").write_text("\n".join(groups))


def run(folder: Path, *argv: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    """Python with the engines, and with what is installed in `folder`."""
    sources = [str(HERE / f"hasteward-{name}" / "src") for name in ENGINES]
    return subprocess.run(
        [sys.executable, *argv],
        cwd=folder,
        env={"PATH": os.environ["PATH"], "HOME": str(folder)}
        | {"PYTHONPATH": ":".join([*sources, str(folder)])}
        | variables,
        capture_output=True,
        text=True,
        check=False,
        timeout=300,
    )


#: those of the stranger's tests that let every call fail in turn take most of a minute
SWEEPS = "fails or is_as_it_was"


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("name", "chosen"),
    [
        ("keyval", f"not ({SWEEPS})"),
        pytest.param("keyval", SWEEPS, marks=pytest.mark.long),
        ("ledger", f"not ({SWEEPS})"),
        pytest.param("ledger", SWEEPS, marks=pytest.mark.long),
    ],
)
def test_it_passes_its_own_tests(name: str, chosen: str, tmp_path: Path) -> None:
    tests = HERE / f"hasteward-{name}" / "tests" / "test_conformance.py"

    done = run(tmp_path, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-k", chosen, tests)

    assert done.returncode == 0, done.stdout[-3000:]
    assert " passed" in done.stdout.splitlines()[-1]


@pytest.fixture
def installed(tmp_path: Path) -> Path:
    for name in ENGINES:
        install(name, tmp_path)
    return tmp_path


HASTEWARD = ("-m", "hasteward.cli.main")


def test_the_old_names_that_they_use_are_listed(installed: Path) -> None:
    """Also those that are imported when a hook is called; an engine of today uses none."""
    done = run(installed, *HASTEWARD, "engines", "--output", "json")
    said = run(installed, *HASTEWARD, "engines").stdout

    assert (done.returncode, done.stderr) == (0, "")
    engines = {each["name"]: each["oldNames"] for each in json.loads(done.stdout)["data"]["engines"]}
    keyval, ledger = ({each["name"]: each["now"] for each in engines.pop(name)} for name in ENGINES)
    assert not any(engines.values())
    assert keyval["hasteward.domain.capability.Capability"] == "hasteward.Capability"
    assert ledger["hasteward.kit.steps.Deed"] == "hasteward.StepHandler"
    assert f"keyval: uses {len(keyval)} old names of hasteward, which still work; now:\n" in said
    today = [line for line in said.splitlines() if line.startswith("  from hasteward import ")]
    names = [{f"hasteward.{name}" for name in line.rpartition(" import ")[2].split(", ")} for line in today]
    assert names[0] == set(keyval.values())
    assert "hasteward.StepHandler as Deed" in names[1]


def test_a_strangers_command_and_options_are_there(installed: Path) -> None:
    (installed / "dump").write_text("# ledger 2\n# book sales\n1 apples\n# closed\n")

    assert run(installed, *HASTEWARD, "ledger-books", "dump").stdout == "sales\n"
    said = run(installed, *HASTEWARD, "backup", "--help").stdout
    assert all(flag in said for flag in ("--ledger-token", "--ledger-format", "--ledger-skip"))
    wrong = run(
        installed, *HASTEWARD, "backup", "-e", "ledger", "-n", "x", "-c", "y", "--ledger-format", "odd"
    )
    assert wrong.returncode == 3


def test_a_strangers_observer_is_told_and_may_refuse(installed: Path) -> None:
    init = (*HASTEWARD, "init", "--backups-path", str(installed / "store"))
    variables = {"RESTIC_PASSWORD": "released", "LEDGER_AUDIT": str(installed / "audit")}

    frozen = run(installed, *init, LEDGER_FREEZE="the books are closed", **variables)
    assert (frozen.returncode, (installed / "store").exists()) == (21, False)
    assert "init has to wait: the books are closed" in frozen.stderr
    assert run(installed, *init, **variables).returncode == 0

    noted = (installed / "audit").read_text().splitlines()
    assert noted == ["init ended with 21", "init", "init ended with 0"]
