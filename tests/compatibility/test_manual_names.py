"""A program that follows the released manual keeps working. `public_names` records what that manual shows."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from pkgutil import resolve_name

from tests.compatibility.public_names import parameters

RECORD = Path(__file__).parent / "4a3ececa" / "manual_names.txt"
LINE = re.compile(r"(?P<path>[\w.]+:[\w.]+)(?:\((?P<parameters>.*)\))?(?:: (?P<members>.*))?")
#: Each has its upgrade step in the changelog.
BROKEN_ON_PURPOSE = {
    "hasteward:Facade is gone",
    "hasteward:Facade.load is gone",
    "hasteward:Facade.names is gone",
    "hasteward:register_moves is gone",
    "hasteward:ClusterRequest does not take selects_member",
    "hasteward.app.front:ClusterRequest does not take selects_member",
}


def broken_calls(released: list[str], today: list[str]) -> Iterator[str]:
    """Yield why a call that the `released` parameters allow would fail, or would mean something else."""
    by_name = {parameter.strip("!*="): parameter for parameter in today}
    for place, parameter in enumerate(released):
        name = parameter.strip("!*=")
        if name not in by_name:
            yield f"does not take {name}"
        elif parameter.endswith("=") and not by_name[name].endswith("="):
            yield f"requires {name}"
        elif not parameter.startswith(("!", "*")) and today[place : place + 1] not in ([name], [f"{name}="]):
            yield f"takes {name} in another place"
    new_names = by_name.keys() - {parameter.strip("!*=") for parameter in released}
    for name in new_names:
        if not by_name[name].endswith("=") and not by_name[name].startswith("*"):
            yield f"requires {name}"


def broken_uses(line: str) -> Iterator[str]:
    """Yield what a program that uses the name of a recorded line would stumble over."""
    recorded = LINE.fullmatch(line)
    assert recorded, line
    path = recorded["path"]
    try:
        value = resolve_name(path)
    except AttributeError:
        yield f"{path} is gone"
        return
    for member in (recorded["members"] or "").split():
        if not hasattr(value, member):
            yield f"{path}.{member} is gone"
    if recorded["parameters"]:
        for reason in broken_calls(recorded["parameters"].split(), parameters(value)):
            yield f"{path} {reason}"


def test_every_name_of_the_released_manual_is_there_and_is_called_as_it_shows() -> None:
    lines = RECORD.read_text().splitlines()

    broken = {reason for line in lines for reason in broken_uses(line)}

    assert broken == BROKEN_ON_PURPOSE
