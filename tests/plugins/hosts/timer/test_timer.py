"""The timer is installed in an /etc of the test's own. Real cron runs it in tests/downstream."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from own_machine import NOBODY, Machine

from hasteward.domain.errors import InvalidInput
from hasteward_hosts.timer import units

ODD = """it's 100% "$HOME" `id` é; #"""
CONFIG = """\
backups_path = "/backups"
restic_password_file = "/password"
[clusters.papers]
engine = "standalone"
via = ""
db_type = "files"
path = ["/papers"]

[jobs.backup]
"""
needs_systemd = pytest.mark.skipif(
    not shutil.which("systemd-analyze"), reason="systemd is not installed here"
)


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    made = Machine(tmp_path)
    (made.etc / "hasteward").mkdir()
    (made.etc / "hasteward" / "config.toml").write_text(CONFIG)
    return made


def test_odd_words_stay_text_in_a_line_of_cron() -> None:
    show = "import json, os, sys; print(json.dumps([os.environ['ODD'], *sys.argv[1:]]))"
    line = units.cron_line(units.TimerCall((sys.executable, "-c", show, ODD, "5%"), {"ODD": ODD}), "root")
    *when, command = line.split(" ", 6)

    assert when == ["*/5", "*", "*", "*", "*", "root"]
    assert "%" not in command.replace("\\%", ""), "cron would end the command there"
    done = subprocess.run(["sh", "-c", command.replace("\\%", "%")], capture_output=True, check=True)
    assert json.loads(done.stdout) == [ODD, ODD, "5%"]


def test_odd_words_stay_text_in_a_unit() -> None:
    lines = units.service(
        units.TimerCall(("/opt/my env/python", ODD), {"ODD": ODD}), system=True
    ).splitlines()

    assert """Environment="ODD=it's 100%% \\"$HOME\\" `id` é; #\"""" in lines
    shell = 'ExecStart=/bin/sh -c "exec \\"$$@\\"" sh'
    assert shell + """ "/opt/my env/python" "it's 100%% \\"$$HOME\\" `id` é; #\"""" in lines


@pytest.mark.parametrize("word", ["two\nlines", "back\\slash", "latin-\udce9", "long" * 250])
def test_what_a_line_cannot_hold_is_refused(word: str) -> None:
    with pytest.raises(InvalidInput) as refused:
        units.cron_line(units.TimerCall(("hasteward", word), {}))

    assert refused.value.code == "timer.invalid"


@needs_systemd
def test_units_replace_the_line_of_cron_and_leave_nothing_when_removed(machine: Machine) -> None:
    cron, folder = machine.etc / "cron.d" / "hasteward", machine.etc / "systemd" / "system"
    install = ("timer", "install", "--force", "--scheduler")

    said = machine.hasteward(*install, "cron", status=20, RESTIC_PASSWORD="canary", XDG_STATE_HOME=f"/{ODD}")
    assert "cron is not running" in said
    assert "the timer will not have RESTIC_PASSWORD" in said
    assert "canary" not in said + cron.read_text()
    assert " run --due --quiet --config /etc/hasteward/config.toml " in cron.read_text()
    assert cron.stat().st_mode & 0o777 == 0o644

    said = machine.hasteward(*install, "systemd", status=20, XDG_STATE_HOME=f"/{ODD}")
    assert "Removed the timer in /etc/cron.d/hasteward" in said
    assert (folder / "timers.target.wants" / "hasteward.timer").is_symlink()
    verify = ["systemd-analyze", "verify", *folder.glob("hasteward.*")]
    verified = subprocess.run(verify, capture_output=True, text=True, check=False)
    assert (verified.returncode, verified.stdout, verified.stderr) == (0, "", "")
    assert "systemd is not running" in machine.hasteward("timer", "status", status=20)

    machine.hasteward("timer", "remove")
    assert [*cron.parent.iterdir(), *folder.rglob("hasteward*")] == []
    assert "next: hasteward timer install" in machine.hasteward("timer", "status", status=20)


def test_a_timer_that_was_copied_by_hand_is_not_replaced_unasked(machine: Machine) -> None:
    old = machine.etc / "cron.d" / "hasteward"
    old.parent.mkdir()
    old.write_text("RESTIC_PASSWORD=canary\n30 4 * * *  root  hasteward run\n")

    for words in (["install", "--scheduler", "systemd"], ["remove"]):
        assert "has not written /etc/cron.d/hasteward" in machine.hasteward("timer", *words, status=21)
    assert "canary" not in machine.hasteward("timer", "status", "--output", "json", status=20)
    assert old.exists()
    assert not (machine.etc / "systemd").exists()


def test_root_gets_no_timer_for_a_file_that_others_can_change(machine: Machine) -> None:
    (machine.etc / "hasteward").chmod(0o777)

    said = machine.hasteward("timer", "install", "--scheduler", "cron", status=21)

    assert "a user other than root can change" in said
    assert not (machine.etc / "cron.d").exists()


