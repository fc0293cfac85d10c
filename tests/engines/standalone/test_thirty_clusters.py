"""One machine with thirty clusters: servers, directories, ssh and a container; three are in trouble."""

from __future__ import annotations

import json
import shlex
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from local_servers import free_port
from office import PASSWORD, Office, until
from receivers import mailbox  # noqa: F401  a fixture
from ssh_server import needs_ssh, sshd

from tests.engines.standalone.collect.test_containers import NAME, plain, podman, run_options
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(1200), needs_ssh]

TROUBLED = ["hanging", "failing", "away"]


@pytest.fixture
def container(tmp_path: Path) -> Iterator[str]:
    """The prefix of a container that sees the test's folder."""
    with podman(tmp_path / "container") as (client, image):
        if not plain(*client, "run", "-d", *run_options(tmp_path), *image, "sleep", "1200"):
            plain(*client, "rm", "-f", NAME)
            pytest.skip("podman can run no container here")
        yield shlex.join([*client, "exec", "-i", NAME])
        plain(*client, "rm", "-f", "-t", "0", NAME)


@pytest.fixture
def port(tmp_path: Path) -> Iterator[int]:
    """That of an SSH server."""
    with sshd(tmp_path, number := free_port()):
        yield number


def test_the_others_are_done_one_message_and_one_screen_say_it_and_a_kill_loses_nothing(
    app: Any, shop: Any, container: str, port: int, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    office, mail = Office(tmp_path), request.getfixturevalue("mailbox")
    (tmp_path / "secret").write_text(standalone_kit.PASSWORD)

    def ssh(number: int) -> str:
        options = f"-oBatchMode=yes -oUserKnownHostsFile={tmp_path}/known -i {tmp_path}/key"
        return f"ssh -F /dev/null {options} -p {number} 127.0.0.1"

    def server(name: str, kind: str, prefix: tuple[str, ...], file: str = "secret") -> str:
        via = json.dumps(shlex.join(prefix))
        return f'[clusters.{name}]\nvia = {via}\ndb_type = "{kind}"\nsecret_file = "{tmp_path}/{file}"\n'

    (tmp_path / "wrong").write_text("canary-of-another-server")
    tables = [
        office.directory("hanging", via="sh -c 'cat >/dev/null'", more="stall_timeout = 3600"),
        *(office.directory(f"site{number}") for number in range(20)),
        server("app", "postgres", app.prefix),
        server("shop", "mariadb", shop.prefix),
        server("failing", "mariadb", shop.prefix, "wrong"),
        *(office.directory(f"far{number}", via=ssh(port)) for number in range(3)),
        office.directory("away", via=ssh(free_port())),
        *(office.directory(f"volume{number}", via=container) for number in range(2)),
    ]
    office.configured(f'notify = ["{mail.url}"]\n{"".join(tables)}[jobs.backup]\nschedule = "0 0 1 1 *"\n')

    with office.start("run", "--due", "--quiet", stdout=subprocess.PIPE) as first:
        until(lambda: office.ended() >= 10, first)
        first.kill()
        first.communicate()  # its children have the pipe too, until they have cleaned up
    office.file.write_text(office.file.read_text().replace("[jobs.backup]", "[jobs.backup]\ntimeout = 90"))
    left = [job["cluster"] for job in office.data("get", "jobs")["jobs"] if job["exitCode"] != 0]
    second = office("run", "--due", "--quiet")

    assert (first.returncode, second.returncode, second.stderr) == (-signal.SIGKILL, 5, "")
    screen = second.stdout.splitlines()
    assert [
        line.split()[2] for line in screen if " failed " in line and line.startswith("backup ")
    ] == TROUBLED
    assert screen[-1] == f"Done: {len(left) - 3} of {len(left)}."
    assert len(left) <= 20
    assert len(screen) <= 24
    backups = office.data("get", "backups", "-A")["backups"]
    assert len({one["cluster"] for one in backups if one["proven"]}) == 27
    ((subject, text),) = mail.received
    assert ": backup failed, and 2 more - " in subject
    assert text.count("Cause: ") == 3
    assert text.count("    next: ") >= 1
    assert [one["state"] for one in office.data("get", "runs")["runs"]] == ["failed", "killed"]
    records = "".join(one.read_text() for one in (tmp_path / "state").rglob("*") if one.is_file())
    for secret in (PASSWORD, "canary-of-another-server", standalone_kit.PASSWORD):
        assert secret not in f"{text}{second.stdout}{records}"
