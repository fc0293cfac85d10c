"""Wraps a scenario as a `Patient` for the walker."""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
import tarfile
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from hasteward_lab.conformance.commandline import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import galera, run, truth
from hasteward_lab.scenarios.model import Scenario
from hasteward_lab.walker import Patient


@contextlib.contextmanager
def patient_of(scenario: Scenario, folder: Path) -> Iterator[tuple[Lab, Patient]]:
    """Start a lab in the scenario's state.

    External faults (a partition, an operator that is down) stay active; remove those that no command can fix
    before walking.
    """
    home = Path(tempfile.mkdtemp(dir=folder))
    is_galera = scenario.engine == "galera"
    inspect_member = galera.member if is_galera else truth.member
    with run.start(scenario, None, keep=False, say=lambda _: None) as lab, Hasteward.on(lab, home) as tool:
        cheap_repository(tool.repository)
        run.reach(lab, scenario)
        where = ("-e", scenario.engine, "-c", lab.cluster, "-n", lab.namespace)
        read_capture = _marks_in_galera_capture if is_galera else _marks_in_postgres_capture
        patient = Patient(
            tool,
            where,
            acknowledged={step.write.mark for step in scenario.steps if step.write},
            held=lambda: {name: inspect_member(lab, name).marks for name in _members(lab)},
            captured=partial(read_capture, tool, where),
        )
        yield lab, patient


def _members(lab: Lab) -> list[str]:
    return [name for name in lab.pods if re.fullmatch(rf"{lab.cluster}-\d+", name)]


def _marks_in_postgres_capture(tool: Hasteward, where: tuple[str, ...], ordinal: int) -> set[str]:
    """Return the row marks in a PostgreSQL member's capture, read from the dump that `export` makes.

    The set is empty if the captured files are too damaged to export.
    """
    path = tool.folder / f"{ordinal}.sql"
    if tool("export", *where, "-i", str(ordinal), "-o", str(path)).returncode:
        return set()
    return set(re.findall(r"^([a-z0-9-]+)\t\d+\tx$", path.read_text(encoding="utf-8"), re.MULTILINE))


def _marks_in_galera_capture(tool: Hasteward, where: tuple[str, ...], ordinal: int) -> set[str]:
    """Return the row marks in a Galera member's capture, read by a plain MariaDB server.

    The set is empty if the server does not start on the captured files.
    """
    archive, data = tool.folder / f"{ordinal}.tar", tool.folder / str(ordinal)
    tool.told("export", *where, "-i", str(ordinal), "--raw", "-o", str(archive))
    with tarfile.open(archive) as files:
        files.extractall(data, filter="data")
    server = shutil.which("mariadbd", path=f"{os.environ['PATH']}{os.pathsep}/usr/sbin") or "mariadbd"
    user = ["--user=root"] if os.geteuid() == 0 else []
    subprocess.run(
        [server, "--no-defaults", *user, f"--datadir={data}", f"--tmpdir={tool.folder}", "--bootstrap"],
        input=f"SELECT DISTINCT mark FROM {galera.SCHEMA}.{galera.TABLE} INTO OUTFILE './marks';",  # noqa: S608  ours
        text=True,
        capture_output=True,
        timeout=120,
        check=False,
    )
    return set((data / "marks").read_text().split()) if (data / "marks").exists() else set()
