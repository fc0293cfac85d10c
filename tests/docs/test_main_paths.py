"""After the first backup of the README or the quickstart, each printed command runs and leads on."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from own_machine import NOBODY, Machine
from pages import steps

from hasteward_lab.conformance.printed_commands import check_output_of_process, printed_commands
from hasteward_lab.repository import write_repository

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

README = (Path(__file__).parents[2] / "README.md").read_text(encoding="utf-8")
PASSWORD = "of the first repository"
#: The sandbox has one account. As on a real machine, only a client behind ``sudo -u`` reaches the server.
SUDO = '#!/bin/sh\nshift 2\nPGHOST=/run exec "$@"\n'
#: `paste` runs the first command that the last output has suggested, with any further words
SERVER = r"""
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
$bin/initdb --no-sync --auth-local peer --auth-host scram-sha-256 pg >log
$bin/pg_ctl -D pg -l log -o "-F -k /run -h 127.0.0.1" start >log
sql() { $bin/psql -h /run -Atq "$@"; }
sql postgres -c 'CREATE DATABASE shop'
sql shop -c 'CREATE TABLE orders AS SELECT generate_series(1, 100) AS n'
orders() { echo "orders: $(sql shop -c 'SELECT count(*) FROM orders')"; }
run() { "$@" >out 2>&1 && echo "status: 0" || echo "status: $?"; cat out; }
paste() { eval "run $(sed -En 's/^ *(next|Get it back|Undo it): //p' out | head -n 1) $*"; }
"""
#: from a printed restore on; a command that changes data stops at its plan, and prints the way on
ACCIDENT_AND_BACK = """
sql shop -c 'DELETE FROM orders WHERE n > 10'
paste; paste; orders
paste; paste; orders
"""


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    machine = Machine(tmp_path, NOBODY)
    accounts = machine.etc / "passwd"
    accounts.write_text(accounts.read_text().replace("nobody", "postgres"))
    write_repository(tmp_path / "backups", PASSWORD)
    machine.environment["RESTIC_PASSWORD"] = PASSWORD
    return machine


def played(machine: Machine, script: str) -> str:
    done = machine.run("sh", "-ec", SERVER + script)
    assert done.returncode == 0, done.stdout + done.stderr
    check_output_of_process(done.stdout, machine.environment)
    return done.stdout


def outcomes(output: str) -> str:
    """The exit status of each command, and in brackets the number of orders wherever it was counted."""
    lines = re.findall(r"^(status|orders): (\d+)$", output, re.MULTILINE)
    return " ".join(number if kind == "status" else f"[{number}]" for kind, number in lines)


def test_after_the_backup_of_the_readme_a_bare_restore_leads_to_the_data(machine: Machine) -> None:
    (backup,) = (
        step.command.removeprefix("sudo ") for step in steps(README) if "hasteward backup" in step.command
    )
    sudo = machine.folder / "bin/sudo"
    sudo.parent.mkdir()
    sudo.write_text(SUDO)
    sudo.chmod(0o755)
    machine.environment["PATH"] = f"{sudo.parent}:{machine.environment['PATH']}"
    machine.environment["HASTEWARD_BACKUPS_PATH"] = str(machine.folder / "backups")
    without_via = backup.partition(" --via")[0]

    output = played(
        machine, f"run {backup}; run {without_via}; paste; run hasteward restore{ACCIDENT_AND_BACK}"
    )

    assert outcomes(output) == "0 3 0 3 21 0 [100] 21 0 [10]", output
    assert all("--via 'sudo -u postgres'" in command for command in printed_commands(output))


def test_after_the_backup_of_the_quickstart_each_command_needs_only_the_name(machine: Machine) -> None:
    set_up = 'hasteward config init --backups-path "$PWD/backups" >log 2>&1\n'
    discard = "run hasteward get kept -c postgresql; paste; paste; sql -l | grep -c hasteward_old >kept || :"

    output = played(machine, f"{set_up}run hasteward backup -c postgresql{ACCIDENT_AND_BACK}{discard}")

    assert outcomes(output) == "0 21 0 [100] 21 0 [10] 0 21 0", output
    assert (machine.folder / "kept").read_text() == "0\n"
    flags = {word for command in printed_commands(output) for word in command.split() if word[0] == "-"}
    assert flags == {"-c", "--cluster", "--snapshot", "--confirm"}
    assert re.search(r"^Plan: restore snapshot \w+ of [^(]* UTC into standalone/", output, re.MULTILINE)
