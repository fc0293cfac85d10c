"""``--via 'ssh HOST'`` with a real SSH server: round trip, lost connection and rejected login."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from local_servers import free_port
from ssh_server import needs_ssh, sshd

from hasteward.domain.errors import HastewardError, RunFailed
from hasteward.ports.host import HostRef
from hasteward_kit.processes.streaming import stream_mark

from tests.engines.standalone.support import standalone_kit

pytestmark = [
    pytest.mark.servers,
    pytest.mark.timeout(600),
    needs_ssh,
]
CLIENT = """
Host box stranger
  HostName 127.0.0.1
  Port {port}
  UserKnownHostsFile {folder}/known
  BatchMode yes
  IdentitiesOnly yes
Host box
  IdentityFile {folder}/key
Host stranger
  IdentityFile {folder}/other
Host shared
  HostName 127.0.0.1
  Port {port}
  UserKnownHostsFile {folder}/known
  BatchMode yes
  IdentityFile {folder}/key
  ControlMaster auto
  ControlPath {folder}/m
  ControlPersist 60
"""


@dataclass
class Ssh:
    """An sshd run by this user, and the client configuration for it."""

    folder: Path
    server: subprocess.Popen[bytes]

    def prefix(self, host: str = "box") -> tuple[str, ...]:
        return ("ssh", "-F", str(self.folder / "client"), host)

    def hang_up(self) -> None:
        """Close the shared master connection, if there is one."""
        subprocess.run([*self.prefix("shared"), "-O", "exit"], capture_output=True, check=False)

    def cut(self) -> int:
        """Kill sshd's per-connection processes only; returns their number."""
        found = [
            pid
            for pid in below(self.server.pid)
            if (words := standalone_kit.told(pid, "cmdline")).startswith(b"sshd: ")
            and b"[listener]" not in words
        ]
        for pid in found:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        return len(found)


def below(pid: int) -> list[int]:
    """The children of a process, their children, and so on."""
    children = [int(child) for child in standalone_kit.told(pid, f"task/{pid}/children").split()]
    return [one for child in children for one in (child, *below(child))]


@pytest.fixture(scope="module")
def ssh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Ssh]:
    folder = tmp_path_factory.mktemp("ssh")
    port = free_port()
    (folder / "client").write_text(CLIENT.format(folder=folder, port=port))
    with sshd(folder, port) as server:
        made = Ssh(folder, server)
        yield made
        made.hang_up()


def through(steward: Any, *prefix: str) -> Any:
    """Route the same hasteward through a further command prefix."""
    steward.via = HostRef((*prefix, *steward.via.prefix))
    return steward


@pytest.mark.parametrize("host", [pytest.param("box", marks=pytest.mark.long), "shared"])
def test_a_mariadb_comes_back_by_content_also_over_one_shared_connection(
    shop: Any, steward: Any, ssh: Ssh, host: str
) -> None:
    far = through(steward, *ssh.prefix(host))
    before = shop.content("shop", "we-ird `x")
    far.backup()
    shop.sql(
        "UPDATE customer SET name = 'spoilt' WHERE id = 1; DROP VIEW a_second; CREATE TABLE later (n INT)",
        "shop",
    )
    spoilt = shop.content("shop", "we-ird `x")

    far.restore()

    assert shop.content("shop", "we-ird `x") == before != spoilt
    far.undo(far.last)
    assert shop.content("shop", "we-ird `x") == spoilt


@pytest.mark.long
def test_a_postgresql_comes_back_by_content(app: Any, keeper: Any, ssh: Ssh) -> None:
    far = through(keeper, *ssh.prefix("shared"))
    before = app.content("app")
    far.backup()
    app.psql("DELETE FROM t; CREATE TABLE later (n int)", "app")

    far.restore("app")

    assert app.content("app") == before


def test_a_bashrc_that_reads_and_prints_does_not_disturb_a_dump(app: Any, keeper: Any, ssh: Ssh) -> None:
    far = through(keeper, *ssh.prefix("shared"))
    bashrc = ssh.folder / ".bashrc"
    bashrc.write_text('echo Welcome; read -r -t 0.2 answer; touch "$HOME/greeted"\n')
    try:
        far.backup()
    finally:
        bashrc.unlink()

    assert far.repository.listed
    if not (ssh.folder / "greeted").exists():
        pytest.skip("the login shell of this user reads no ~/.bashrc")


def test_a_connection_that_is_cut_makes_no_backup_and_leaves_no_process_there(
    shop: Any, steward: Any, ssh: Ssh
) -> None:
    """Kills the server side, as a dead link would; a client's death would close stdin normally."""
    shop.sql("CREATE TABLE slow AS SELECT REPEAT('x', 1000) AS v FROM seq_1_to_20000", "shop")
    far = through(steward, *ssh.prefix())
    ssh.hang_up()  # so that all remaining connections are this test's
    cut = []

    def cut_all(call: str) -> None:
        # Cut at every write: the first may only find a connection whose command has finished.
        if call == "save.write":
            cut.extend([call] * ssh.cut())

    far.repository.on_call = cut_all
    with pytest.raises(HastewardError) as lost:
        far.backup()
    far.repository.on_call = lambda _call: None

    assert cut
    assert lost.value.code.startswith("stream.") or isinstance(lost.value, RunFailed)
    assert far.repository.listed == []
    deadline = time.monotonic() + 30
    while left := standalone_kit.running(stream_mark(far.via, far.host)):
        assert time.monotonic() < deadline, left
        time.sleep(0.2)
    far.backup()


def test_a_key_that_is_not_let_in_is_one_clear_error(shop: Any, steward: Any, ssh: Ssh) -> None:
    far = through(steward, *ssh.prefix("stranger"))

    with pytest.raises(HastewardError, match="Permission denied") as refused:
        far.backup()

    assert standalone_kit.PASSWORD not in refused.value.message
    assert far.repository.listed == []
    assert isinstance(refused.value, RunFailed)