def test_without_a_scheduler_or_a_valid_file_nothing_is_installed(machine: Machine) -> None:
    assert "neither systemd nor cron" in machine.hasteward("timer", "install", status=4)

    (machine.etc / "hasteward" / "config.toml").write_text(f"{CONFIG}kep = 1\n")
    assert "line 10" in machine.hasteward("timer", "install", "--scheduler", "cron", status=3)
    assert not (machine.etc / "cron.d").exists()


@needs_systemd
def test_another_user_gets_units_of_their_own(tmp_path: Path) -> None:
    machine = Machine(tmp_path, NOBODY)
    (tmp_path / "config.toml").write_text(CONFIG)

    machine.hasteward("timer", "install", "--scheduler", "systemd", "--config", "config.toml", status=20)

    folder = machine.home / ".config" / "systemd" / "user"
    assert (folder / "timers.target.wants" / "hasteward.timer").is_symlink()
    assert f"--config {tmp_path}/config.toml\n" in (folder / "hasteward.service").read_text()


@pytest.mark.parametrize("alarm", ["", f"/{ODD}/alarm.sh"])
def test_the_call_is_read_back_from_a_unit_and_from_a_line(alarm: str) -> None:
    argv = ("/opt/my env/python", "-P", "-m", "hasteward", "run", "--config", ODD)
    call = units.TimerCall(argv, {"ODD": ODD}, alarm)

    for texts in ([units.TIMER, units.service(call, system=True)], [units.cron_line(call, "root")]):
        assert units.installed_call(texts) == units.TimerCall(argv, {}, alarm)


def test_a_line_that_is_too_long_for_the_alarm_goes_without() -> None:
    assert "alarm" not in units.cron_line(units.TimerCall(("x" * 940,), {}, "/state/alarm.sh"))


def test_install_and_status_say_what_the_timer_lacks(machine: Machine) -> None:
    install, cron = ("timer", "install", "--force", "--scheduler"), machine.etc / "cron.d" / "hasteward"
    assert " postgresql.service mariadb.service " in machine.hasteward(*install, "systemd", "--dry-run")

    said = machine.hasteward(*install, "cron", status=20, PGPASSWORD="canary", HTTPS_PROXY="canary")
    assert "will not have HTTPS_PROXY, PGPASSWORD, TMPDIR" in said
    assert "set ping_url in the configuration file" in said
    assert "canary" not in said + cron.read_text()

    cron.write_text(re.sub(r"; /bin/sh .*\? ", "", cron.read_text().replace(sys.executable, "/old/python")))
    said = machine.hasteward("timer", "status", status=20)
    assert "no notification if hasteward crashes; install it again" in said
    assert "/old/python is gone" in said

    machine.hasteward("timer", "remove")
    assert not list(machine.home.rglob("alarm"))


@needs_systemd
def test_a_log_job_gets_a_timer_of_its_own(machine: Machine) -> None:
    cron, folder = machine.etc / "cron.d" / "hasteward", machine.etc / "systemd" / "system"
    config = machine.etc / "hasteward" / "config.toml"
    install = ("timer", "install", "--force", "--scheduler")
    database = '[clusters.shop]\nengine = "standalone"\nvia = "false"\ndb_type = "mariadb"\n'
    with_logs = f'{CONFIG}{database}[jobs.logs]\ncommand = "backup"\nmethod = "logs"\n'

    def is_outdated() -> bool:
        return "timer.outdated" in machine.run("hasteward", "get", "status", "--output", "json").stdout

    machine.hasteward(*install, "systemd", status=20)
    config.write_text(with_logs)
    assert is_outdated()

    machine.hasteward(*install, "systemd", status=20)
    assert not is_outdated()
    assert (folder / "timers.target.wants" / "hasteward-logs.timer").is_symlink()
    assert " --log-jobs skip " in (folder / "hasteward.service").read_text()
    assert " --log-jobs only " in (folder / "hasteward-logs.service").read_text()
    verify = ["systemd-analyze", "verify", *folder.glob("hasteward*")]
    verified = subprocess.run(verify, capture_output=True, text=True, check=False)
    assert (verified.returncode, verified.stdout, verified.stderr) == (0, "", "")

    machine.hasteward(*install, "cron", status=20)
    assert list(folder.rglob("hasteward*")) == []
    assert re.findall(r"--log-jobs (\w+)", cron.read_text()) == ["skip", "only"]
    assert cron.read_text().count("alarm.sh") == 1

    machine.hasteward(*install, "systemd", status=20)
    config.write_text(CONFIG)
    machine.hasteward(*install, "systemd", status=20)
    assert list(folder.rglob("hasteward-logs*")) == []
