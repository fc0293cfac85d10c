"""A script may pass the same flags to each of the main commands."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward.cli.parsing import parser
from hasteward.plugins import built_in

FLAGS = (
    *("-e toy", "-c box", "-n db", "--backups-path /x", "--restic-password word", "-i 2", "-f"),
    *("--no-escrow", "-m dump", "--snapshot latest", "--heal-timeout 9", "--delete-timeout 9", "-v"),
)
LISTINGS = ("get backups", "get policies", "get repositories", "get status")
#: by command, the flags that it refuses because it would change other data than they name
REFUSED: dict[str, tuple[str, ...]] = {
    **dict.fromkeys(("triage", "backup", "restore", "export", *LISTINGS), ()),
    "repair": ("--snapshot abc123", "-m native"),
    "prune": ("-i 2", "--snapshot abc123", "-m native"),
    "serve": ("-e toy", "-c box", "-i 2", "--backups-path /x"),
}


@pytest.mark.parametrize("command", REFUSED)
def test_each_is_accepted_before_and_after_the_command_unless_it_would_mislead(command: str) -> None:
    words = [word for flag in FLAGS if flag not in REFUSED[command] for word in flag.split()]

    after = parser.parse([*command.split(), *words], built_in)
    before = parser.parse([*words, *command.split()], built_in)

    assert (before.command, before.given, before.ignored) == (command, after.given, after.ignored)
    for flag in REFUSED[command]:
        for line in (f"{command} {flag}", f"{flag} {command}"):
            with pytest.raises(parser.UsageProblem, match="changes data, and would not keep to"):
                parser.parse(line.split(), built_in)


def test_one_without_effect_is_warned_of_and_not_in_the_help(cli: Any, where: tuple[str, ...]) -> None:
    done = cli("triage", *where, "-m", "dump", "--no-escrow")

    assert (done.code, done.err.splitlines()[:-1]) == (0, ["warning: --no-escrow has no effect on triage"])
    assert "--no-escrow" not in cli("triage", "--help-all").out
    assert "--instance has no effect on undo" in cli("undo", *where, "-i", "2").err


@pytest.mark.parametrize("command", ["undo", "get kept", "discard"])
def test_the_commands_after_a_restore_take_its_repository_flags(command: str) -> None:
    flags = ["--backups-path", "/x", "--restic-password-file", "/y", "--require-mount"]

    asked = parser.parse([*command.split(), "-c", "box", *flags], built_in)

    assert asked.given == {"cluster": "box"}
    assert asked.ignored == ["--backups-path", "--restic-password-file", "--require-mount"]
