"""The error of a load leaves out the client's echo of the statement, which may hold rows or passwords."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward import Algorithm, HostRef, RunFailed
from hasteward.testing import ToyWorld
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_via.processes import HostProcesses

ERROR = "ERROR 1396 (HY000) at line 1: Operation CREATE USER failed"
STDERR = f"--------------\nCREATE USER a IDENTIFIED BY canary\n--------------\n\n{ERROR}"


def test_the_echo_of_a_failed_statement_is_in_no_part_of_the_error(tmp_path: Path) -> None:
    client = tmp_path / "mariadb"
    client.write_text(f"#!/bin/sh\ncat >/dev/null; echo '{STDERR}' >&2; exit 1\n")
    client.chmod(0o755)
    server = Server(HostRef(), "root", str(client), "", b"", Flavour.MARIADB, "11.4.0", 0, Algorithm.SHA256)
    context = replace(ToyWorld().context(), host=HostProcesses(os.environ, tmp_path / "locks"), shells=None)

    with pytest.raises(RunFailed) as caught:
        server.load(context, [b"SELECT 1;\n"], what="the accounts")

    error = caught.value
    assert error.message == f"the accounts on this host exited with 1: {ERROR}"
    assert (error.program_status, error.program_stderr, error.code) == (1, ERROR, "load.failed")
    assert "canary" not in repr(vars(error))
