"""A scratch server starts with the few programs of a database's image, and tells why it did not."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from scratch_folders import is_gone, wait_for

from hasteward import SERVER_FUNCTIONS

#: Starts a server that writes its id to the file $1. Then the script's process group is killed.
STARTS = """run_apart sh -c 'echo $$ >"$0"; exec sleep 600' "$1" >/dev/null 2>&1 &
until [ -s "$1" ]; do sleep 0.05; done
kill -KILL 0"""
DIES = """run_apart sh -c 'printf "$0"; exit 7' "$2" >"$1" &
wait $!; explain_exit $? "$1" ERROR"""


def run_with(programs: list[str], folder: Path, *argv: str) -> subprocess.CompletedProcess[str]:
    """Run a script that can find only these programs."""
    for name in ("sh", *programs):
        (folder / name).symlink_to(shutil.which(name) or name)
    return subprocess.run(
        [folder / "sh", "-c", SERVER_FUNCTIONS + argv[0], "sh", *argv[1:]],
        env={"PATH": str(folder)},
        capture_output=True,
        text=True,
        start_new_session=True,
        check=False,
    )


@pytest.mark.parametrize("program", ["setsid", "bash"])
def test_a_server_leaves_the_process_group_of_its_script(program: str, tmp_path: Path) -> None:
    script = run_with([program, "sleep"], tmp_path, STARTS, str(tmp_path / "pid"))
    server = int((tmp_path / "pid").read_text())

    assert script.returncode == -signal.SIGKILL
    assert os.getpgid(server) == server
    os.kill(server, signal.SIGKILL)
    wait_for(lambda: is_gone(server))


@pytest.mark.parametrize(
    ("log", "reason"),
    [("starting\n[ERROR] no space\nbye\n", "[ERROR] no space\n"), ("1\n2\n3\n4\n", "2\n3\n4\n"), ("", "")],
)
def test_a_dead_server_is_explained_by_its_log_and_status(log: str, reason: str, tmp_path: Path) -> None:
    script = run_with(["bash", "grep", "head", "tail"], tmp_path, DIES, str(tmp_path / "log"), log)

    assert (script.returncode, script.stderr) == (1, f"{reason}(exit status 7)\n")
