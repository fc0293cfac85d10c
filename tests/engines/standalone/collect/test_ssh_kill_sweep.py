"""Whole commands through a shared login and shared sessions: their logins, and kill -9 at any moment."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import sweeps
from office import Office, until
from ssh_server import Logins, logins, needs_ssh

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import PASSWORD, running, told

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1800), needs_ssh]
DATABASES = ("app", "b", "c", "d", "e")
BACKUP = ("backup", "-c", "far")
RESTORE = ("restore", "-c", "far", *(f"--database={name}" for name in DATABASES), "--yes", "--no-keep-old")


@dataclass
class Far:
    """A PostgreSQL behind ssh. `temporary` is hasteward's TMPDIR."""

    server: Postgres
    ssh: Logins
    office: Office
    temporary: Path

    def timed(self, *command: str) -> float:
        """Run a command that must succeed, and return its seconds."""
        begun = time.monotonic()
        done = self.office(*command)
        assert done.returncode == 0, done.stderr
        return time.monotonic() - begun

    def kill(self, command: tuple[str, ...], seconds: float, victim: str) -> int:
        """Kill the run or its login, wait until nothing is left, and return the exit status."""
        with self.office.start(*command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
            time.sleep(seconds)
            if victim == "run":
                process.kill()
            for pid in running(f"{self.temporary}/hasteward-ssh-") if victim == "login" else ():
                if told(pid, "cmdline").startswith(b"ssh\0-M\0"):
                    with contextlib.suppress(ProcessLookupError):
                        os.kill(pid, signal.SIGKILL)
        until(self.has_nothing_left)
        return process.returncode

    def has_nothing_left(self) -> bool:
        """Every process of a run has TMPDIR in its environment here, and FAR there."""
        marks = (f"TMPDIR={self.temporary}\0".encode(), f"FAR={self.temporary}\0".encode())
        environments = [told(pid, "environ") for pid in running("")]
        sessions = "SELECT count(*) FROM pg_stat_activity WHERE application_name ~ '^hasteward'"
        return (
            not any(mark in environment for mark in marks for environment in environments)
            and not list(self.temporary.glob("hasteward-ssh-*"))
            and self.server.psql(sessions) == "0"
        )

    def rows(self) -> set[str]:
        return {self.server.psql("SELECT count(*) FROM t", name) for name in DATABASES}

    def damage(self) -> None:
        for name in DATABASES:
            self.server.psql("DELETE FROM t WHERE id = 1", name)


@pytest.fixture
def far(app: Postgres, tmp_path: Path) -> Iterator[Far]:
    app.psql("".join(f"CREATE DATABASE {name} TEMPLATE app STRATEGY file_copy;" for name in DATABASES[1:]))
    (tmp_path / "ssh").mkdir()
    secret = tmp_path / "secret"
    secret.write_text(f"{PASSWORD}\n")
    secret.chmod(0o600)
    office = Office(tmp_path)
    with logins(tmp_path / "ssh") as ssh, tempfile.TemporaryDirectory(dir="/tmp") as temporary:
        office.environment["TMPDIR"] = temporary
        via = " ".join(("ssh", "-F", f"{ssh.home}/client", "box", *app.prefix, f"FAR={temporary}"))
        office.configured(
            f'[clusters.far]\ndb_type = "postgres"\nsecret_file = "{secret}"\nvia = {json.dumps(via)}'
        )
        yield Far(app, ssh, office, Path(temporary))


def test_a_backup_and_a_restore_log_in_once_each_and_leave_nothing(far: Far) -> None:
    far.timed(*BACKUP)
    assert far.ssh.count() == 1
    far.damage()
    far.timed(*RESTORE)

    assert (far.ssh.count(), far.rows()) == (2, {"2"})
    until(far.has_nothing_left)


@pytest.mark.long
@pytest.mark.parametrize("victim", ["run", "login"])
def test_a_backup_killed_at_any_moment_leaves_no_lie(far: Far, victim: str) -> None:
    whole = far.timed(*BACKUP)
    dice = sweeps.dice(victim)

    for _ in range(sweeps.size(6, 40)):
        before = len(far.office.data("get", "backups")["backups"])
        status = far.kill(BACKUP, dice.uniform(0.2, 1) * whole, victim)
        listed = far.office.data("get", "backups")["backups"]
        assert all(entry["proven"] for entry in listed), listed
        assert status != 0 or len(listed) == before + 1
        if len(listed) > before:
            assert far.office("export", "-c", "far", "-o", "-").stdout.count("1\tone\n2\ttwo\n") == len(
                DATABASES
            )

    far.timed(*BACKUP)


@pytest.mark.long
@pytest.mark.parametrize("victim", ["run", "login"])
def test_a_restore_killed_at_any_moment_leaves_all_old_data_or_all_new(far: Far, victim: str) -> None:
    far.timed(*BACKUP)
    whole = far.timed(*RESTORE)
    dice = sweeps.dice(victim)

    for _ in range(sweeps.size(4, 30)):
        far.damage()
        status = far.kill(RESTORE, dice.uniform(0.2, 1) * whole, victim)
        assert far.rows() in ([{"2"}] if status == 0 else [{"1"}, {"2"}])

    far.timed(*RESTORE)
    assert far.rows() == {"2"}
