"""Commands that an engine contributes, and that run like our own."""

from __future__ import annotations

import json
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from hasteward import (
    CommandContext,
    CommandOutcome,
    CommandSpec,
    EngineInfo,
    EngineSpec,
    ExitCode,
    Kind,
    ObserverSpec,
    OptionSpec,
    Plan,
    Refused,
    Reversal,
    Step,
    hookimpl,
)
from hasteward.domain.run import RunInfo
from hasteward.hookspecs import ENGINE_GROUP, PLUGIN_GROUP
from hasteward.ports.kubernetes import LEASES

CLUSTER = ("-n", "db", "-c", "box")


def oil(command: CommandContext) -> CommandOutcome:
    """As an engine's author would write it."""
    context, cluster = command.context, command.cluster
    drops = context.options["drops"]
    if drops == 0:
        raise Refused("the can is empty", hint="buy oil")
    if drops == 13:
        return CommandOutcome((f"{command.repository().open().id} is not oiled",), status=ExitCode.UNHEALTHY)
    plan = Plan(f"oil {cluster}", (Step("oil it", Reversal.FORWARD_ONLY),), gives_up=("the old oil",))
    if not context.approve(plan):
        return CommandOutcome()
    context.check_lease()
    leases = len(context.kubernetes.list(LEASES, cluster.namespace))
    return CommandOutcome((f"{cluster} is oiled",), {"drops": drops, "leases": leases})


class Oiled(EngineSpec):
    """An engine that contributes one command."""

    @hookimpl
    def info(self) -> EngineInfo:
        return EngineInfo("toy", "a toy that is oiled")

    @hookimpl
    def commands(self) -> tuple[CommandSpec, ...]:
        return (
            CommandSpec("oil", "Oil a toy.", "toy_oil:oil", context=True, details="Drop by drop."),
            CommandSpec("grease", "Tell observers.", "toy_oil:oil", context=True, observed=True),
            CommandSpec("wrong", "Answer with a number.", "toy_oil:wrong", context=True),
        )

    @hookimpl
    def options(self) -> tuple[OptionSpec, ...]:
        return (OptionSpec("drops", "How much.", Kind.INTEGER, default=3, verbs=("oil", "grease")),)


@pytest.fixture(autouse=True)
def oiled(cli: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    module = ModuleType("toy_oil")
    vars(module).update(oil=oil, wrong=lambda _: 7)
    monkeypatch.setitem(sys.modules, "toy_oil", module)
    cli.entries[0] = type(cli.entries[0])("toy", ENGINE_GROUP, Oiled())


def test_it_has_our_options_and_its_own_and_needs_no_engine(cli: Any) -> None:
    done = cli("oil", *CLUSTER, "--yes", "--drops", "5")

    assert (done.code, done.out) == (0, "toy/db/box is oiled\n")
    assert "Plan: oil toy/db/box" in done.err
    help_text = cli("oil", "--help").out
    assert all(word in help_text for word in ("Oil a toy.", "Drop by drop.", "--drops", "--dry-run", "--yes"))
    assert "--drops" not in cli("backup", "--help").out
    assert "  oil " in cli("--help").out


def test_it_answers_with_the_envelope_and_holds_the_lease(cli: Any, tmp_path: Path) -> None:
    report = tmp_path / "report"
    done = cli("-n", "db", "oil", "-c", "box", "--yes", "--output", "json", "--report", str(report))

    assert done.envelope["command"] == "oil"
    assert done.data["cluster"] == {"engine": "toy", "namespace": "db", "name": "box"}
    assert done.data["details"] == {"drops": 3, "leases": 1}
    assert json.loads(report.read_text())["data"] == done.data


def test_a_dry_run_shows_the_plan_and_changes_nothing(cli: Any) -> None:
    done = cli("oil", *CLUSTER, "--dry-run")

    assert done.code == 0
    assert done.out.splitlines()[0] == "Plan: oil toy/db/box"
    assert done.out.splitlines()[-1] == "Dry run: nothing was changed."
    assert cli.kubernetes.writes == []
    assert cli("oil", *CLUSTER, "--dry-run", "--output", "json").data["plan"]["givesUp"] == ["the old oil"]


def test_its_errors_are_handled_like_those_of_our_commands(cli: Any, store: tuple[str, ...]) -> None:
    refused = cli("oil", *CLUSTER, "--drops", "0")
    assert (refused.code, refused.err) == (21, "error: the can is empty\n  hint: buy oil\n")
    assert cli("oil", *CLUSTER).code == 21, "nobody has agreed"
    assert cli("oil", *CLUSTER, "--drops", "13", *store).code == 20
    assert "--backups-path is required" in cli("oil", *CLUSTER, "--drops", "13").err
    assert "returned int, not CommandOutcome" in cli("wrong", *CLUSTER).err
    assert "'oil' is a command of engine toy, not of other" in cli("oil", "-e", "other", *CLUSTER).err


def test_observers_are_notified_if_the_command_is_observed(cli: Any) -> None:
    heard: list[str] = []

    class Ear(ObserverSpec):
        @hookimpl
        def before_run(self, run: RunInfo) -> None:
            heard.append(f"{run.verb} {run.engine} {run.cluster}")

    cli.entries.append(type(cli.entries[0])("ear", PLUGIN_GROUP, Ear()))

    cli("oil", *CLUSTER, "--yes")
    cli("grease", *CLUSTER, "--yes")

    assert heard == ["grease toy box"]
