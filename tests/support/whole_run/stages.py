"""What a whole run consists of. Each stage is a command that can also be typed by hand."""

from __future__ import annotations

import shlex
import subprocess
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

import costs


@dataclass(frozen=True)
class Stage:
    name: str
    command: tuple[str, ...]
    #: for a stage that goes on case by case: what pytest is given; None for one that runs whole each time
    pytest_arguments: tuple[str, ...] | None = None

    def argv(self, cases_file: Path) -> list[str]:
        if self.pytest_arguments is None:
            return list(self.command)
        arguments = [*self.pytest_arguments, "--resume", f"--stopwatch={cases_file}"]
        return [*self.command, f"PYTEST_ARGS={shlex.join(arguments)}"]

    def is_named(self, name: str) -> bool:
        """A name also stands for the stages that begin with it: `shard` for all shards."""
        return self.name == name or self.name.startswith(f"{name}-")


def all_stages(checkout: Path, seed: int) -> list[Stage]:
    stages = [
        Stage("checks", ("make", "type", "docs", "lint")),
        # The coverage gates need all of these tests in one run.
        Stage("cheap", ("make", "test", "test-always", "COVERAGE=1", "PYTEST_ARGS=")),
    ]
    recorded = costs.read(checkout / "tests" / "costs.tsv")
    for number in range(1, costs.shard_count(recorded.values()) + 1):
        stages.append(Stage(f"shard-{number}", ("make", "test-shard", f"SHARD={number}"), ()))
    for area, paths in _areas(checkout).items():
        stages.append(Stage(f"sweep-{area}", ("make", "test-long", f"SEED={seed}"), tuple(sorted(paths))))
    for script in ("demo", "install"):
        choices = subprocess.check_output([f".ci/{script}", "--list"], cwd=checkout, text=True)
        stages += [Stage(f"{script}-{choice}", (f".ci/{script}", choice)) for choice in choices.split()]
    return stages


def _areas(checkout: Path) -> dict[str, set[str]]:
    """Divide all test files by their folder below tests/. The engines have most, so each is an area."""
    areas = defaultdict(set)
    for file in sorted(checkout.glob("tests/**/test_*.py")):
        parts = file.relative_to(checkout).parts
        folders = parts[1:-1]
        if folders[:1] == ("engines",) and len(folders) > 1:
            areas[folders[1]].add(f"tests/engines/{folders[1]}")
        elif folders in {(), ("engines",)}:
            areas["other"].add("/".join(parts))
        else:
            areas[folders[0]].add(f"tests/{folders[0]}")
    return areas
