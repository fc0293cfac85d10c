"""`restore --owner`, and the command with which a plan offers it."""

from __future__ import annotations

import shlex
from dataclasses import replace
from typing import Any

import pytest
from toy_cli import CLUSTER, STORE, Cli

from hasteward import ExitCode, OptionSpec, Plan, RestoreOptions, RestoreOutcome, hookimpl

RESTORE = ("restore", *CLUSTER, *STORE)


@pytest.fixture
def asked(cli: Cli) -> list[RestoreOptions]:
    """The options of each restore of an engine whose plan offers ``--owner``."""
    calls: list[RestoreOptions] = []
    with_owners = replace(cli.toy.info(), assigns_owner=lambda _options: True)

    @hookimpl
    def restore(context: Any, options: RestoreOptions) -> RestoreOutcome:
        calls.append(options)
        plan = Plan("restore", (), ("box",), alternatives=(("to give it away", "--owner 'the app'"),))
        return RestoreOutcome(planned_only=not context.approve(plan))

    cli.toy.info = hookimpl(lambda: with_owners)
    cli.toy.restore = restore
    cli("backup", *CLUSTER, *STORE)
    return calls


def plan_of(cli: Cli, *flags: str) -> Any:
    return cli(*RESTORE, "--dry-run", "--output", "json", *flags).data["plan"]


@pytest.mark.parametrize("force", [(), ("--force",)])
def test_the_offered_command_runs_as_printed(
    cli: Cli, asked: list[RestoreOptions], force: tuple[str, ...]
) -> None:
    purpose, _, command = plan_of(cli, *force)["notes"][-1].partition(": hasteward ")

    assert purpose == "to give it away"
    assert cli(*shlex.split(command), "--yes").code == ExitCode.OK
    assert (asked[-1].owner, asked[-1].force) == ("the app", bool(force))


@pytest.mark.usefixtures("asked")
def test_a_token_confirms_only_its_own_owner(cli: Cli) -> None:
    tokens = [plan_of(cli, *flags)["token"] for flags in ((), ("--owner", "a"), ("--owner", "b"))]

    assert len(set(tokens)) == 3


@pytest.mark.usefixtures("asked")
def test_the_plan_of_an_object_offers_no_command(cli: Cli) -> None:
    assert plan_of(cli, "--object", "refresh/4f2a")["notes"] == plan_of(cli)["notes"][:-1]


def test_an_empty_owner_is_not_taken_for_none(cli: Cli, asked: list[RestoreOptions]) -> None:
    assert cli(*RESTORE, "--owner", "", "--yes").code == ExitCode.INVALID
    assert asked == []


def test_an_engine_without_owners_refuses_the_flag(cli: Cli) -> None:
    refusal = cli(*RESTORE, "--owner", "app")

    assert refusal.code == ExitCode.INVALID
    assert "does not offer --owner" in refusal.err


def test_an_engine_keeps_its_own_option_named_owner(cli: Cli) -> None:
    given = []

    @hookimpl
    def restore(context: Any, options: RestoreOptions) -> RestoreOutcome:
        given.append((context.options["owner"], options.owner))
        return RestoreOutcome(planned_only=not context.approve(Plan("restore", ())))

    cli.toy.options = hookimpl(lambda: (OptionSpec("owner", "Whose files these are."),))
    cli.toy.restore = restore
    cli("backup", *CLUSTER, *STORE)

    assert cli(*RESTORE, "--owner", "www").code == ExitCode.OK
    assert given == [("www", "")]
