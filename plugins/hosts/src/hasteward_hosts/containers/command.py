"""``hasteward get containers``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import CONTAINERS
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_hosts.containers.request import ContainersData


def _text(data: ContainersData, paint: Paint) -> Iterable[str]:
    """Yield the table of containers, their errors, and a hint about unlabelled databases."""
    from hasteward.cli.render.hints import indented_hint
    from hasteward.cli.render.units import table
    from hasteward.domain.hosts.container import LABEL_PREFIX

    if not data.containers:
        yield "No container has a label of hasteward or a database."
        return
    colours = {"running": paint.good, "excluded": paint.dim, "unlabelled": paint.warn}
    rows = [
        (
            row.name,
            row.container,
            row.what or "-",
            row.policy or "-",
            colours.get(row.state, paint.bad)(row.state),
        )
        for row in data.containers
    ]
    yield from table(("NAME", "CONTAINER", "DATA", "POLICY", "STATE"), rows)
    for row in data.containers:
        if row.error:
            yield f"{paint.bad(row.name)}: {row.error.message}"
            yield from indented_hint(row.error.hint)
    if any(row.state == "unlabelled" for row in data.containers):
        yield f"An unlabelled database is not backed up; give it the label {LABEL_PREFIX}policy=default"


def _work(inputs: Inputs) -> Work:
    """Return the work of ``get containers``. Raise InvalidInput if no container program is configured."""
    from hasteward_hosts.containers.request import ContainersRequest

    if not inputs.settings.items(CONTAINERS.name):
        raise InvalidInput(
            "the setting `containers` is required",
            hint='write containers = "docker" at the top of the file, or set HASTEWARD_CONTAINERS',
            code="setting.missing",
        )
    return Work(ContainersRequest(inputs.settings.file), _text)


COMMAND = Command(
    _work,
    "Needs the setting `containers`. A container with the label clinic.hasteward.prplanit.com/policy counts"
    " as a cluster: you can select it with -c, and jobs include it. The list also shows containers that have"
    " disappeared, and database containers without the label.",
    settings=(CONTAINERS,),
    exit_codes={
        ExitCode.INVALID: "the setting `containers` is missing",
        ExitCode.DEPENDENCY: "the containers cannot be listed",
        ExitCode.UNHEALTHY: "a labelled container cannot be backed up",
    },
    data="hasteward_hosts.containers.request:ContainersData",
    examples=("hasteward get containers", "hasteward get containers --output json"),
)
