"""The script that captures a member's files, with GNU tar and with that of BusyBox."""

from __future__ import annotations

import io
import os
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from hasteward_vault.collect.scripts import script
from hasteward_vault.facts.shell import CAPTURE, WRITTEN_MEANWHILE

#: more than a pipe holds, so that tar waits for the reader in the middle of vault.db
STORE_SIZE = 4 << 20


@pytest.fixture(params=["tar", "busybox"])
def data(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    program = shutil.which(request.param)
    assert program, f"{request.param} is not installed"
    (tmp_path / "tar").symlink_to(program)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    (tmp_path / "data/raft").mkdir(parents=True)
    (tmp_path / "data/raft/raft.db").write_bytes(b"entries")
    (tmp_path / "data/vault.db").write_bytes(bytes(STORE_SIZE))
    return tmp_path / "data"


def capture_during_write(data: Path, file: str, joining: str) -> subprocess.CompletedProcess[bytes]:
    argv = script(CAPTURE, str(data), joining)
    with subprocess.Popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stderr
        beginning = process.stdout.read(STORE_SIZE // 4)
        with (data / file).open("r+b") as written:
            written.write(b"another attempt to join")
        archive = beginning + process.stdout.read()
        complaint = process.stderr.read()
    return subprocess.CompletedProcess(argv, process.returncode, archive, complaint)


def test_a_slow_copy_counts_although_the_server_keeps_asking_to_join(data: Path) -> None:
    done = capture_during_write(data, "vault.db", "joining")

    assert (done.returncode, done.stderr) == (0, b"")
    with tarfile.open(fileobj=io.BytesIO(done.stdout)) as archive:
        sizes = {file.name: file.size for file in archive if file.isfile()}
    assert sizes == {"raft/raft.db": len(b"entries"), "vault.db": STORE_SIZE}


@pytest.mark.parametrize(("file", "joining"), [("vault.db", ""), ("raft/raft.db", "joining")])
def test_any_other_write_spoils_the_copy(data: Path, file: str, joining: str) -> None:
    done = capture_during_write(data, file, joining)

    assert (done.returncode, b"the server wrote to its files" in done.stderr) == (WRITTEN_MEANWHILE, True)
