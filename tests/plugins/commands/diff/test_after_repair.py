"""A repair that gives up a branch prints the command that shows its rows."""

from __future__ import annotations

import shlex
from dataclasses import replace

import pytest
from toy_cli import CLUSTER, STORE, Cli

from hasteward import Remediation, RepairRequest, Target
from hasteward.pipelines.repair.run import RepairResult
from hasteward.testing import Killed, ToyWorld
from hasteward_commands.repair.branches import SavedBranch, saved_branches
from hasteward_testing.toy.triage import GARBLED

REPAIR = ("repair", *CLUSTER, "--yes")


@pytest.fixture(autouse=True)
def diverged(cli: Cli) -> None:
    cli.machine.harm("diverged", "box-3")
    cli.clock = lambda: cli.machine.clock


def script_of(cli: Cli, command: str, *more: str) -> str:
    return cli(*shlex.split(command)[1:], *more, "-o", "-").out


def kill_after_the_capture(world: ToyWorld) -> None:
    programs: list[str] = []

    def kill(_call: str) -> None:
        if "toywipe" in programs:
            raise Killed

    world.on_call, world.servers.on_run = kill, programs.append
    with pytest.raises(Killed):
        world.repair(world.engine, RepairRequest(instance=3, force=True))
    world.next_run()


def test_the_printed_command_shows_what_only_the_branch_had(cli: Cli) -> None:
    output = cli(*REPAIR, *STORE, "-i", "3", "--force").out

    assert script_of(cli, output.partition("Look at it: ")[2]) == "a row that only box-3 has\n"


@pytest.mark.parametrize("is_resumed", [False, True])
def test_files_on_which_no_server_starts_are_offered_as_an_archive(cli: Cli, *, is_resumed: bool) -> None:
    cli.machine.harm("illegible", "box-3")
    if is_resumed:
        kill_after_the_capture(cli.machine)

    output = cli(*REPAIR, *STORE, "-i", "3", "--force").out

    assert "diff --rows" not in output
    command = output.partition("Look at it: ")[2].replace("box-3.tar", "-")
    assert GARBLED.decode() in cli(*shlex.split(command)[1:]).out


def test_a_resumed_repair_names_the_capture_of_the_killed_run(cli: Cli) -> None:
    kill_after_the_capture(cli.machine)

    (branch,) = cli(*REPAIR, *STORE, "--output", "json").data["branches"]

    assert f"--rows {branch['snapshot'][:8]} " in branch["command"]
    assert script_of(cli, branch["command"]) == "a row that only box-3 has\n"


@pytest.mark.parametrize("store", [(), STORE])
def test_without_a_repository_a_resumed_repair_names_the_member(cli: Cli, store: tuple[str, ...]) -> None:
    kill_after_the_capture(cli.machine)
    cli.repository.exists = False

    (branch,) = cli(*REPAIR, *store, "--output", "json").data["branches"]

    cli.repository.exists = True
    assert script_of(cli, branch["command"], *STORE) == "a row that only box-3 has\n"


def test_an_engine_that_cannot_compare_prints_no_command(cli: Cli) -> None:
    cli.toy.features = frozenset()

    assert cli(*REPAIR, *STORE, "-i", "3", "--force", "--output", "json").data["branches"] == []


def test_a_promoted_member_is_not_called_given_up() -> None:
    world = ToyWorld()
    promoted = Target("box-2", 2, Remediation.PROMOTE, "chosen", capture=True)
    result = RepairResult(None, None, treated=(promoted,))

    assert saved_branches(world.engine, world.context(), world.cluster, None, result) == []


def test_a_promotion_names_the_other_member_but_never_a_capture_of_an_earlier_repair() -> None:
    world = ToyWorld().with_capture()
    capture = world.proven()[0].snapshot
    promoted = Target("box-3", 3, Remediation.PROMOTE, "chosen", captures=("box-2",))
    result = RepairResult(world.triage(world.engine), None, treated=(promoted,))
    arguments = world.engine, world.context(), world.cluster, world.repository

    assert saved_branches(*arguments, result) == []
    resumed = replace(result, settled_job=capture.tags.job)
    assert saved_branches(*arguments, resumed) == [SavedBranch("box-2", 2, capture.id)]
