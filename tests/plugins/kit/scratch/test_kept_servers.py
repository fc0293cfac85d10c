"""The scratch folder of a recovery, behind each kind of prefix: removed, or kept until it is discarded."""

from __future__ import annotations

import os
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from local_servers import free_port
from scratch_folders import SERVER, context, is_gone, wait_for
from ssh_server import needs_ssh, sshd

from hasteward import (
    ClusterRef,
    HostRef,
    KeptData,
    KeptKind,
    Refused,
    RunFailed,
    ScratchLocation,
    capture,
    discard_scratch,
    keep_scratch,
    kept_scratch,
    scratch_command,
    scratch_folder,
)
from hasteward_kit.scratch.cleanup import remove_abandoned_folders, remove_dead_recoveries

HERE = HostRef()
HELPER = 'setsid sleep 1000 >/dev/null 2>&1 & echo $! >"$1/helper"'
RUN = """
import sys, time
from hasteward import HostRef
from test_kept_servers import running
with running(HostRef(tuple(sys.argv[1:]))) as location:
    print(location.folder, flush=True)
    time.sleep(1000)
"""


@contextmanager
def running(host: HostRef) -> Iterator[ScratchLocation]:
    with scratch_folder(context(), "", 1, beside=host, user="daemon") as location:
        capture(context(), location.place, ["sh", "-c", f"{SERVER}; {HELPER}", "sh", location.folder])
        yield location


def processes(folder: Path) -> list[int]:
    return [int((folder / name).read_text()) for name in ("pid", "helper")]


def traces(folder: Path, pids: list[int]) -> list[object]:
    paths = filter(os.path.lexists, (folder, Path("/var/tmp", folder.name)))
    return [*paths, *(pid for pid in pids if not is_gone(pid))]


@pytest.fixture
def room() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        Path(folder).chmod(0o777)
        yield Path(folder)


@pytest.fixture
def cluster() -> Iterator[ClusterRef]:
    own = ClusterRef("standalone", "office", f"shop-{secrets.token_hex(4)}")
    yield own
    discard_scratch(context(), own, HERE, kept_scratch(context(), own, HERE))


@pytest.fixture(
    params=[
        "here",
        "busybox",
        pytest.param("ssh", marks=[needs_ssh]),
    ]
)
def host(request: pytest.FixtureRequest, room: Path) -> Iterator[HostRef]:
    if request.param == "here":
        yield HERE
    elif request.param == "busybox":
        if not (busybox := shutil.which("busybox")):
            pytest.skip("needs busybox")
        subprocess.run([busybox, "--install", "-s", room], check=True)
        (room / "gosu").write_text(f'#!/bin/sh\nexec {shutil.which("setpriv")} --reuid "$@"')
        (room / "gosu").chmod(0o755)
        yield HostRef(("env", f"PATH={room}:/usr/bin"))
    else:
        with sshd(room, port := free_port()):
            login = ("-F/dev/null", f"-i{room}/key", f"-oUserKnownHostsFile={room}/known", f"-p{port}")
            yield HostRef(("ssh", *login, "127.0.0.1"))


def test_a_kept_server_runs_until_it_is_discarded(host: HostRef, room: Path, cluster: ClusterRef) -> None:
    later = context()
    with running(HostRef((*host.prefix, "env", f"TMPDIR={room}/"))) as location:
        folder = Path(keep_scratch(later, cluster, location))
    pids = processes(folder)
    remove_abandoned_folders(later, room)
    remove_dead_recoveries(later, host)

    (listed,) = kept_scratch(later, cluster, host)
    of = f"server {cluster.name}"
    assert listed == KeptData(f"{room}/{folder.name}", of, later.run.id, later.run.job, KeptKind.RECOVERED)
    assert listed.size
    assert not any(map(is_gone, pids))
    assert kept_scratch(later, replace(cluster, namespace="other"), host) == ()
    line = scratch_command(location, ["sh", "-c", "id -u"])
    assert int(subprocess.check_output(["sh", "-c", line])) == (os.getuid() or 1)

    discard_scratch(later, cluster, host, [listed])

    assert traces(folder, pids) == []
    with pytest.raises(Refused, match="has changed"):
        discard_scratch(later, cluster, host, [listed])


