"""What the command line says of a simple engine without a check, whose server is dead or silent."""

from __future__ import annotations

from pathlib import Path

import pytest
from office import Office

ENGINE = """
from hasteward import SimpleEngine

class Plain(SimpleEngine):
    name = "plain"
    dump_command = {dump_command!r}
    load_command = "true"
    health_command = "false"
"""
CLUSTER = ("-e", "plain", "-c", "main", "--via", "")

pytestmark = pytest.mark.servers


def office_with(folder: Path, dump_command: str = "echo data") -> Office:
    office = Office(folder)
    office.install_engine("plain", "hasteward_plain:Plain", ENGINE.format(dump_command=dump_command))
    return office


def test_an_unchecked_dump_is_not_called_proven(tmp_path: Path) -> None:
    headline, *facts = office_with(tmp_path)("backup", *CLUSTER).stdout.splitlines()

    assert headline.endswith(" is saved")
    assert any("not proven" in line for line in facts)


def test_the_headline_of_a_dead_server_says_that_it_is_down(tmp_path: Path) -> None:
    headline = office_with(tmp_path)("triage", *CLUSTER).stdout.splitlines()[0]

    assert headline == "office/main (plain): not healthy: main is down"


def test_a_silent_dump_is_stopped_with_the_option_that_helps(tmp_path: Path) -> None:
    done = office_with(tmp_path, "sleep 60")("backup", *CLUSTER, "--stall-timeout", "5")

    assert done.returncode != 0
    assert "if dump_command is silent for that long" in done.stderr
    assert "--stall-timeout" in done.stderr
