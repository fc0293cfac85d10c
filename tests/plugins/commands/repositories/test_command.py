"""A second repository on the command line: by its name in the configuration file, or by its location."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Any

import pytest

from hasteward.app.front import PasswordFile, PasswordText, RepositoryRequest, World
from hasteward.cli.session import Session
from hasteward.cli.shared import BASIC, REPOSITORY, SHARED
from hasteward.config import variables
from hasteward.config.resolve import resolve
from hasteward.domain.errors import InvalidInput
from hasteward_commands.inference.repositories import named_repository, with_repository

TABLES = """
backups_path = "/backups"
restic_password_file = "/its.password"
[repositories.offsite]
backups_path = "s3:https://s3.example/b"
restic_password_file = "/other.password"
credentials_file = "{keys}"
[repositories.nameless]
require_mount = true
"""


@pytest.fixture
def session(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, clean_environment: None) -> Any:
    monkeypatch.delenv("RESTIC_PASSWORD")
    keys = tmp_path / "keys"
    keys.write_text("# of the office\nexport AWS_ACCESS_KEY_ID=k\nAWS_SECRET_ACCESS_KEY='a #b c'\n")
    keys.chmod(0o600)
    config = tmp_path / "config.toml"
    config.write_text(TABLES.format(keys=keys))

    def make(**given: str) -> Session:
        settings = resolve((*BASIC, *REPOSITORY), {"config": str(config), **given}, {}, SHARED)
        return Session("copy", with_repository(settings), arguments={}, world=World())

    return make


def told(request: RepositoryRequest) -> tuple[Any, ...]:
    password = request.password
    where = password.name if isinstance(password, PasswordFile) else password
    return request.location, where, request.credentials


OFFSITE = (
    "s3:https://s3.example/b",
    "/other.password",
    {"AWS_ACCESS_KEY_ID": "k", "AWS_SECRET_ACCESS_KEY": "a #b c"},
)


def test_a_named_repository_has_its_own_password_and_credentials(session: Any) -> None:
    assert told(named_repository(session(), "offsite")) == OFFSITE
    assert told(session(backups_path="offsite").repository()) == OFFSITE


def test_a_location_opens_with_the_password_of_the_run(session: Any) -> None:
    typed = session(restic_password="typed")

    assert told(named_repository(session(), "/mnt/usb")) == ("/mnt/usb", "/its.password", None)
    assert told(named_repository(typed, "/mnt/usb"))[1] == PasswordText("typed", "--restic-password")


def test_next_to_a_named_repository_a_location_uses_the_general_settings(session: Any) -> None:
    asked = named_repository(session(backups_path="offsite"), "/mnt/usb")

    assert told(asked) == ("/mnt/usb", "/its.password", None)


def test_a_flag_overrides_the_table_of_the_repository(session: Any) -> None:
    asked = session(backups_path="offsite", restic_password_file="/typed").repository()

    assert told(asked) == (OFFSITE[0], "/typed", OFFSITE[2])


ELSEWHERE = """
context = "here"
[repositories.offsite]
backups_path = "/nowhere/store"
context = "there"
[clusters.box]
engine = "toy"
namespace = "db"
[jobs.backup]
"""
BOX = "-e toy -n db -c box --backups-path offsite"


@pytest.mark.parametrize("typed", [f"backup {BOX}", "run"])
def test_the_context_of_a_repository_does_not_lead_to_the_database(
    typed: str, cli: Any, tmp_path: Path
) -> None:
    (tmp_path / "config.toml").write_text(ELSEWHERE)

    assert cli(*typed.split(), "--config", str(tmp_path / "config.toml")).code == 0

    assert {one.access.context for one in cli.asked} == {"there"}
    assert {one.context for one in cli.accesses} == {"here"}


def test_the_command_that_confirms_a_restore_reaches_the_same_repository(cli: Any, tmp_path: Path) -> None:
    (tmp_path / "config.toml").write_text(ELSEWHERE)
    there = (*BOX.split(), "--config", str(tmp_path / "config.toml"))
    assert cli("backup", *there).code == 0
    cli.toy.gives_up = ("what is live in box",)

    again = cli("restore", *there).err.splitlines()[-1]

    assert (" --confirm " in again, "--yes" in again) == (True, False), again
    assert cli(*shlex.split(again.removeprefix("  next: hasteward"))).code == 0


def test_copy_targets_in_the_file_do_not_set_the_time_to_recover_to(cli: Any, tmp_path: Path) -> None:
    (tmp_path / "config.toml").write_text('to = ["offsite"]')

    done = cli("recover", "--backups-path", "/nowhere", "--config", str(tmp_path / "config.toml"))

    assert (done.code, "--to is required" in done.err) == (3, True), done.err


def test_a_table_without_a_location_is_reported_with_its_line(session: Any) -> None:
    with pytest.raises(
        InvalidInput, match=r"config.toml, line \d+: \[repositories.nameless\] has no backups"
    ):
        named_repository(session(), "nameless")


@pytest.mark.parametrize("line", ["AWS_ACCESS_KEY_ID", "KEY=two words", "KEY='open", "A-B=c"])
def test_a_line_that_sets_nothing_is_named_and_not_quoted(line: str, tmp_path: Path) -> None:
    file = tmp_path / "keys"
    file.write_text(f"\nGOOD=1\n{line}\n")

    with pytest.raises(InvalidInput) as caught:
        variables.read(str(file), "a test")

    assert caught.value.message == f"{file}, line 3, is not NAME=VALUE"


def test_a_file_of_variables_that_cannot_be_read_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match="No such file"):
        variables.read(str(tmp_path / "keys"), "a test")
    (tmp_path / "keys").write_bytes(b"A=\xff\n")
    with pytest.raises(InvalidInput, match="is not text: line 1"):
        variables.read(str(tmp_path / "keys"), "a test")


def test_credentials_that_others_may_read_bring_a_warning(session: Any, tmp_path: Path) -> None:
    (tmp_path / "keys").chmod(0o644)
    asked = session()
    named_repository(asked, "offsite")

    assert [one.code for one in asked.execution.recorder.warnings] == ["credentials.mode"]


@pytest.mark.parametrize(
    ("typed", "words"),
    [
        ("copy", "--to is required"),
        ("sync", "--to is required"),
        ("copy --to /mnt/usb --within 2x", "'2x' is not a duration"),
        ("key add", "the new password is not given"),
        ("key add --new-password-file a --new-password-command b", "the new password is given twice"),
    ],
)
def test_missing_settings_are_reported_before_a_repository_is_opened(
    typed: str, words: str, cli: Any, store: tuple[str, ...]
) -> None:
    done = cli(*typed.split(), *store)

    assert (done.code, words in done.err) == (3, True), done.err
