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
def test_diff_comes_first_and_force_last(
    cli: Cli, asked: list[RestoreOptions], moment: tuple[str, ...]
) -> None:
    snapshot = cli("backup", *CLUSTER, *STORE, "--output", "json").data["snapshot"]

    diff, copy, force = offered(cli, *moment, "--no-keep-old", "--parallel", "2", "--skip-broken")

    assert sorted(diff) == sorted(["diff", "--rows", *CLUSTER, *STORE, *TABLE, *(moment or [snapshot[:8]])])
    cli(*copy)
    cli(*force)
    wishes = [(options.rename, options.may_replace_table) for options in asked]
    assert wishes == [("", False), ("t_before", False), ("", True)]


@pytest.mark.usefixtures("asked")
def test_no_diff_is_offered_with_the_backup_of_another_cluster(cli: Cli) -> None:
    source = cli("backup", *CLUSTER, *STORE, "--output", "json").data["cluster"]

    commands = offered(cli, "--from-cluster", f"{source['namespace']}/{source['name']}")

    assert [command[0] for command in commands] == ["restore", "restore"]


@pytest.mark.usefixtures("asked")
def test_force_takes_the_rows_of_a_namesake_only_by_id(cli: Cli) -> None:
    @hookimpl
    def restore(context: Any, options: Any) -> RestoreOutcome:
        context.approve(Plan("replace the rows", (), gives_up=("table t",)))
        return RestoreOutcome(("t",))

    cli.toy.restore = restore
    snapshot = cli("backup", *CLUSTER, *STORE, "--output", "json").data["snapshot"]
    forced = ("restore", *CLUSTER, *STORE, *TABLE, "--force", "--yes")
    assert cli(*forced).code == ExitCode.OK
    cli.machine.servers.identity = "another"

    assert cli(*forced).code == ExitCode.REFUSED
    assert cli(*forced, "--snapshot", snapshot).code == ExitCode.OK
