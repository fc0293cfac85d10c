"""The commands of a run share one login, on a real sshd that allows two sessions for each."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from ssh_server import Logins, logins, needs_ssh

from hasteward.domain.errors import RunFailed
from hasteward.ports.context import EngineContext, Tuning
from hasteward.ports.host import HostRef
from hasteward.ports.kubernetes import StreamStalled
from hasteward_kit.processes.questions import Captured, Question, capture, capture_each
from hasteward_testing.toy.world import ToyWorld
from hasteward_via.processes import HostProcesses

pytestmark = [pytest.mark.servers, needs_ssh]
#: prints the ports of the connection
CONNECTION = ["printenv", "SSH_CONNECTION"]


@dataclass(frozen=True)
class Client:
    """`folder` is its TMPDIR, and so is in the arguments of each ssh that shares a login."""

    server: Logins
    host: HostProcesses
    context: EngineContext
    folder: Path

    def place(self, *options: str, then: tuple[str, ...] = ()) -> HostRef:
        return HostRef(("ssh", "-F", str(self.server.home / "client"), *options, "box", *then), "box")

    def connection(self, place: HostRef) -> bytes:
        return capture(self.context, place, CONNECTION).stdout

    def processes(self) -> dict[int, list[bytes]]:
        found = {}
        for file in Path("/proc").glob("[0-9]*/cmdline"):
            with contextlib.suppress(OSError):
                if bytes(self.folder) in (words := file.read_bytes()):
                    found[int(file.parent.name)] = words.split(b"\0")
        return found

    def master(self) -> int:
        (pid,) = [pid for pid, words in self.processes().items() if words[:2] == [b"ssh", b"-M"]]
        return pid

    def has_left_nothing(self) -> bool:
        return not self.processes() and not any(self.folder.iterdir())


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Logins]:
    with logins(tmp_path_factory.mktemp("ssh"), settings="MaxSessions 2") as started:
        yield started


@pytest.fixture
def client(server: Logins, tmp_path: Path) -> Iterator[Client]:
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:  # short enough for a socket
        host = HostProcesses(os.environ | {"TMPDIR": folder}, tmp_path)
        made = Client(server, host, replace(ToyWorld().context(), host=host, tuning=Tuning(60)), Path(folder))
        yield made
        host.log_out()
        wait_until(made.has_left_nothing)


def test_commands_share_one_private_login_whatever_follows_the_host(client: Client) -> None:
    before = client.server.count()

    connections = {client.connection(client.place(then=then)) for then in [(), ("env", "A=b"), ("nice",), ()]}

    assert (len(connections), client.server.count() - before) == (1, 1)
    assert [folder.stat().st_mode & 0o777 for folder in client.folder.iterdir()] == [0o700]


def test_other_settings_get_another_login(client: Client) -> None:
    """Loopback has many addresses, and so stands for two hosts."""
    first = client.connection(client.place())
    second = client.connection(client.place("-b", "127.0.0.2"))

    assert (first.split()[0], second.split()[0]) == (b"127.0.0.1", b"127.0.0.2")


def test_commands_beyond_the_servers_sessions_log_in_without_a_word(client: Client, tmp_path: Path) -> None:
    # Each keeps its session until all have one.
    script = 'echo >>"$0"; until [ "$(wc -l <"$0")" = 3 ]; do sleep 0.02; done; exec "$@"'
    argv = ["sh", "-c", script, str(tmp_path / "begun"), *CONNECTION]

    answers = capture_each(client.context, [Question(client.place(), argv)] * 3)

    assert [answer.stderr for answer in answers if isinstance(answer, Captured)] == [""] * 3
    assert len({answer.stdout for answer in answers if isinstance(answer, Captured)}) == 2


@pytest.mark.parametrize("way", ["-S none", "file", "own path", "script"])
def test_we_share_nothing_where_the_user_has_decided(client: Client, tmp_path: Path, way: str) -> None:
    (tmp_path / "config").write_text(f"Include {client.server.home}/client\nControlMaster no\n")
    (tmp_path / "ssh").write_text('#!/bin/sh\nexec ssh "$@"\n')
    (tmp_path / "ssh").chmod(0o755)
    place = {
        "-S none": client.place(then=("-S", "none")),
        "file": client.place("-F", str(tmp_path / "config")),
        "own path": client.place("-o", "ControlPath=/nonexistent/%C"),
        "script": HostRef((str(tmp_path / "ssh"), *client.place().prefix[1:])),
    }[way]

    assert client.connection(place)
    assert client.has_left_nothing()


def test_without_room_for_a_socket_each_command_logs_in(client: Client, tmp_path: Path) -> None:
    host = HostProcesses(os.environ | {"TMPDIR": "/nonexistent"}, tmp_path)

    assert capture(replace(client.context, host=host), client.place(), CONNECTION).stdout


def test_a_jump_host_is_logged_in_to_once_too(client: Client, tmp_path: Path) -> None:
    (tmp_path / "config").write_text(f"Include {client.server.home}/client\nHost box\nProxyJump gate\n")
    place = client.place("-F", str(tmp_path / "config"))
    before = client.server.count()

    assert client.connection(place) == client.connection(place)
    assert client.server.count() - before == 2


def test_a_rejected_login_is_tried_once_and_says_why(client: Client) -> None:
    with pytest.raises(RunFailed, match=r"ssh to box exited with 255: .*Permission denied"):
        client.connection(client.place("-l", "stranger"))

    assert client.server.count("Invalid user stranger from") == 1


def test_a_broken_connection_ends_its_commands_and_the_next_logs_in_again(client: Client) -> None:
    place = client.place()
    first = client.connection(place)
    mark = f"{client.folder}-command"
    argv = ["sh", "-c", f"kill {client.master()}; sleep 600; : {mark}"]

    with pytest.raises(RunFailed, match="exited with 255"):
        capture(client.context, place, argv)

    wait_until(lambda: not any(mark.encode() in b" ".join(words) for words in client.processes().values()))
    assert client.connection(place) != first


def test_after_a_stall_the_next_command_logs_in_again(client: Client) -> None:
    place = client.place()
    first = client.connection(place)
    master = client.master()

    os.kill(master, signal.SIGSTOP)
    try:
        with pytest.raises(StreamStalled), client.host.run(place, ["true"], stall_seconds=0.1) as stream:
            stream.receive()
        assert client.connection(place) != first
    finally:
        os.kill(master, signal.SIGCONT)


def test_a_login_outlasts_the_end_of_the_run_for_a_command_that_still_uses_it(client: Client) -> None:
    with client.host.run(client.place(), ["sh", "-c", "echo; read -r _"], stall_seconds=60) as stream:
        stream.receive()
        client.host.log_out()
        stream.send(b"\n")

        assert getattr(stream.receive(), "exit_code", None) == 0


def test_a_run_that_is_killed_leaves_nothing_here_or_there(client: Client) -> None:
    code = """
import os, sys
from pathlib import Path
from hasteward.ports.host import HostRef
from hasteward_kit.streams.wrapper import download_argv
from hasteward_via.processes import HostProcesses
folder = os.environ["TMPDIR"]
argv = download_argv(["sh", "-c", f"echo up; sleep 600; : {folder}"], run="r", nonce="0" * 32)
with HostProcesses(os.environ, Path()).run(HostRef(tuple(sys.argv[1:])), argv, stall_seconds=60) as stream:
    stream.receive()
    assert os.listdir(folder)
    os.kill(os.getpid(), 9)
"""
    environment = os.environ | {"TMPDIR": str(client.folder)}

    killed = subprocess.run(
        [sys.executable, "-c", code, *client.place().prefix], env=environment, check=False
    )

    assert killed.returncode == -signal.SIGKILL
    wait_until(client.has_left_nothing)
