"""A real SSH server on 127.0.0.1, run by this user."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

FETCHED = Path(__file__).parents[2] / ".tools" / "bin" / "sshd"
SSHD = shutil.which("sshd", path=f"{os.environ['PATH']}:/usr/sbin") or (
    str(FETCHED) if FETCHED.exists() else ""
)
needs_ssh = pytest.mark.skipif(
    not (SSHD and shutil.which("ssh")),
    reason="needs ssh and sshd: make setup",
)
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
def sshd(folder: Path, port: int) -> Iterator[subprocess.Popen[bytes]]:
    """Run sshd with its files in `folder`, and yield its process.

    The server accepts the private key `key` and rejects `other`. `known` is a known_hosts file for clients.
    """
    for key in ("host", "key", "other"):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(folder / key)], check=True)
    (folder / "server").write_text(SERVER.format(folder=folder, port=port))
    (folder / "known").write_text(f"[127.0.0.1]:{port} {(folder / 'host.pub').read_text()}")
    argv = [SSHD, "-D", "-e", "-f", str(folder / "server")]
    if os.getuid() == 0:  # as root, sshd needs the account and directory that its package creates
        accounts = Path("/etc/passwd").read_text(encoding="utf-8")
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
