"""The deaths of the timer on a booted Debian, in systemd-nspawn with a private network and an SMTP server.

Debootstrap makes the root once, below /var/tmp. A copy of it gets this checkout, its Python and its packages.
"""

from __future__ import annotations

import email
import email.policy
import json
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(1800),
    pytest.mark.skipif(os.geteuid() != 0, reason="only root can boot Debian from a folder"),
    pytest.mark.skipif(not shutil.which("debootstrap"), reason="needs debootstrap"),
    pytest.mark.skipif(not shutil.which("systemd-nspawn"), reason="needs systemd-container"),
    pytest.mark.skipif(sys.base_prefix == "/usr", reason="needs a Python outside of /usr"),
]

ROOT, PACKAGES = Path(__file__).parents[2], sysconfig.get_path("purelib")
VERSION = sysconfig.get_python_version()
PLAIN = Path("/var/tmp/hasteward-roots/bookworm-systemd")
INCLUDE = "systemd,systemd-sysv,dbus,libpam-systemd,curl,cron,msmtp-mta"
SETUP = f"""
for venv in /opt/venv /opt/smtp; do
  /opt/python/bin/python3 -m venv --without-pip $venv
  echo 'import site; site.addsitedir("{PACKAGES}")' >$venv/lib/python{VERSION}/site-packages/ours.pth
done
printf '#!/bin/sh\\nexec /opt/venv/bin/python -m hasteward "$@"\\n' >/usr/local/bin/hasteward
chmod +x /usr/local/bin/hasteward
printf '[Service]\\nExecStart=%s\\n[Install]\\nWantedBy=multi-user.target\\n' \\
  '/opt/smtp/bin/python -m aiosmtpd -n -l 127.0.0.1:25 -c aiosmtpd.handlers.Mailbox /var/mail/admin' \\
  >/etc/systemd/system/smtp.service
systemctl enable --now smtp
# the test starts the service, so that no tick comes between
for kind in system user; do
  mkdir -p /etc/systemd/$kind/hasteward.timer.d
  printf '[Timer]\\nOnCalendar=\\nOnCalendar=yearly\\n' >/etc/systemd/$kind/hasteward.timer.d/rarely.conf
done
mkdir -p /srv/www && echo welcome >/srv/www/index.html
hasteward config init --backups-path /backups --directory /srv/www --mail-to admin@example.org
echo 'before_backup = ["sh", "-c", "[ ! -e /hang ] || (touch /hanging; sleep 600)"]' >>$FILE
"""
ENVIRONMENT = {
    "PATH": "/usr/local/bin:/usr/sbin:/usr/bin",
    "HOME": "/root",
    "FILE": "/etc/hasteward/config.toml",
}
TICK = "systemctl reset-failed; systemctl start hasteward || true"
HANG = """
touch /hang; systemctl reset-failed; systemctl start --no-block hasteward
timeout 120 sh -c 'until rm /hanging; do sleep 0.2; done'; rm /hang
"""
KILL = """
systemctl kill --signal KILL --kill-whom main hasteward
timeout 120 sh -c 'until systemctl is-failed hasteward; do sleep 0.2; done'
"""
DEAD, KILLED, WELL = "no backups are made", "run was killed", "timer is OK again"


class Debian:
    """A root that can be booted. `text` is that of the last mail."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.text = folder, ""

    def boot(self) -> None:
        restic = f"{os.path.realpath(shutil.which('restic'))}:/usr/local/bin/restic"
        alone = ["--private-network", "--register=no", "--link-journal=no", "--console=passive"]
        unit = [] if Path("/run/systemd/system").is_dir() else ["--keep-unit"]
        binds = [f"--bind-ro={path}" for path in (ROOT, f"{sys.base_prefix}:/opt/python", PACKAGES, restic)]
        self._nspawn = subprocess.Popen(["systemd-nspawn", "-qbD", self.folder, *alone, *unit, *binds])
        children = Path(f"/proc/{self._nspawn.pid}/task/{self._nspawn.pid}/children")
        while not (booted := list(filter(self._is_init, children.read_text().split()))):
            assert self._nspawn.poll() is None
            time.sleep(0.2)
        self._init = booted[0]
        self.sh("systemctl is-system-running --wait || true")

    def _is_init(self, pid: str) -> bool:
        """Only with the root of the copy, so that no command reaches this machine's systemd."""
        root = Path("/proc", pid, "root")
        return os.access(root / "run/systemd/private", os.F_OK) and root.samefile(self.folder)

    def halt(self) -> None:
        self._nspawn.send_signal(signal.SIGTERM)
        self._nspawn.wait()

    def sh(self, script: str, status: int = 0) -> str:
        argv = ["nsenter", "-t", self._init, "-m", "-p", "-u", "-n", "-i", "-r", "-w", "sh", "-ec", script]
        done = subprocess.run(argv, env=ENVIRONMENT, input="", capture_output=True, text=True, check=False)
        assert done.returncode == status, f"{script}\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
        return done.stdout if "json" in script else done.stdout + done.stderr

    def mails(self, *scripts: str) -> list[str]:
        """The subjects of the new mails after these scripts."""
        self.sh("\n".join(scripts))
        subjects = []
        for file in sorted(self.folder.glob("var/mail/admin/new/*")):
            message = email.message_from_bytes(file.read_bytes(), policy=email.policy.default)
            subjects.append(message["Subject"].removesuffix(" - hasteward on web1"))
            self.text = message.get_body().get_content()
            file.unlink()
        return subjects

    def reasons(self) -> set[str]:
        answer = json.loads(self.sh("hasteward get status --output json || true"))
        return {reason["code"] for reason in answer["data"]["reasons"]}


