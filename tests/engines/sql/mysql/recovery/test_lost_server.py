"""A busy server is destroyed, or its log job is killed, and the replacement has exactly what was saved."""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import threading
import time
from collections.abc import Iterator

import pytest
import sweeps

from tests.engines.sql.mysql.support.binlog_kit import LOGGING, LoggedSite, logged_site
from tests.engines.sql.mysql.support.mysql_kit import MySQL, needs_mysql
from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = [pytest.mark.servers, pytest.mark.timeout(7200)]

COMMITS_A_SECOND = 200
COUNTER = "CREATE TABLE a.counted (id BIGINT AUTO_INCREMENT PRIMARY KEY, n BIGINT UNIQUE)"


def counted(site: LoggedSite) -> int:
    """Return how far the writer has counted, which must be without a hole."""
    rows, highest = map(int, site.sql("SELECT COUNT(*), COALESCE(MAX(n), 0) FROM a.counted").split())
    assert rows == highest
    return rows


@contextlib.contextmanager
def counting(site: LoggedSite) -> Iterator[None]:
    """Go on counting, one commit for each number, until the block ends or the server dies."""
    server = site.server
    program = str(server.programs / "mysql") if isinstance(server, MySQL) else "mariadb"
    first = counted(site) + 1
    stop = threading.Event()
    argv = [program, "--no-defaults", "-uroot", f"--socket={server.socket}", "--skip-reconnect"]
    client = subprocess.Popen(
        argv,
        stdin=subprocess.PIPE,
        stderr=subprocess.PIPE,
        bufsize=0,
        env=os.environ | {"MYSQL_PWD": PASSWORD},
    )

    def write() -> None:
        assert client.stdin is not None
        begun, written = time.monotonic(), 0
        with contextlib.suppress(BrokenPipeError):
            while not stop.wait(max(0, begun + written / COMMITS_A_SECOND - time.monotonic())):
                client.stdin.write(b"INSERT INTO a.counted (n) VALUES (%d);\n" % (first + written))
                written += 1

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield
    finally:
        stop.set()
        writer.join()
        assert b"Duplicate" not in client.communicate()[1]


def saved_count(site: LoggedSite) -> int:
    """Return the highest number in the saved logs, as the database's own program reads it."""
    server = site.server
    program = str(server.programs / "mysqlbinlog") if isinstance(server, MySQL) else "mariadb-binlog"
    for _, content in reversed(site.saved_files()):  # the last may be of a file that was just opened
        text = subprocess.check_output([program, "--no-defaults", "-v", "-"], input=content)
        if numbers := re.findall(rb"(?m)^###   @2=(\d+)", text):
            return max(map(int, numbers))
    return 0


@pytest.mark.parametrize(
    "mysql",
    [
        pytest.param(False, id="mariadb"),
        pytest.param(True, id="mysql", marks=[needs_mysql, pytest.mark.long]),
    ],
)
def test_the_replacement_has_exactly_the_transactions_up_to_the_last_finished_run(mysql: bool) -> None:
    """Each replacement is the next server to be lost. A log job is running or killed at that moment."""
    options = (*LOGGING, "--binlog-format=ROW", "--max-binlog-size=200K")
    lock = ("--binlog-lock",) if mysql else ()
    dice = sweeps.dice(f"lost server {mysql}")
    with logged_site(*options[len(LOGGING) :], mysql=mysql) as site:
        site.sql(COUNTER)
        for loss in range(sweeps.size(3, 20)):
            with counting(site):
                site.said("backup", *lock)
                for _ in range(dice.randint(1, 2)):
                    committed = counted(site)
                    begun = time.monotonic()
                    site.save_logs()
                    usual_seconds = time.monotonic() - begun
                job = site.tool.start("backup", "--method", "logs", *site.flags)
                time.sleep(dice.uniform(0, usual_seconds * 1.2))
                if loss % 2:
                    job.kill()
                site.server.stop()
                job.communicate()
            site.replace_server(*options)
            for _ in range(2):
                site.save_logs("--restart-chain", status=5)
            site.said("restore", "--at", "latest", "--yes")
            assert committed <= counted(site) == saved_count(site), loss
        with counting(site):
            restored = counted(site)
            site.save_logs("--restart-chain", *lock, status=5)
        assert counted(site) > restored
