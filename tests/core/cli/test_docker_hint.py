"""On macOS and Windows, help works, and any other command is printed for a container."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from hasteward import __version__

IMAGE = f"hasteward:{__version__}"
#: The standard library and typer are imported first, because they would look for Windows' own modules.
LIKE_WINDOWS = """
import asyncio, os, select, shutil, signal, subprocess, sys, tempfile, typer, uuid, zoneinfo
sys.modules.update(dict.fromkeys(["fcntl", "grp", "pwd", "resource", "termios"]))
del signal.SIGHUP, signal.SIGKILL, select.poll, select.POLLIN
del os.getuid, os.geteuid, os.killpg, os.uname, os.O_CLOEXEC, os.O_NOFOLLOW, os.O_NONBLOCK
sys.platform = "win32"
from hasteward.cli.catalog import installed
from hasteward.cli.main import main

def status(*words):
    sys.argv[1:] = words
    return main()

assert not installed().plugins().broken
for name in ["", *installed().commands()]:
    assert status(*name.split(), "--help") == 0, name
assert (status("version"), status("bakup"), status("backup", "-c", "it's")) == (0, 2, 4)
"""


def test_help_version_and_errors_need_nothing_that_windows_lacks() -> None:
    done = subprocess.run([sys.executable, "-c", LIKE_WINDOWS], capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    assert done.stderr.endswith(f"{IMAGE} backup '--cluster=it''s'\n")


@pytest.fixture
def home(cli: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The working directory and the home, on macOS."""
    cli("version")
    monkeypatch.setattr("sys.platform", "darwin")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    return tmp_path


def printed(text: str) -> tuple[set[str], list[str]]:
    """The options of docker, and the arguments of hasteward."""
    options, arguments = text.partition("next: docker run ")[2].split(IMAGE)
    return set(shlex.split(options)), shlex.split(arguments)


def test_the_paths_of_this_machine_are_mounted(cli: Any, home: Path) -> None:
    (home / ".kube").mkdir()
    (home / ".kube/config").touch()

    done = cli("backup", "-c", "shop", "--backups-path", "it's $mine", "--report", "out/report")

    options, arguments = printed(done.err)
    assert options >= {
        *(f"--volume={home / name}:{home / name}" for name in ("it's $mine", "out", ".kube/config")),
        f"--env=KUBECONFIG={home}/.kube/config",
        f"--user={os.getuid()}:{os.getgid()}",
    }
    paths = [f"--backups-path={home}/it's $mine", f"--report={home}/out/report"]
    assert arguments == ["backup", "--cluster=shop", *paths]
    assert f"next: docker build -t {IMAGE} .\n" in done.err


@pytest.mark.parametrize(
    ("flag", "value", "variable"),
    [
        ("--restic-password", "s3cr3t", "RESTIC_PASSWORD"),
        ("--restic-password-command", "echo s3cr3t", "RESTIC_PASSWORD_COMMAND"),
        ("--backups-path", "rest:https://me:s3cr3t@example.org/", "HASTEWARD_BACKUPS_PATH"),
        ("--via", "env PGPASSWORD=s3cr3t", "HASTEWARD_VIA"),
    ],
)
def test_a_secret_is_passed_by_name(
    cli: Any, home: Path, monkeypatch: pytest.MonkeyPatch, flag: str, value: str, variable: str
) -> None:
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "s3cr3t")

    done = cli("backup", flag, value, "--output", "json")

    assert "s3cr3t" not in done.out + done.err
    assert json.loads(done.out)["errors"][0]["code"] == "platform.unsupported"
    assert printed(done.err)[0] >= {f"--env={variable}", "--env=AWS_SECRET_ACCESS_KEY"}
    assert f"{flag} into the variable {variable}" in done.err
