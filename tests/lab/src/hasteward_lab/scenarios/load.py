"""Reads the scenario files; an error names the file and the place in it."""

from __future__ import annotations

from collections.abc import Iterator
from importlib import resources
from importlib.resources.abc import Traversable
from typing import Any

import yaml
from pydantic import ValidationError

from hasteward_lab.chaos.actions import ACTIONS
from hasteward_lab.scenarios.model import Scenario
from hasteward_lab.state import LabError


def _files(engine: str | None) -> Iterator[Traversable]:
    """Yield the scenario files of an engine, or of all engines for None."""
    root = resources.files("hasteward_lab.scenarios").joinpath("data")
    folders = {"cnpg": root, "galera": root.joinpath("galera")}
    for name, folder in folders.items():
        if engine in {None, name}:
            files = [file for file in folder.iterdir() if file.name.endswith(".yaml")]
            yield from sorted(files, key=lambda file: file.name)


def _describe_errors(error: ValidationError) -> str:
    """Format validation errors on one line, such as "steps.0.write.pod: Field required"."""
    problems = []
    for detail in error.errors():
        location = ".".join(map(str, detail["loc"])) or "all"
        problems.append(f"{location}: {detail['msg']}")
    return "; ".join(problems)


def parse(text: str, source: str) -> Scenario:
    """Parse the scenario file named `source`; raise LabError with file and location if it is invalid."""
    try:
        data: Any = yaml.safe_load(text)
    except yaml.YAMLError as error:
        raise LabError(f"{source}: {' '.join(str(error).split())}") from None
    if not isinstance(data, dict):
        raise LabError(f"{source}: a scenario is a mapping")
    try:
        parsed = Scenario.model_validate(data)
    except ValidationError as error:
        raise LabError(f"{source}: {_describe_errors(error)}") from None
    known = {action.name: action for action in ACTIONS}
    for number, step in enumerate(parsed.steps):
        if step.do is not None and step.do.get("action") not in known:
            raise LabError(f"{source}: steps.{number}.do: no action {step.do.get('action')!r}")
    if source.removesuffix(".yaml") != parsed.name:
        raise LabError(f"{source}: holds a scenario called {parsed.name!r}")
    return parsed


def all_scenarios(engine: str | None = "cnpg") -> list[Scenario]:
    """Load the scenarios of an engine in order of name, or those of all engines for None."""
    return [parse(file.read_text(encoding="utf-8"), file.name) for file in _files(engine)]


def scenario(name: str) -> Scenario:
    """Load the scenario with this name, or raise LabError."""
    for file in _files(None):
        if file.name == f"{name}.yaml":
            return parse(file.read_text(encoding="utf-8"), file.name)
    raise LabError(f"there is no scenario {name!r}: `hasteward lab scenarios` lists them")