@pytest.mark.parametrize("guard_dies", [False, True])
def test_a_killed_run_leaves_nothing(host: HostRef, room: Path, *, guard_dies: bool) -> None:
    words = [sys.executable, "-c", RUN, *host.prefix, "env", f"TMPDIR={room}"]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join([str(Path(__file__).parent), *sys.path])}
    with subprocess.Popen(words, stdout=subprocess.PIPE, env=environment, text=True) as child:
        try:
            assert child.stdout is not None
            folder = Path(child.stdout.readline().strip())
            pids = processes(folder)
            remove_dead_recoveries(context(), host)
            assert len(traces(folder, pids)) == 4
            if guard_dies:
                holders = [int(fd.parts[2]) for fd in Path("/proc").glob("[0-9]*") if locks(fd, folder)]
                os.killpg(os.getpgid(holders[0]), signal.SIGKILL)
                wait_for(lambda: all(map(is_gone, holders)))
        finally:
            child.kill()

    if guard_dies and host == HERE:
        remove_abandoned_folders(context())  # as a backup does
    elif guard_dies:
        with scratch_folder(context(), "", 1, beside=host):
            pass
    wait_for(lambda: not traces(folder, pids))


def locks(process: Path, folder: Path) -> bool:
    try:
        return (process / "fd/9").readlink() == folder and b"mktemp" in (process / "cmdline").read_bytes()
    except OSError:
        return False


def test_a_discard_that_stops_half_way_leaves_it_listed(room: Path, cluster: ClusterRef) -> None:
    with running(HERE) as location:
        keep_scratch(context(), cluster, location)
    (room / "rm").write_text('#!/bin/sh\n/bin/rm "$@"; exit 1')
    (room / "rm").chmod(0o755)
    (listed,) = kept_scratch(context(), cluster, HERE)

    with pytest.raises(RunFailed, match="cannot remove"):
        discard_scratch(context(PATH=f"{room}:{os.environ['PATH']}"), cluster, HERE, [listed])

    assert kept_scratch(context(), cluster, HERE) == (replace(listed, kind=KeptKind.LEFTOVER),)


def test_after_a_reboot_the_new_holder_of_its_process_id_lives(cluster: ClusterRef) -> None:
    with scratch_folder(context(), "", 1, beside=HERE) as location:
        folder = Path(keep_scratch(context(), cluster, location))
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=folder.stat().st_uid, cwd=folder) as other:
        (folder / "pid").write_text(f"{other.pid}\n")
        discard_scratch(context(), cluster, HERE, kept_scratch(context(), cluster, HERE))
        assert (folder.exists(), other.poll()) == (False, None)


def test_a_folder_in_use_is_not_discarded(host: HostRef, cluster: ClusterRef) -> None:
    with running(host) as location:
        folder = Path(keep_scratch(context(), cluster, location))
    listed = kept_scratch(context(), cluster, host)
    (data := folder / "data").mkdir()

    with (
        subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=data) as live,
        pytest.raises(Refused, match=f"in use by process {live.pid}"),
    ):
        discard_scratch(context(), cluster, host, listed)
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        server.bind(f"{folder}/s")
        server.listen()
        client.connect(f"{folder}/s")
        with server.accept()[0], pytest.raises(Refused, match="in use by a client session"):
            discard_scratch(context(), cluster, host, listed)

    assert kept_scratch(context(), cluster, host) == listed


def test_a_link_to_another_folder_is_not_followed(room: Path) -> None:
    (room / "notes").mkdir()
    (room / "notes/file").touch()
    (room / "hasteward-scratch.at-12345678").symlink_to(room / "notes")

    remove_dead_recoveries(context(TMPDIR=str(room)), HERE)

    assert (room / "notes/file").exists()


def test_without_space_the_hint_says_how_to_choose_a_folder_there() -> None:
    with (
        pytest.raises(Refused, match="but the recovery needs") as caught,
        scratch_folder(context(), "", 1 << 60, beside=HostRef(("env",))),
    ):
        pass
    assert (caught.value.code, "`env TMPDIR=DIR`" in caught.value.hint) == ("recovery.space", True)
