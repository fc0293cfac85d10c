"""A real SSH server on 127.0.0.1, run by this user."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
from local_servers import free_port

FETCHED = Path(__file__).parents[2] / ".tools" / "bin" / "sshd"
SSHD = shutil.which("sshd", path=f"{os.environ['PATH']}:/usr/sbin") or (
    str(FETCHED) if FETCHED.exists() else ""
)
needs_ssh = pytest.mark.skipif(
    not (SSHD and shutil.which("ssh")),
    reason="needs ssh and sshd: make setup",
)
LOGIN_SHELLS = ("bash", "dash", "zsh", "fish", "tcsh")
needs_login_shells = pytest.mark.skipif(
    os.getuid() != 0 or not all(map(shutil.which, LOGIN_SHELLS)),
    reason="needs root for accounts of its own, and zsh, fish and tcsh: make setup",
)
_CLIENT = """
HostName 127.0.0.1
Port {port}
UserKnownHostsFile {folder}/known
IdentityFile {folder}/key
IdentitiesOnly yes
BatchMode yes
KexAlgorithms curve25519-sha256
"""
SERVER = """
ListenAddress 127.0.0.1:{port}
HostKey {folder}/host
AuthorizedKeysFile {folder}/key.pub
AuthenticationMethods publickey
StrictModes no
UsePAM no
PidFile none
# an empty home, so that no start-up file of the user runs at each login
SetEnv HOME={folder}
Subsystem sftp internal-sftp
"""


@contextmanager
def sshd(
    folder: Path, port: int, shells: Mapping[str, str] | None = None, settings: str = ""
) -> Iterator[subprocess.Popen[bytes]]:
    """Run sshd with its files in `folder`, and yield its process.

    The server accepts the private key `key` and rejects `other`. `known` is a known_hosts file for clients.
    `shells` maps further names of root, which only this server knows, to their login shells. `settings` are
    further lines for the server's configuration.
    """
    for key in ("host", "key", "other"):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(folder / key)], check=True)
    (folder / "server").write_text(SERVER.format(folder=folder, port=port) + f"{settings}\n")
    (folder / "known").write_text(f"[127.0.0.1]:{port} {(folder / 'host.pub').read_text()}")
    argv = [SSHD, "-D", "-e", "-f", str(folder / "server")]
    if os.getuid() == 0:  # as root, sshd needs the account and directory that its package creates
        accounts = Path("/etc/passwd").read_text(encoding="utf-8")
        for name, shell in (shells or {}).items():
            accounts += f"{name}:*:0:0::{folder}:{shell}\n"
        (folder / "passwd").write_text(f"{accounts}sshd:x:65533:65534::/run/sshd:/usr/sbin/nologin\n")
        sandbox = [
            "bwrap",
            "--die-with-parent",
            "--dev-bind",
            "/",
            "/",
            "--tmpfs",
            "/run",
            "--dir",
            "/run/sshd",
        ]
        argv = [*sandbox, "--ro-bind", str(folder / "passwd"), "/etc/passwd", *argv]
    with (folder / "log").open("wb") as log:
        server = subprocess.Popen(argv, stderr=log)
    try:
        deadline = time.monotonic() + 60
        while "Server listening" not in (output := (folder / "log").read_text()):
            assert server.poll() is None, output
            assert time.monotonic() < deadline, output
            time.sleep(0.1)
        yield server
    finally:
        server.terminate()
        server.wait()


@dataclass(frozen=True)
class Logins:
    """An sshd with an account for each login shell, and for nologin. `home` is the home of them all."""

    home: Path

    def prefix(self, account: str) -> tuple[str, ...]:
        return ("ssh", "-F", str(self.home / "client"), f"{account}@box")

    def count(self, words: str = "Accepted publickey") -> int:
        """How often the server has logged these words: by default, the number of logins so far."""
        return (self.home / "log").read_text().count(words)


@contextmanager
def logins(folder: Path, settings: str = "") -> Iterator[Logins]:
    """Run an sshd whose accounts are named after their login shells."""
    port = free_port()
    (folder / "client").write_text(_CLIENT.format(folder=folder, port=port))
    shells = {name: str(shutil.which(name)) for name in LOGIN_SHELLS} | {"nologin": "/usr/sbin/nologin"}
    with sshd(folder, port, shells, settings):
        yield Logins(folder)
