"""An interrupted backup or restore of files leaves process 1 no child that PostgreSQL takes for a crash."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from office import Office

pytestmark = pytest.mark.servers

#: Stands in for process 1. It runs a command, and prints how the orphans that it has adopted have ended.
ADOPT = r"""
import ctypes, json, os, pathlib, subprocess, sys
ctypes.CDLL(None).prctl(36, 1)
run = subprocess.Popen(sys.argv[2:], stdout=sys.stderr)
pathlib.Path(sys.argv[1]).write_text(str(run.pid))
ends = {"run": run.wait()}
try:
    while child := os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOWAIT):
        name = pathlib.Path(f"/proc/{child.si_pid}/comm").read_text().strip()
        status = os.waitstatus_to_exitcode(os.waitpid(child.si_pid, 0)[1])
        if status not in (0, 1) and name != "restic":
            ends[name] = status
except ChildProcessError:
    print(json.dumps(ends))
"""


@pytest.mark.parametrize(
    ("command", "tool", "arguments"),
    [("backup", "stat", "*%d:%i*"), ("backup", "du", "*"), ("restore", "mv", "*"), ("restore", "wc", "-l")],
)
def test_no_killed_program_is_an_orphan(tmp_path: Path, command: str, tool: str, arguments: str) -> None:
    office = Office(tmp_path)
    (tools := tmp_path / "tools").mkdir()
    office.configured(office.directory("site", via=f"env PATH={tools}:{os.defpath}"))
    if command == "restore":
        assert office("backup", "-c", "site").returncode == 0
    # The first call of the tool interrupts the run, and is still busy when the run stops its programs.
    run_id = tmp_path / "pid"
    (tools / tool).write_text(
        f'#!/bin/sh\ncase "$*" in {arguments})\n'
        f"  mkdir {tmp_path}/once && kill $(cat {run_id}) && exec sleep 2\n"
        f'esac 2>/dev/null\nPATH={os.defpath} exec {tool} "$@"\n'
    )
    (tools / tool).chmod(0o755)
    words = ["hasteward", command, "-c", "site", *["--yes"] * (command == "restore")]

    done = subprocess.run(
        [sys.executable, "-c", ADOPT, str(run_id), *words],
        env=office.environment,
        capture_output=True,
        text=True,
        check=True,
    )

    assert json.loads(done.stdout) == {"run": 130}, done.stderr
