"""Runs the server quickstart and the README's installation as written, on plain Debian.

Debootstrap makes each root once, below /var/tmp, and the test works on a copy. Only downloads use this
machine's network; PostgreSQL, cron and the SMTP server run in namespaces of their own.
"""

from __future__ import annotations

import email
import email.policy
import json
import os
import re
import shutil
import ssl
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from pages import steps, unprinted_lines

pytestmark = [
    pytest.mark.timeout(3600),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can install Debian into a folder"),
    pytest.mark.skipif(not shutil.which("debootstrap"), reason="needs debootstrap"),
    pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba for a newer Python"),
]

ROOT = Path(__file__).parents[2]
PAGE = ROOT / "docs/start/quickstart-server.md"
ROOTS = Path("/var/tmp/hasteward-roots")
ENVIRONMENT = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "HOME": "/root",
    "LANG": "C.UTF-8",
    "DEBIAN_FRONTEND": "noninteractive",
}
#: ends, and with it everything inside, when its input is closed
BOOT = """
hostname web1 && ip link set lo up && mount -t proc proc "$0/proc" && mount -t tmpfs tmpfs "$0/dev/shm" &&
exec chroot "$0" sh -c 'echo up; cat'
"""
#: a server as somebody has it, with Debian's own restic; the packages must not start their services yet
SERVER = """
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
apt-get update
apt-get install --yes --no-install-recommends postgresql cron sudo restic python3-aiosmtpd
pg_conftool set port 5432
mkdir -p /srv/www && echo welcome >/srv/www/index.html
"""
START = """
service postgresql start
runuser -u postgres -- psql -c 'CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id'
aiosmtpd -n -l 127.0.0.1:25 -c aiosmtpd.handlers.Mailbox /var/mail/admin >/dev/null 2>&1 &
cron
"""
AS_A_USER = """
cd && mkdir "it's 100%" && cd it* && echo '0 0 1 1 * true' | crontab -
printf 'backups_path = "/none"\\nrestic_password_file = "/none"\\n[jobs.check]\\n' >config.toml
export XDG_DATA_HOME=/usr/local/share
hasteward timer install --config config.toml && hasteward timer install --config config.toml
crontab -l >with && hasteward timer remove && crontab -l >without
"""


