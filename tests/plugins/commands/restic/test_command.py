"""`hasteward restic` with a real restic. Each test starts a process, because restic replaces it."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from real_restic import PASSWORD, Processes
from stores import rest_server

from hasteward.cli.catalog import Catalog
from hasteward.cli.parsing import parser
from hasteward_restic.program import ResticProgram

pytestmark = pytest.mark.servers
RESTIC = (sys.executable, "-m", "hasteward.cli.main", "restic")
ODD_NAME = "it's a $(name)"


def restic(*words: str, stdin: bytes = b"", **variables: str) -> subprocess.CompletedProcess[bytes]:
    environment = os.environ | variables
    return subprocess.run([*RESTIC, *words], input=stdin, env=environment, capture_output=True, check=False)


def private_file(path: Path, text: str) -> Path:
    path.write_text(text, encoding="utf-8")
    path.chmod(0o600)
    return path


@pytest.fixture
def config(location: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A configuration file with one repository, whose output format must not apply to restic."""
    password = private_file(tmp_path / "password", PASSWORD)
    table = f'[repositories.main]\nbackups_path = "{location}"\nrestic_password_file = "{password}"\n'
    file = private_file(tmp_path / "config.toml", f'output = "jsonl"\nquiet = true\n{table}')
    monkeypatch.setenv("HASTEWARD_CONFIG", str(file))
    return file


@pytest.mark.usefixtures("config")
def test_input_output_and_status_are_those_of_restic_and_deleting_warns_first() -> None:
    data = bytes(range(256))
    assert restic("backup", "--stdin", "--stdin-filename", ODD_NAME, stdin=data).returncode == 0

    listed = restic("snapshots", "--json")
    (snapshot,) = json.loads(listed.stdout)
    assert (listed.stderr, snapshot["paths"]) == (b"", [f"/{ODD_NAME}"])
    assert restic("dump", "latest", ODD_NAME).stdout == data

    rehearsed = restic("forget", "--dry-run", "-v", snapshot["id"])
    assert (rehearsed.returncode, rehearsed.stderr) == (0, b"")
    forgotten = restic("--json", "forget", snapshot["id"])
    assert forgotten.stderr.startswith(b"warning: this restic command can delete")
    assert restic("dump", "latest", ODD_NAME).returncode == 1
    assert restic("snapshots", "-r", "/nowhere", RESTIC_PASSWORD=PASSWORD).returncode == 10


def test_it_becomes_restic_with_options_and_credentials_and_shows_no_secret(
    config: Path, tmp_path: Path, cheap_repository: Callable[[Path, str], Path], processes: Processes
) -> None:
    login = "the-login-secret"
    store = tmp_path / "store"
    cheap_repository(store / "far", PASSWORD)
    credentials = private_file(
        tmp_path / "login", f"RESTIC_REST_USERNAME=anna\nRESTIC_REST_PASSWORD={login}\n"
    )
    with rest_server(store, users={"anna": login}) as url:
        with config.open("a", encoding="utf-8") as file:
            file.write(
                f'[repositories.far]\nbackups_path = "rest:{url}/far"\ncredentials_file = "{credentials}"\n'
                f'restic_password_command = ["cat", "{tmp_path}/password"]\n'
                'restic_option = ["rest.connections=3"]\nretry_lock = 7\n'
            )
        command = [*RESTIC, "--backups-path", "far", "backup", "-v", "--stdin"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
            assert child.stdout is not None
            assert any(b"read data from stdin" in line for line in child.stdout)
            argv = Path(f"/proc/{child.pid}/cmdline").read_bytes()
            visible = processes.argv_and_environment(child.pid)
            child.send_signal(signal.SIGINT)
            child.communicate(timeout=30)

    assert child.returncode == 130
    assert argv.split(b"\0")[0].endswith(b"/restic")
    assert b"rest.connections=3" in argv
    assert login.encode() not in argv
    assert PASSWORD.encode() not in visible
    assert list((store / "far" / "locks").iterdir()) == []


@pytest.mark.parametrize("stored", [" spaces ", "spaces"])
def test_a_password_with_spaces_opens_what_other_commands_open(
    stored: str, tmp_path: Path, cheap_repository: Callable[[Path, str], Path]
) -> None:
    location = cheap_repository(tmp_path / "repository", stored)

    done = restic("-r", str(location), "backup", "--stdin", stdin=b"data", RESTIC_PASSWORD=" spaces ")

    assert done.returncode == 0, done.stderr


def test_the_restic_of_install_restic_explains_itself_without_a_repository(
    program: ResticProgram, tmp_path: Path
) -> None:
    (tmp_path / "hasteward").mkdir()
    (tmp_path / "hasteward" / "restic").symlink_to(program.path)

    done = restic("forget", "--help", XDG_DATA_HOME=str(tmp_path), PATH="/nowhere")

    assert (done.returncode, done.stderr) == (0, b"")
    assert b"--keep-last" in done.stdout


@pytest.mark.parametrize(
    ("typed", "ours", "theirs"),
    [
        ("restic ls -o a.b=c help", {}, "ls -o a.b=c help"),
        ("restic help", {}, "help"),
        ("restic -v --retry-lock 1m check -q", {}, "-v --retry-lock 1m check -q"),
        ("--backups-path a restic list locks", {"backups_path": "a"}, "list locks"),
        ("restic --require-mount check --repo=a", {"backups_path": "a", "require_mount": True}, "check"),
        ("restic -p a -- --help", {"restic_password_file": "a"}, "--help"),
        ("restic backup -- cat --config a", {}, "backup -- cat --config a"),
    ],
)
def test_restic_gets_every_word_but_our_own_flags(typed: str, ours: dict[str, Any], theirs: str) -> None:
    asked = parser.parse(typed.split(), Catalog().plugins)

    assert isinstance(asked, parser.Invocation)
    assert (asked.given, asked.arguments["args"]) == (ours, tuple(theirs.split()))


@pytest.mark.parametrize("typed", ["--output json restic snapshots", "restic snapshots --backups-path"])
def test_a_flag_that_would_be_lost_is_refused(typed: str) -> None:
    with pytest.raises(parser.UsageProblem):
        parser.parse(typed.split(), Catalog().plugins)


def test_a_relative_path_with_a_colon_is_a_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)

    assert restic("--backups-path", "./a: b", "init", RESTIC_PASSWORD=PASSWORD).returncode == 0
    assert (tmp_path / "a: b" / "config").is_file()
