"""``hasteward version``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward import __version__
from hasteward.cli.verb import Answer, Verb

if TYPE_CHECKING:
    from hasteward.cli.session import Session


def _run(_session: Session) -> Answer:
    import platform

    from hasteward.builtin.about.text import VersionData, version

    system = f"{platform.system()} {platform.machine()}"
    return Answer(VersionData(__version__, platform.python_version(), system), version)


VERB = Verb(
    _run,
    "`hasteward doctor` also checks the environment.",
    data="hasteward.builtin.about.text:VersionData",
)
