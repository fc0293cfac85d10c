"""A drill on a machine whose /tmp is a small tmpfs."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hasteward_kit.scratch.folder import _GUARD
from hasteward_lab.repository import write_repository

SCRIPT = """
mount --bind "$1" /mnt
mount -t tmpfs -o size=20M none /var/tmp
mount -t tmpfs -o size=2M none /tmp
set -- -e standalone -c site --via '' --db-type files --path /mnt/site --backups-path /mnt/repository
hasteward backup "$@"
hasteward verify "$@"
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root mounts")
@pytest.mark.skipif(Path(__file__).parts[1] in {"tmp", "var", "mnt"}, reason="the mounts would hide the code")
def test_a_small_backup_is_verified_in_a_small_var_tmp(tmp_path: Path) -> None:
    write_repository(tmp_path / "repository", "of-the-test")
    (tmp_path / "site").mkdir()
    (tmp_path / "site/page").write_text("saved")
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = {"PATH": path, "HOME": "/mnt", "RESTIC_PASSWORD": "of-the-test"}

    argv = ["unshare", "--mount", "sh", "-ec", SCRIPT, "sh", tmp_path]
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr


FULL_TMP = """#!/bin/sh
echo 'Filesystem 1024-blocks Used Available Capacity Mounted on'
case $3 in /tmp) echo "$DEVICE 1000 990 10 99% /tmp" ;; *) echo "$DEVICE 1000 10 990 1% /var/my tmp" ;; esac
"""


@pytest.mark.parametrize("device", ["tmpfs", "pool/my data"])
def test_a_full_tmp_is_avoided_whatever_its_device_is_called(tmp_path: Path, device: str) -> None:
    (tmp_path / "df").write_text(FULL_TMP)
    (tmp_path / "df").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "DEVICE": device}

    argv = ["sh", "-c", _GUARD, "sh", "", "500"]
    done = subprocess.run(argv, env=environment, input="", capture_output=True, text=True, check=True)

    assert Path(done.stdout.strip()).parent == Path("/var/tmp")
