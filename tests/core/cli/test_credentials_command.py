"""The variables of a backend from a program."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest
from toy_cli import STORE, Cli

from hasteward.cli.credentials import CommandCredentials
from hasteward.domain.errors import HastewardError


def test_the_program_runs_once_on_first_use_and_without_our_secrets(cli: Cli, tmp_path: Path) -> None:
    ran = tmp_path / "ran"
    script = f"echo >>{ran}; echo \"export B2_ACCOUNT_KEY='a b$RESTIC_PASSWORD'\""

    assert cli("get", "backups", *STORE, "--credentials-command", shlex.join(["sh", "-c", script])).code == 0

    assert not ran.exists()
    assert dict(cli.asked[0].credentials or {}) == {"B2_ACCOUNT_KEY": "a b"}
    assert ran.read_text() == "\n"


def test_a_flag_overrides_a_file_of_the_environment_and_two_flags_conflict(
    cli: Cli, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_CREDENTIALS_FILE", "/nowhere")
    words = ("get", "backups", *STORE, "--credentials-command", "echo A=1")

    assert cli(*words).code == 0
    assert cli.asked[0].credentials == {"A": "1"}
    both = cli(*words, "--credentials-file", "/nowhere")
    assert (both.code, "--credentials-command exclude each other" in both.err) == (3, True)


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        (["/nowhere"], "the credentials command '/nowhere' cannot be started: No such file or directory"),
        (["sh", "-c", "echo A=canary; exit 2"], "the credentials command 'sh' exited with status 2"),
        (["sh", "-c", "false | cat"], "the credentials command 'sh' printed no variable"),
        (["echo", "canary"], "the output of the credentials command 'echo', line 1, is not NAME=VALUE"),
    ],
)
def test_a_failure_is_named_without_the_output(argv: list[str], message: str) -> None:
    with pytest.raises(HastewardError) as raised:
        dict(CommandCredentials(argv, "--credentials-command", {}))

    assert raised.value.message == message
