"""`hasteward lab scenarios`, and `hasteward lab up --scenario NAME`."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

from hasteward_lab.state import LabError

if TYPE_CHECKING:
    from hasteward_lab.lab import Lab
    from hasteward_lab.scenarios.model import Scenario

_EXIT_DIFFERENT = 1


def add_parser(parser: argparse.ArgumentParser) -> None:
    """Add the arguments of `scenarios`."""
    parser.add_argument("scenario", nargs="?", help="tell this one; without: list all")
    parser.add_argument(
        "--check", action="store_true", help="compare the running lab with what the scenario expects"
    )


def run(arguments: argparse.Namespace) -> int:
    """List the scenarios, describe one, or check a lab against one."""
    from hasteward_lab.scenarios import load

    if arguments.check:
        if not arguments.scenario:
            raise LabError("which scenario? `hasteward lab scenarios NAME --check`")
        return _check(load.scenario(arguments.scenario), arguments.name)
    if arguments.scenario:
        _print(_describe(load.scenario(arguments.scenario)))
        return 0
    scenarios = load.all_scenarios(None)
    width = max(len(scenario.name) for scenario in scenarios)
    for scenario in scenarios:
        _print(f"{scenario.name:<{width}}  {scenario.heading}")
    return 0


def up(scenario: str, name: str, say: Callable[[str], None]) -> Lab:
    """Start a lab and bring it into a scenario. If a step fails, the lab is kept for inspection."""
    from hasteward_lab.scenarios import load, run

    wanted = load.scenario(scenario)
    lab = run.start(wanted, name, keep=True, say=say)
    say(f"lab {lab.name!r} is up; now into {wanted.name}: {wanted.title}")
    run.reach(lab, wanted, say)
    say("there")
    sys.stderr.write(_describe(wanted) + "\n")
    return lab


def _check(scenario: Scenario, name: str) -> int:
    """Print how the lab `name` differs from the scenario; return exit status 1 if it does."""
    from hasteward_lab.lab import Lab
    from hasteward_lab.scenarios import truth

    differences = truth.differences(Lab.attach(name), scenario.expect)
    for difference in differences:
        _print(difference)
    if not differences:
        _print(f"lab {name!r} is as {scenario.name} says")
    return _EXIT_DIFFERENT if differences else 0


def _describe(scenario: Scenario) -> str:
    """Format a scenario and its expected state for the terminal."""
    expect = scenario.expect
    lines = [scenario.heading, f"  authority  {expect.authority}"]
    lines.append(f"  newest     {', '.join(expect.newest) or 'no member has every commit'}")
    for name, member in expect.members.items():
        fields = [f"{key} {value}" for key, value in member.model_dump(exclude_unset=True).items()]
        lines.append(f"  {name:<10} {', '.join(fields)}")
    lines += [f"  fact       {fact.claim}" for fact in expect.facts]
    lines.append(f"  trap       {expect.trap}")
    lines += [f"  look       {line}" for line in scenario.look]
    return "\n".join(lines)


def _print(text: str) -> None:
    sys.stdout.write(text + "\n")
