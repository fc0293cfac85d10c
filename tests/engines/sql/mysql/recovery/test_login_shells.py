"""A backup, the log job and a restore through a real sshd, with each login shell."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from ssh_server import Logins, logins, needs_login_shells, needs_ssh

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site
from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = [pytest.mark.servers, pytest.mark.full_setup, needs_ssh, needs_login_shells]
#: the end of the password, which no quoting changes
CANARY = PASSWORD.rpartition("\\")[2]


@dataclass
class DistantSite(LoggedSite):
    login: tuple[str, ...] = ()

    @property
    def flags(self) -> tuple[str, ...]:
        flags = list(super().flags)
        flags[flags.index("--via") + 1] = " ".join((*self.login, *self.server.prefix))
        return tuple(flags)


@pytest.fixture(scope="module")
def ssh(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Logins]:
    with logins(tmp_path_factory.mktemp("ssh")) as server:
        yield server


@pytest.mark.parametrize(
    "shell",
    ["fish", "tcsh", *(pytest.param(shell, marks=pytest.mark.long) for shell in ("bash", "dash", "zsh"))],
)
def test_rows_come_back_from_the_backup_and_the_saved_logs(ssh: Logins, shell: str, tmp_path: Path) -> None:
    arguments = tmp_path / "arguments"
    recorder = tmp_path / "record"
    recorder.write_text(f'#!/bin/sh\nprintf "%s\\n" "$@" >>{arguments}\nexec "$@"\n')
    recorder.chmod(0o755)
    with logged_site() as local:
        site = DistantSite(local.server, local.tool, login=(str(recorder), *ssh.prefix(shell)))
        site.said("backup")
        site.sql(r"INSERT INTO a.t VALUES (2, 'it''s \\ fine!')")
        site.save_logs()
        rows = site.sql("SELECT * FROM a.t")
        site.replace_server("--log-bin=log", "--server-id=7")

        site.said("restore", "--at", "latest", "--yes")

        assert site.sql("SELECT * FROM a.t") == rows
    assert "mariadb-dump" in arguments.read_text()
    assert CANARY not in arguments.read_text()
