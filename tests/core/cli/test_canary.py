"""No command, in any output format, successful or not, prints or writes a secret.

The scenario of the same name looks at real processes, files and pods; this one goes through all combinations.
"""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from command_lines import COMMANDS, valid_arguments

from hasteward.domain.errors import WrongPassword
from hasteward_lab.canaries import in_files, in_text

pytestmark = pytest.mark.no_cover

FORMS = (
    ("--verbose",),
    ("--output", "json"),
    ("--output", "jsonl", "--log-format", "json", "--verbose"),
)


@pytest.fixture
def canaries() -> dict[str, str]:
    # The values contain characters that JSON escapes.
    names = ("password", "cloud", "url", "flag")
    return {name: f'canary-{name}-é"{secrets.token_hex(6)}' for name in names}


@pytest.fixture
def looked(
    cli: Any, canaries: dict[str, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> Iterator[Any]:
    """Runs a command in all output formats and returns the canaries in its output."""
    for name in ("home", "tmp"):
        (tmp_path / name).mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("TMPDIR", str(tmp_path / "tmp"))
    monkeypatch.setenv("RESTIC_PASSWORD", canaries["password"])
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", canaries["cloud"])
    monkeypatch.setenv("HASTEWARD_NOTICE_URL", f"http://127.0.0.1:1/{canaries['url']}")
    monkeypatch.setenv("HASTEWARD_HOOK_VERBS", "triage,backup,restore,export,init")
    monkeypatch.setenv("HASTEWARD_POST_HOOK", f"cp /dev/stdin {tmp_path}/of-the-hook")

    def look(*argv: str) -> list[str]:
        found = []
        for form in FORMS:
            done = cli(*argv, *form, "--report", str(tmp_path / "report"))
            found += in_text(canaries, done.out + done.err, " ".join(form))
            # as JSON writes it
            escaped = {
                name: value.replace("é", "\\u00e9").replace('"', '\\"') for name, value in canaries.items()
            }
            found += in_text(escaped, done.out + done.err, " ".join(form))
            found += in_files(escaped, tmp_path, ())
        return found

    yield look
    assert in_files(canaries, tmp_path, ()) == []


@pytest.mark.parametrize("command", COMMANDS)
def test_no_command_prints_or_writes_a_secret(
    command: str, looked: Any, there: tuple[str, ...], tmp_path: Path
) -> None:
    looked("backup", *there)

    assert looked(*valid_arguments(command, there, tmp_path)) == []
    assert (tmp_path / "report").exists()


def tell(cli: Any, error: Exception) -> None:
    """Make every dependency of a command fail with this error."""

    def fail(_call: str) -> None:
        raise error

    cli.toy.trouble = error
    cli.kubernetes.on_call = cli.repository.on_call = fail


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("kind", [WrongPassword, ZeroDivisionError])
def test_an_error_that_contains_the_password_is_redacted(
    command: str,
    kind: type[Exception],
    looked: Any,
    cli: Any,
    canaries: dict[str, str],
    there: tuple[str, ...],
    tmp_path: Path,
) -> None:
    tell(cli, kind(f"restic said {canaries['password']} and ended"))

    assert looked(*valid_arguments(command, there, tmp_path)) == []


@pytest.mark.parametrize(
    "argv",
    [
        ("backup", "--frce", "--restic-password"),
        ("get", "backups", "--output", "xml", "--restic-password"),
        ("get", "bakups", "--restic-password"),
        (
            "get",
            "backups",
            "--backups-path",
            "/nowhere",
            "--restic-password-file",
            "no-such",
            "--restic-password",
        ),
        ("config", "show", "--restic-password"),
        ("version", "--restic-password"),
    ],
)
def test_a_wrong_command_line_is_not_quoted_with_its_secrets(
    argv: tuple[str, ...], looked: Any, canaries: dict[str, str]
) -> None:
    assert looked(*argv, canaries["flag"]) == []
