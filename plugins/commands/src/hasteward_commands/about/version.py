"""``hasteward version``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward import __version__
from hasteward.cli.command import Answer, Command

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _answer(_inputs: Inputs) -> Answer:
    import platform

    from hasteward_commands.about.text import VersionData, version

    system = f"{platform.system()} {platform.machine()}"
    return Answer(VersionData(__version__, platform.python_version(), system), version)


COMMAND = Command(
    _answer,
    "To check the installation too, run `hasteward doctor`.",
    data="hasteward_commands.about.text:VersionData",
    examples=("hasteward version", "hasteward version --output json"),
)