class Debian:
    """A running root."""

    def __init__(self, folder: Path, pid: str) -> None:
        self.folder, self._pid = folder, pid

    def sh(self, script: str, *, online: bool = False, status: int = 0, user: str = "root") -> str:
        enter = ["nsenter", "-t", self._pid, "-m", "-p", "-u", "-r", "-w", *([] if online else ["-n"])]
        done = subprocess.run(
            [*enter, "runuser", "-u", user, "--", "sh", "-ec", f"cd /src; {script}"],
            env=ENVIRONMENT,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == status, f"{script}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
        return done.stderr if status else done.stdout

    def wait_for(self, pattern: str) -> list[Path]:
        deadline = time.monotonic() + 600
        while not (found := list(self.folder.glob(pattern))):
            assert time.monotonic() < deadline, f"no {pattern}"
            time.sleep(1)
        return found


def plain_root(suite: str) -> Path:
    if not (ROOTS / suite).exists():
        ROOTS.mkdir(mode=0o700, exist_ok=True)
        part = ROOTS / f"{suite}.part"
        shutil.rmtree(part, ignore_errors=True)
        # in a mount namespace, so that a kill leaves nothing mounted there
        subprocess.run(["unshare", "--mount", "debootstrap", "--variant=minbase", suite, part], check=True)
        part.rename(ROOTS / suite)
    return ROOTS / suite


def give_network_settings(folder: Path) -> None:
    """The root reaches the packages the way this machine does."""
    shutil.copy("/etc/resolv.conf", folder / "etc")
    (folder / "etc/hosts").write_text(Path("/etc/hosts").read_text() + "\n127.0.1.1 web1\n")
    shutil.copy(
        ssl.get_default_verify_paths().cafile or "/etc/ssl/certs/ca-certificates.crt", folder / "ca.crt"
    )
    asked = [sys.executable, "-m", "pip", "config", "get", "global.index-url"]
    index = subprocess.run(asked, capture_output=True, text=True, check=False).stdout
    (folder / "etc/pip.conf").write_text(f"[global]\ncert = /ca.crt\n{index and f'index-url = {index}'}")


def add_python(folder: Path) -> None:
    """Make a newer Python than Debian's the `python3` on PATH. Debian's pipx still runs on the old one."""
    prefix = ["--prefix", folder / "opt/python", "--relocate-prefix", "/opt/python", "--always-copy"]
    package = ["--override-channels", "--channel", "conda-forge", "python=3.15"]
    subprocess.run(["micromamba", "create", "--yes", "--quiet", *prefix, *package], check=True)
    (folder / "usr/local/bin/python3").symlink_to("/opt/python/bin/python3")


@pytest.fixture
def debian(suite: str, tmp_path: Path) -> Iterator[Debian]:
    folder = tmp_path / suite
    subprocess.run(["cp", "-a", plain_root(suite), folder], check=True)
    subprocess.run(["git", "clone", "--quiet", "--depth=1", f"file://{ROOT}", folder / "src"], check=True)
    give_network_settings(folder)
    add_python(folder)
    boot = [
        "unshare",
        "--mount",
        "--uts",
        "--net",
        "--pid",
        "--fork",
        "--kill-child",
        "sh",
        "-c",
        BOOT,
        folder,
    ]
    with subprocess.Popen(boot, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as init:
        assert init.stdout.readline() == b"up\n"
        yield Debian(folder, Path(f"/proc/{init.pid}/task/{init.pid}/children").read_text().strip())
    shutil.rmtree(folder)


@pytest.mark.parametrize("suite", [pytest.param("bookworm", marks=pytest.mark.long), "trixie"])
def test_five_commands_lead_to_verified_backups_and_a_mail_on_failure(debian: Debian) -> None:
    setup, _, rest = PAGE.read_text().partition("\n## ")
    pipx, install, restic, init, timer = (step.command for step in steps(setup))
    checks = list(steps(rest))
    debian.sh(SERVER, online=True)
    debian.sh(START)

    debian.sh(pipx, online=True)
    debian.sh(install, online=True)
    assert "next: hasteward install-restic" in debian.sh(init, status=4)
    debian.sh(restic, online=True)
    said = debian.sh(init)
    assert "Keep the password" in said
    assert "the servers' configuration in /etc/postgresql" in said
    (keep_wal,) = re.findall("next: (.*wal_keep_size.*)", said)
    debian.sh(keep_wal)
    assert "The timer is on: cron" in debian.sh(timer)

    # every minute instead of every five, and with a sign of its end
    sooner = "s|^\\*/5|*|; /log-jobs skip/s| # written|; echo $? >/new; mv /new /ended&|"
    debian.sh(f"sed -i '{sooner}' /etc/cron.d/hasteward")
    (ended,) = debian.wait_for("ended")
    assert ended.read_text() == "0\n", debian.sh("hasteward get jobs || true")
    listed = json.loads(debian.sh("hasteward get backups --type backup --output json"))["data"]["backups"]
    assert {one["cluster"]: one["verdict"] for one in listed} == {
        "postgresql": "verified",
        "srv-www": "verified",
    }
    mails = [mail.read_text() for mail in debian.folder.glob("var/mail/admin/new/*")]
    assert not mails, "".join(mails)

    outputs = [debian.sh(check.command) for check in checks]
    assert list(unprinted_lines(checks, outputs)) == []
    (test_mail,) = debian.wait_for("var/mail/admin/new/*")
    test_mail.unlink()

    debian.sh("service postgresql stop; sed -i 's/30 4 /* * /' /etc/hasteward/config.toml")
    mail = debian.wait_for("var/mail/admin/new/*")[0].read_bytes()
    message = email.message_from_bytes(mail, policy=email.policy.default)
    text = message.get_body(("plain",)).get_content()
    assert message["X-RcptTo"] == "admin@example.org"
    assert "postgresql" in text
    assert (debian.folder / "etc/hasteward/password").read_text().strip() not in text

    debian.sh("hasteward timer remove; test ! -e /etc/cron.d/hasteward")
    debian.sh("XDG_DATA_HOME=/usr/local/share; cp -r ~/.local/share/hasteward $XDG_DATA_HOME")
    debian.sh("chmod 755 /usr/local/share/hasteward")
    debian.sh(AS_A_USER, user="postgres")
    home = debian.folder / "var/lib/postgresql/it's 100%"
    assert [line.split()[0] for line in (home / "with").read_text().splitlines()] == ["0", "*/5"]
    assert (home / "without").read_text() == "0 0 1 1 * true\n"


@pytest.mark.parametrize("suite", ["trixie"])
def test_the_readme_leads_to_a_first_backup(debian: Debian) -> None:
    readme = steps((ROOT / "README.md").read_text())
    # CI runs `make`, and tests/docs/test_quickstart.py runs the triage.
    here = [step for step in readme if not step.command.startswith(("make ", "hasteward triage"))]
    install, restic, init, timer, *later = here
    debian.sh(f"{SERVER}apt-get install --yes pipx", online=True)
    debian.sh(START)

    debian.sh(f"{install.command}; {restic.command}", online=True)
    debian.sh(f"{init.command}; {timer.command}")
    debian.sh("hasteward run --due")  # what the timer would start within five minutes

    assert list(unprinted_lines(later, [debian.sh(step.command) for step in later])) == []
