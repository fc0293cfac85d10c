"""The commands that `restore --table` offers for a table that still exists."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace
from typing import Any

import pytest
from toy_cli import CLUSTER, STORE, Cli

from hasteward import ExitCode, Plan, Refused, RestoreOptions, RestoreOutcome, hookimpl

TABLE = ("--database", "box", "--table", "t")


@pytest.fixture
def asked(cli: Cli) -> list[RestoreOptions]:
    """The options of each restore, which the engine refuses."""
    calls: list[RestoreOptions] = []
    with_tables = replace(cli.toy.info(), dropped_tables=True)

    @hookimpl
    def restore(options: Any) -> Any:
        calls.append(options)
        raise Refused("the table exists").of_existing_table()

    cli.toy.info = hookimpl(lambda: with_tables)
    cli.toy.restore = restore
    cli.toy.recover = hookimpl(lambda options: restore(options.restore))
    return calls


def offered(cli: Cli, *flags: str) -> list[list[str]]:
    refusal = cli("restore", *CLUSTER, *STORE, *TABLE, *flags).err
    return [shlex.split(command) for command in re.findall("next: hasteward (.*)", refusal)]


@pytest.mark.parametrize("moment", [(), ("--before", "2")])
def test_diff_comes_first_and_the_replacement_last(
    cli: Cli, asked: list[RestoreOptions], moment: tuple[str, ...]
) -> None:
    snapshot = cli("backup", *CLUSTER, *STORE, "--output", "json").data["snapshot"]

    diff, copy, replacement = offered(cli, *moment, "--no-keep-old", "--parallel", "2", "--skip-broken")

    assert sorted(diff) == sorted(["diff", "--rows", *CLUSTER, *STORE, *TABLE, *(moment or [snapshot[:8]])])
    cli(*copy)
    cli(*replacement)
    wishes = [(options.rename, options.may_replace_table) for options in asked]
    assert wishes == [("", False), ("t_before", False), ("", True)]
    assert not any(options.force for options in asked)


def test_the_flag_accepts_no_other_risk(cli: Cli, asked: list[RestoreOptions]) -> None:
    cli("backup", *CLUSTER, *STORE)

    cli("restore", *CLUSTER, *STORE, *TABLE, "--replace-table")
    cli("restore", *CLUSTER, *STORE, *TABLE, "--force")

    consents = [(options.may_replace_table, options.force, options.may_skip) for options in asked]
    assert consents == [(True, False, False), (True, True, True)]


def test_force_is_offered_if_the_engine_refuses_in_spite_of_the_flag(
    cli: Cli, asked: list[RestoreOptions]
) -> None:
    cli("backup", *CLUSTER, *STORE)

    diff, copy, replacement = offered(cli, "--replace-table")

    assert "--replace-table" not in diff
    cli(*copy)
    cli(*replacement)
    assert [(options.rename, options.force) for options in asked[1:]] == [("t_before", False), ("", True)]


@pytest.mark.parametrize(
    ("flags", "message"),
    [
        (("--database", "box"), "--replace-table needs --table"),
        ((*TABLE, "--as", "u"), "--replace-table and --as exclude each other"),
        (TABLE, "restores a table only beside the live one"),
    ],
)
def test_the_flag_needs_a_table_that_can_be_replaced(cli: Cli, flags: tuple[str, ...], message: str) -> None:
    refusal = cli("restore", *CLUSTER, *STORE, *flags, "--replace-table")

    assert refusal.code == ExitCode.INVALID
    assert message in refusal.err


@pytest.mark.usefixtures("asked")
def test_no_diff_is_offered_with_the_backup_of_another_cluster(cli: Cli) -> None:
    source = cli("backup", *CLUSTER, *STORE, "--output", "json").data["cluster"]

    commands = offered(cli, "--from-cluster", f"{source['namespace']}/{source['name']}")

    assert [command[0] for command in commands] == ["restore", "restore"]


@pytest.mark.usefixtures("asked")
@pytest.mark.parametrize("consent", ["--replace-table", "--force"])
def test_the_rows_of_a_namesake_are_taken_only_by_id(cli: Cli, consent: str) -> None:
    @hookimpl
    def restore(context: Any, options: Any) -> RestoreOutcome:
        context.approve(Plan("replace the rows", (), gives_up=("table t",)))
        return RestoreOutcome(("t",))

    cli.toy.restore = restore
    snapshot = cli("backup", *CLUSTER, *STORE, "--output", "json").data["snapshot"]
    forced = ("restore", *CLUSTER, *STORE, *TABLE, consent, "--yes")
    assert cli(*forced).code == ExitCode.OK
    cli.machine.servers.identity = "another"

    assert cli(*forced).code == ExitCode.REFUSED
    assert cli(*forced, "--snapshot", snapshot).code == ExitCode.OK