@pytest.fixture
def debian(tmp_path: Path) -> Iterator[Debian]:
    if not PLAIN.exists():
        PLAIN.parent.mkdir(mode=0o700, exist_ok=True)
        shutil.rmtree(part := PLAIN.with_suffix(".part"), ignore_errors=True)
        bootstrap = ["debootstrap", "--variant=minbase", f"--include={INCLUDE}", "bookworm", part]
        subprocess.run(["unshare", "--mount", *bootstrap], check=True)
        part.rename(PLAIN)
    debian = Debian(tmp_path / "web1")
    subprocess.run(["cp", "-a", PLAIN, debian.folder], check=True)
    (debian.folder / "etc/hostname").write_text("web1\n")
    (debian.folder / "etc/hosts").write_text("127.0.0.1 localhost web1\n")
    try:
        debian.boot()
        debian.sh(SETUP)
        yield debian
    finally:
        debian.halt()
    shutil.rmtree(debian.folder)


def test_a_broken_environment_and_a_broken_file_each_bring_one_mail(debian: Debian) -> None:
    assert "warning" not in debian.sh("hasteward timer install --force")
    assert (debian.mails(TICK), debian.reasons()) == ([], set())

    assert debian.mails("mv /opt/venv/bin /opt/venv/gone", TICK, TICK) == [DEAD]
    assert "/opt/venv/bin/python is gone" in debian.text
    assert "UTC  srv-www in /backups" in debian.text
    debian.sh("mv /opt/venv/gone /opt/venv/bin; hasteward timer status", status=20)
    assert debian.reasons() == {"timer.dead"}
    assert debian.mails(TICK, TICK, "hasteward timer status") == [WELL]

    assert debian.mails("echo '[oops' >>$FILE", TICK, TICK) == [DEAD]
    assert "is not TOML" in debian.text
    assert debian.mails("sed -i '$d' $FILE", TICK) == [WELL]

    (ordinary,) = debian.mails("rm -r /srv/www ~/.local/state/hasteward/jobs", TICK)
    assert "srv-www" in ordinary
    assert "hasteward.service has failed" in debian.sh("hasteward timer status", status=20)
    assert "timer.dead" not in debian.reasons()
    debian.sh("systemctl disable hasteward.timer")
    assert "timer.dead" in debian.reasons()


def test_a_stop_and_a_reboot_are_no_alarm_but_two_kills_bring_one_mail(debian: Debian) -> None:
    debian.sh("hasteward timer install --force")
    assert debian.mails(HANG, "systemctl stop hasteward; hasteward timer status", HANG) == []
    debian.halt()
    debian.boot()
    assert (debian.mails("hasteward timer status", TICK), debian.reasons()) == ([], set())

    assert debian.mails("rm -r ~/.local/state/hasteward/jobs", HANG, KILL, HANG, KILL, TICK) == [KILLED]
    assert debian.reasons() == {"timer.dead", "job.killed"}
    assert (debian.mails("hasteward run --failed", TICK), debian.reasons()) == ([WELL], set())


def test_a_users_unit_and_cron_with_sendmail_tell_of_lost_packages(debian: Debian) -> None:
    user = "runuser -u ada -- env XDG_RUNTIME_DIR=/run/user/1000"
    debian.sh(
        "useradd -m -u 1000 ada; loginctl enable-linger ada; systemctl start user@1000\n"
        f"install -o ada -m 600 $FILE ~ada/own.toml; {user} hasteward timer install --config ~ada/own.toml\n"
        "runuser -u ada -- hasteward timer status; hasteward timer install --force --scheduler cron\n"
        "systemctl stop cron; rm -r /opt/venv/lib"
    )
    assert debian.mails(f"{user} systemctl --user start hasteward || true") == [DEAD]
    assert "No module named hasteward" in debian.text

    assert debian.mails(
        "rm /usr/bin/curl; printf 'account default\\nhost localhost\\nfrom root@web1\\n' >/etc/msmtprc",
        """sed -i 's|^\\*/5|MAILTO=""\\n*|' /etc/cron.d/hasteward; systemctl start cron""",
        "timeout 180 sh -c 'until ls /var/mail/admin/new/*; do sleep 1; done'",
    ) == [DEAD]
