"""A simple engine with real processes: a load that is stopped, and the commands that are printed then."""

from __future__ import annotations

import json
import re
import shlex
import signal
import subprocess
from pathlib import Path

import pytest
from office import Office, until

pytestmark = pytest.mark.servers

ENGINE = """
from hasteward import OptionSpec, SimpleEngine

class Diary(SimpleEngine):
    name = "diary"
    variables = (OptionSpec("diary", "?"), OptionSpec("diary_key", "?", secret=True, has_flag=False))
    dump_command = '[ -n "$DIARY_KEY" ]; cat "$DIARY"'
    check_command = '''echo "$1" >"$DIARY.checked"
        while [ -e "$DIARY.stuck" ]; do sleep 0.1; done
        ! grep NOAUTH "$1"'''
    load_command = '''echo half >"$DIARY"
        while [ -e "$DIARY.slow" ]; do sleep 0.1; done
        if [ -e "$DIARY.broken" ]; then set -x; echo "$DIARY_KEY"; false; fi
        cat "$1" >"$DIARY"'''
"""


@pytest.fixture
def office(tmp_path: Path) -> Office:
    """A machine with a backup of the diary, which has changed since. Commands need ``--config``."""
    office = Office(tmp_path)
    office.install_engine("diary", "hasteward_diary:Diary", ENGINE)
    key = json.dumps("canary  it's")
    office.configured(
        f'[clusters.days]\nengine = "diary"\nvia = ""\ndiary = "{tmp_path}/days"\ndiary_key = {key}'
    )
    (tmp_path / "days").write_text("saved")
    assert office("backup", "-c", "days").returncode == 0
    (tmp_path / "days").write_text("changed")
    del office.environment["HASTEWARD_CONFIG"]
    return office


@pytest.mark.parametrize("stop", [signal.SIGKILL, signal.SIGTERM])
def test_a_stopped_load_has_printed_a_way_back_that_works(office: Office, stop: int) -> None:
    days = office.folder / "days"
    cluster = ("-c", "days", "--config", str(office.file))
    days.with_suffix(".slow").touch()
    with office.start("restore", *cluster, "--yes", stderr=subprocess.PIPE) as restore:
        until(lambda: days.read_text() == "half\n", restore)
        beside = office("backup", *cluster, "-e", "diary", "--via", "env", "--diary", str(days))
        restore.send_signal(stop)
        _, printed = restore.communicate()
    until(lambda: len(office.data("get", "kept", *cluster)["kept"]) == 1)
    days.with_suffix(".slow").unlink()

    assert "is running" in beside.stderr
    assert ("during load_command" in printed) == (stop == signal.SIGTERM)
    assert "hasteward undo" not in office("get", "kept", *cluster).stdout
    (way_back,) = re.findall("the way back: hasteward (.*)", printed)
    done = office(*shlex.split(way_back), "--yes")
    assert (done.returncode, days.read_text()) == (0, "changed"), done.stderr


@pytest.mark.parametrize(("command", "content"), [("verify", "saved"), ("backup", "changed")])
def test_a_stopped_check_leaves_no_dump_behind(office: Office, command: str, content: str) -> None:
    checked = office.folder / "days.checked"
    checked.write_text("")
    (office.folder / "days.stuck").touch()

    with office.start(command, "-c", "days", "--config", str(office.file)) as run:
        until(checked.read_text, run)
        dump = Path(checked.read_text().strip())
        checked_content = dump.read_text()
        run.terminate()

    assert checked_content == content
    assert not dump.parent.exists()
    assert len(office.data("get", "backups", "-c", "days", "--config", str(office.file))["backups"]) == 1


def test_a_rejected_dump_exits_with_5_and_needs_attention(office: Office) -> None:
    cluster = ("-c", "days", "--config", str(office.file))
    (office.folder / "days").write_text("NOAUTH")

    done = office("backup", *cluster)

    assert done.returncode == 5
    assert "is saved, but does not count as `latest`" in done.stdout
    assert "check_command exited with 1: NOAUTH" in done.stdout
    assert "Get it back" not in done.stdout
    assert "rejected" in office("get", "backups", *cluster).stdout
    assert office("get", "status", *cluster).returncode == 20
    restored = office("restore", *cluster, "--yes", "--no-keep-old")
    assert "has rejected the dump" in restored.stdout + restored.stderr
    assert (office.folder / "days").read_text() == "saved"


def test_a_secret_that_a_failed_load_prints_is_hidden(office: Office) -> None:
    (office.folder / "days.broken").touch()

    done = office("restore", "-c", "days", "--config", str(office.file), "--yes", "--no-keep-old")

    assert "***" in done.stderr
    assert "canary" not in done.stderr
