"""The heartbeat beside a statement ends with the statement."""

from __future__ import annotations

import os
import signal
import subprocess

import pytest

from hasteward_sql.mysql.collect.client import WITH_HEARTBEAT


@pytest.mark.parametrize("shell", [("dash",), ("bash",), ("busybox", "sh")], ids=" ".join)
def test_a_heartbeat_ends_even_if_it_had_no_time_to_start(shell: tuple[str, ...]) -> None:
    # On a busy machine the statement can finish first. Without the statement, that is the usual order.
    (statement,) = [line for line in WITH_HEARTBEAT.splitlines() if "| work" in line]
    script = WITH_HEARTBEAT.replace(statement, ":")
    argv = [*shell, "-c", script, "sh", "600", "SELECT 1", "true"]

    for _ in range(30):
        with subprocess.Popen(
            argv, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, start_new_session=True
        ) as process:
            try:
                _, errors = process.communicate(timeout=20)
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
                raise
        assert (process.returncode, errors) == (0, b"")
