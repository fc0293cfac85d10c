"""``hasteward get containers``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import CONTAINERS
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.builtin.hosts.containers.request import ContainersData
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint


def _text(data: ContainersData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.render.hints import hint_lines
    from hasteward.cli.render.units import table
    from hasteward.domain.container import LABEL_PREFIX

    if not data.containers:
        yield "No container has a label of hasteward or a database."
        return
    marks = {"running": paint.good, "excluded": paint.dim, "unlabelled": paint.warn}
    rows = [
        (
            one.name,
            one.container,
            one.what or "-",
            one.policy or "-",
            marks.get(one.state, paint.bad)(one.state),
        )
        for one in data.containers
    ]
    yield from table(("NAME", "CONTAINER", "DATA", "POLICY", "STATE"), rows)
    for one in data.containers:
        if one.error:
            yield f"{paint.bad(one.name)}: {one.error.message}"
            yield from (f"  {mark}: {text}" for mark, text in hint_lines(one.error.hint))
    if any(one.state == "unlabelled" for one in data.containers):
        yield f"An unlabelled database is not backed up; give it the label {LABEL_PREFIX}policy=default"


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.hosts.containers.request import ContainersRequest

    if not inputs.settings.items(CONTAINERS.name):
        raise InvalidInput(
            "the setting `containers` is required",
            hint='write containers = "docker" at the top of the file, or set HASTEWARD_CONTAINERS',
            code="setting.missing",
        )
    return Work(ContainersRequest(inputs.settings.file), _text)


COMMAND = Command(
    _work,
    "Needs the setting `containers`. A container with the label clinic.hasteward.prplanit.com/policy is a"
    " cluster: -c NAME means it in every command, and jobs include it.",
    settings=(CONTAINERS,),
    exit_codes={
        ExitCode.INVALID: "the setting is missing",
        ExitCode.DEPENDENCY: "the containers cannot be listed",
        ExitCode.UNHEALTHY: "a labelled container cannot be backed up",
    },
    data="hasteward.builtin.hosts.containers.request:ContainersData",
    examples=("hasteward get containers", "hasteward get containers --output json"),
)
