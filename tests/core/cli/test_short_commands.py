"""A suggested command names a configured cluster by ``-c`` alone, if that selects exactly the same."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest
from toy_cli import Cli

from hasteward import Gap
from hasteward_lab.conformance.printed_commands import printed_commands

SHOP = '[clusters.shop]\nengine = "toy"\nnamespace = "db"\ncluster = "box"\ncontext = "production"\n'
NAMESAKE = '[clusters.box]\nengine = "toy"\nnamespace = "db"\ncontext = "staging"\n'
REPOSITORIES = '[repositories.far]\nbackups_path = "/far"\n[repositories.near]\nbackups_path = "/near"\n'
JOB = '[jobs.backup]\nclusters = ["shop"]\nrepositories = ["near"]\n'


@pytest.fixture(autouse=True)
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, clean_environment: None) -> Path:
    path = tmp_path / "config.toml"
    path.write_text(SHOP + NAMESAKE + REPOSITORIES + JOB)
    monkeypatch.setenv("HASTEWARD_CONFIG", str(path))
    return path


def first_suggestion(cli: Cli, *words: str) -> list[str]:
    """Run a command, and return the first one that it prints, without a snapshot's id."""
    suggested = shlex.split(printed_commands(cli(*words).out)[0])[1:]
    position = suggested.index("--snapshot")
    return suggested[:position] + suggested[position + 2 :]


@pytest.mark.parametrize(
    ("typed", "suggested", "context", "repository"),
    [
        ("-c shop", "-c shop", "production", "/near"),
        ("-c box", "-c box", "staging", "/far"),
        ("-c shop -n db --context production --backups-path near", "-c shop", "production", "/near"),
        ("-c shop --backups-path far", "-c shop --backups-path far", "production", "/far"),
        ("-c shop --backups-path /usb", "-c shop --backups-path /usb", "production", "/usb"),
        (
            "-e toy -c box -n db --context test --backups-path far",
            "-e toy -c box -n db --context test --backups-path far",
            "test",
            "/far",
        ),
    ],
)
def test_the_restore_after_a_backup_reaches_the_same_cluster_and_repository(
    cli: Cli, typed: str, suggested: str, context: str, repository: str
) -> None:
    restore = first_suggestion(cli, "backup", *typed.split())

    assert restore == ["restore", *suggested.split()]
    assert cli(*restore, "--yes").code == 0
    assert {access.context for access in cli.accesses} == {context}
    assert {request.location for request in cli.asked} == {repository}


def test_a_flag_that_overrides_a_variable_stays(cli: Cli, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HASTEWARD_NAMESPACE", "elsewhere")

    restore = first_suggestion(cli, "backup", "-c", "shop", "-n", "db")

    assert restore[:7] == ["restore", "-e", "toy", "-c", "box", "-n", "db"]
    assert cli(*restore, "--yes").code == 0


def test_the_repository_stays_if_a_variable_names_another(cli: Cli, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HASTEWARD_BACKUPS_PATH", "far")

    restore = first_suggestion(cli, "backup", "-c", "shop", "--backups-path", "near")

    assert restore == ["restore", "-c", "shop", "--backups-path", "near"]


def test_ls_suggests_the_short_command_too(cli: Cli) -> None:
    cli("backup", "-c", "shop")

    assert first_suggestion(cli, "ls", "-c", "shop") == ["restore", "-c", "shop"]


def test_undo_keeps_the_file_that_a_flag_has_named(cli: Cli, config: Path) -> None:
    named = config.rename(config.with_name("other.toml"))
    shop = ("-c", "shop", "--config", str(named))
    cli("backup", *shop)

    undo = shlex.split(printed_commands(cli("restore", *shop, "--yes").out)[0])[1:]

    assert (undo[0], *undo[2:]) == ("undo", *shop)
    assert cli(*undo, "--yes").code == 0


@pytest.mark.parametrize(
    ("clusters", "suggested"),
    [
        (NAMESAKE, "-c box"),
        (NAMESAKE.replace('"db"', '"other"'), "-e toy -c box -n db"),
        (SHOP, "-e toy -c box -n db"),
        (SHOP + NAMESAKE, "-e toy -c box -n db"),
    ],
)
def test_a_listing_names_a_table_only_if_no_other_cluster_can_be_meant(
    cli: Cli, config: Path, clusters: str, suggested: str
) -> None:
    config.write_text('backups_path = "/near"\n')
    cli.toy.events = (Gap("toy.live", "a file was read while it was written", "app.db"),)
    cli("backup", "-e", "toy", "-c", "box", "-n", "db")
    config.write_text(config.read_text() + clusters)

    accept = printed_commands(cli("get", "backups").out)[-1]

    assert accept.startswith(f"hasteward accept {suggested} --gap ")


@pytest.mark.parametrize(("repository", "flags"), [("/near", ""), ("/usb", " --backups-path /usb")])
def test_a_status_names_the_repository_only_if_the_cluster_has_another(
    cli: Cli, config: Path, repository: str, flags: str
) -> None:
    config.write_text(f'backups_path = "/near"\n{NAMESAKE}')
    cli.toy.events = (Gap("toy.live", "a file was read while it was written", "app.db"),)
    cli("backup", "-c", "box", "--backups-path", repository)

    status = cli("get", "status", "--fleet", "--backups-path", repository)

    assert printed_commands(status.out)[-1] == f"hasteward accept -c box{flags}"


@pytest.mark.parametrize(
    ("repository", "suggested"),
    [("usb", "{here}/usb"), ("local:usb", "{here}/usb"), ("far", "far"), ("sftp:far:usb", "sftp:far:usb")],
)
def test_a_command_that_was_typed_with_relative_paths_can_be_pasted_in_another_directory(
    cli: Cli, config: Path, monkeypatch: pytest.MonkeyPatch, repository: str, suggested: str
) -> None:
    monkeypatch.delenv("HASTEWARD_CONFIG")
    monkeypatch.chdir(config.parent)

    restore = first_suggestion(
        cli, "backup", "-c", "shop", "--backups-path", repository, "--config", config.name
    )

    location = suggested.format(here=config.parent)
    assert restore == ["restore", "-c", "shop", "--backups-path", location, "--config", str(config)]
    monkeypatch.chdir("/")
    assert cli(*restore, "--yes").code == 0


def test_a_relative_path_in_a_variable_is_repeated_as_an_absolute_one(
    cli: Cli, config: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config.write_text(SHOP)
    monkeypatch.chdir(config.parent)
    monkeypatch.setenv("HASTEWARD_CONFIG", config.name)
    monkeypatch.setenv("HASTEWARD_BACKUPS_PATH", "usb")

    restore = first_suggestion(cli, "backup", "-c", "shop")

    monkeypatch.chdir("/")
    assert cli(*restore, "--yes").code == 0
    assert cli.asked[-1].location == str(config.parent / "usb")
