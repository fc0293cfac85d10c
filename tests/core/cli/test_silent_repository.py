"""A command says which repository it waits for, if the server takes the connection and never answers."""

from __future__ import annotations

import os
import pty
import socket
import subprocess
import sys
from contextlib import suppress

import pytest

pytestmark = [pytest.mark.no_cover, pytest.mark.usefixtures("clean_environment")]


def test_the_live_line_names_the_repository_without_its_password() -> None:
    screen, terminal = pty.openpty()
    seen = b""
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        command = ["get", "backups", "--backups-path", f"rest:http://me:hunter22@{address}/"]
        environment = {**os.environ, "RESTIC_PASSWORD": "word", "TERM": "xterm", "COLUMNS": "200"}
        argv = [sys.executable, "-m", "hasteward", *command, "--stall-timeout", "20"]
        with subprocess.Popen(argv, env=environment, stdout=terminal, stderr=terminal) as child:
            os.close(terminal)
            with suppress(OSError):  # the command has given up, and closed the terminal
                while address.encode() not in seen:
                    seen += os.read(screen, 4096)
            child.terminate()
    os.close(screen)

    assert f"get backups: waiting for the repository rest:http://me:***@{address}" in seen.decode()
