"""A printed command has ``***`` in place of a secret. It avoids that if it can, and does no harm if not."""

from __future__ import annotations

import json
import shlex
from pathlib import Path

import pytest
from toy_cli import Cli

from hasteward import Gap
from hasteward.domain.snapshots.gaps import SHRUNK

BOX = ("-e", "toy", "-c", "box", "-n", "db")


@pytest.mark.parametrize(
    ("table", "is_named_in_json"),
    [
        ('backups_path = "rest:https://me:plum-7741@far/"', True),
        ('backups_path = "/far"\nrestic_password_command = "env TOKEN=plum-7741 echo word"', True),
        ('backups_path = "/far"', False),
    ],
)
def test_the_commands_of_a_restore_name_a_configured_repository(
    cli: Cli, tmp_path: Path, table: str, is_named_in_json: bool
) -> None:
    """The console shows the commands of JSON, so they must not need the secret either."""
    config = tmp_path / "config.toml"
    config.write_text(f"[repositories.far]\n{table}\n")
    config.chmod(0o600)
    where = (*BOX, "--backups-path", "far", "--config", str(config))
    cli("backup", *where)
    cli.toy.events = (Gap(SHRUNK, "the backup has shrunk", ""),)
    cli("backup", *where)

    done = cli("restore", *where, "--dry-run")
    answer = json.dumps(cli("restore", *where, "--dry-run", "--output", "json").envelope)

    assert "--backups-path far" in done.err
    assert "***" not in done.err + answer
    assert ("--backups-path far" in answer) is is_named_in_json


@pytest.mark.parametrize(
    "flags",
    [
        "--backups-path /new --restic-password-command 'echo ***'",
        "--backups-path /new --restic-password-command 'env TOKEN=*** fetch'",
        "--backups-path /new --credentials-command 'fetch --token ***'",
        "--backups-path rest:https://me:***@far/",
    ],
)
def test_no_repository_is_created_with_a_masked_secret(cli: Cli, flags: str) -> None:
    done = cli("init", *shlex.split(flags))

    assert (done.code, cli.asked) == (3, [])
    assert "replace *** by the secret" in done.err


def test_a_secret_that_merely_contains_stars_is_accepted(cli: Cli) -> None:
    assert cli("backup", *BOX, "--backups-path", "rest:https://me:a***b@far/").code == 0


def test_a_masked_via_is_pointed_out(cli: Cli) -> None:
    done = cli("backup", *BOX, "--backups-path", "/far", "--via", "env SSHPASS=*** true")

    assert "--via contains ***" in done.err
