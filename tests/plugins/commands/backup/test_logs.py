"""``backup --method logs`` and the recovery from what it saves, on the toy engine."""

from __future__ import annotations

import pytest
from toy_cli import CLUSTER, STORE, Cli, Done

from hasteward.testing.toy.log_files import ToyLogs

THERE = (*CLUSTER, *STORE)


@pytest.fixture
def logs(cli: Cli) -> ToyLogs:
    return cli.with_logs()


def save(cli: Cli, *flags: str) -> Done:
    return cli("backup", *THERE, "--method", "logs", *flags)


def test_an_empty_replacement_gets_the_last_saved_commit(cli: Cli, logs: ToyLogs) -> None:
    assert save(cli).code == 21
    assert cli("backup", *THERE).code == 0
    logs.write(2)
    assert "The logs are saved up to" in save(cli).out
    logs.rotate()
    logs.write()
    assert save(cli).code == 0
    saved_rows = logs.servers.live
    logs.write()

    logs.replace()
    for _ in range(2):
        done = save(cli, "--restart-chain")
        assert (done.code, "--at latest" in done.out) == (5, True)
    done = cli("restore", *THERE, "--at", "latest", "--yes")
    assert done.code == 0, done.err
    assert logs.servers.live == saved_rows

    assert "new ones are saved" in save(cli, "--restart-chain").out
    assert save(cli, "--restart-chain").code == 0
