"""The folder of a local scratch server is removed however the run ends."""

from __future__ import annotations

import hashlib
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from scratch_folders import SERVER, context, is_gone, wait_for

from hasteward.domain.errors import DependencyError, RunFailed, Unproven, Untried
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.questions import capture
from hasteward_kit.processes.shells import ResidentShells
from hasteward_kit.processes.streaming import upload
from hasteward_kit.scratch.cleanup import remove_abandoned_folders
from hasteward_kit.scratch.drill import helper_like
from hasteward_kit.scratch.folder import scratch_folder
from hasteward_kit.scratch.port import DrillOptions

SUPPORT = Path(__file__).parents[3] / "support"
HERE = """
import time
from hasteward_kit.processes.questions import capture
from hasteward_kit.scratch.folder import scratch_folder
from scratch_folders import SERVER, context
with scratch_folder(context(), "", 1) as quarters:
    capture(context(), quarters.place, ["sh", "-c", SERVER, "sh", quarters.folder])
    print(quarters.folder, flush=True)
    time.sleep(1000)
"""


@pytest.fixture
def room() -> Iterator[Path]:
    """A folder that anybody may use: servers do not run as root."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        Path(folder).chmod(0o777)
        yield Path(folder)


def test_the_removal_does_not_wait_for_a_resident_shell(room: Path) -> None:
    (room / "sleep").write_text(f'#!/bin/sh\necho "$1" >>{room}/pauses\nPATH={os.defpath} exec sleep "$1"\n')
    (room / "sleep").chmod(0o755)
    (room / "pauses").touch()
    with closing(ResidentShells()) as shells:
        resident = replace(context(TMPDIR=str(room), PATH=f"{room}:{os.defpath}"), shells=shells)
        with scratch_folder(resident, "", 0, as_root=True) as location:
            capture(resident, location.place, ["true"])

    assert "0.1" not in (room / "pauses").read_text().split()


def test_server_and_folder_go_with_the_block(room: Path) -> None:
    with scratch_folder(context(TMPDIR=str(room)), "/opt/some/bin", 1) as quarters:
        capture(context(), quarters.place, ["sh", "-c", SERVER, "sh", quarters.folder])
        pid = int((Path(quarters.folder) / "pid").read_text())
        path = capture(context(), quarters.place, ["sh", "-c", "echo $PATH"]).stdout.decode()
        assert not is_gone(pid)

    assert Path(quarters.folder).parent == room
    assert path.startswith("/opt/some/bin:")
    wait_for(lambda: is_gone(pid))  # a killed process may take a moment to exit
    assert list(room.iterdir()) == []


def test_server_and_folder_go_when_we_are_killed() -> None:
    words = [sys.executable, "-c", HERE]
    with subprocess.Popen(words, stdout=subprocess.PIPE, cwd=SUPPORT) as child:
        assert child.stdout is not None
        folder = Path(child.stdout.readline().decode().strip())
        pid = int((folder / "pid").read_text())
        child.kill()

    wait_for(lambda: not folder.exists() and is_gone(pid))


def test_a_later_run_removes_what_was_killed_with_its_guard_and_nothing_alive(room: Path) -> None:
    words, later = ["env", f"TMPDIR={room}", sys.executable, "-c", HERE], context(TMPDIR=str(room))
    with subprocess.Popen(words, stdout=subprocess.PIPE, cwd=SUPPORT) as child:
        assert child.stdout is not None
        folder = Path(child.stdout.readline().decode().strip())
        pid = int((folder / "pid").read_text())
        remove_abandoned_folders(later, room)
        for guard in Path(f"/proc/{child.pid}/task/{child.pid}/children").read_text().split():
            os.killpg(int(guard), signal.SIGKILL)
        child.kill()
    assert (folder.exists(), is_gone(pid)) == (True, False)

    with scratch_folder(later, "", 1):
        assert not folder.exists()
    wait_for(lambda: is_gone(pid))


def test_a_disk_without_room_for_it_is_refused() -> None:
    with (
        pytest.raises(Untried, match="free, but the restore test needs"),
        scratch_folder(context(), "", 1 << 60),
    ):
        pass


def test_if_no_folder_can_be_created_the_error_names_the_fix() -> None:
    nowhere = context(TMPDIR="/nonexistent")
    with (
        pytest.raises(DependencyError, match="cannot create a folder") as caught,
        scratch_folder(nowhere, "", 1),
    ):
        pass
    assert caught.value.hint == "set TMPDIR to a writable folder"


def test_what_is_loaded_there_is_compared_with_the_known_digest(room: Path) -> None:
    data = os.urandom(3_000_000)
    known = hashlib.sha256(data).hexdigest()
    asked: dict[str, Any] = {"what": "the load", "algorithm": Algorithm.SHA256, "known": known}
    save = ["sh", "-c", 'cat /dev/stdin >"$TMPDIR/kept"']

    with scratch_folder(context(TMPDIR=str(room)), "", 1) as quarters:
        proof = upload(context(), quarters.place, save, [data[:9], data[9:]], **asked)
        assert Path(quarters.folder, "kept").read_bytes() == data
        with pytest.raises(Unproven, match="the load: the digest"):
            upload(context(), quarters.place, save, [data[1:]], **asked)
        with pytest.raises(Unproven, match="ended before it had read all data"):
            upload(context(), quarters.place, ["head", "-c", "9"], [data], **asked)
        with pytest.raises(RunFailed, match="exited with 3: no"):
            upload(context(), quarters.place, ["sh", "-c", "echo no >&2; exit 3"], [data], **asked)

    assert (proof.length, proof.digest) == (len(data), known)


@pytest.mark.parametrize(
    ("security", "started", "image", "user"),
    [
        ({"runAsUser": 26}, 26, "", 26),
        ({}, 1001, "", 1001),
        ({}, 0, "", 999),
        ({}, 1001, "other:1-alpine", 70),
    ],
    ids=["the pod's", "the image's", "an image that starts as root", "another image"],
)
def test_a_scratch_pod_has_the_user_of_its_source(
    security: dict[str, int], started: int, image: str, user: int
) -> None:
    pod = {
        "spec": {"securityContext": security, "containers": [{"name": "db", "image": "server:1"}]},
        "status": {"containerStatuses": [{"name": "db", "user": {"linux": {"uid": started, "gid": 0}}}]},
    }

    assert helper_like(pod, "db", DrillOptions(image=image)).user == user


@pytest.mark.parametrize("name", ["x" * 100, "my files"], ids=["long", "with a space"])
def test_a_folder_that_is_unfit_for_a_socket_has_a_link_during_the_block(room: Path, name: str) -> None:
    (room / name).mkdir()

    with scratch_folder(context(TMPDIR=str(room / name)), "", 0, as_root=True) as location:
        link = Path(location.socket_folder)
        assert (str(link.readlink()), name in str(link)) == (location.folder, False)

    assert not link.is_symlink()
