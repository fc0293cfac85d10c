"""``hasteward mount``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.verb import REPOSITORY, STORE_CODES, Answer, Argument, Verb
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.builtin.mount.request import MountData
    from hasteward.cli.render.console import Paint
    from hasteward.cli.session import Session


def _text(data: MountData, _paint: Paint) -> Iterable[str]:
    yield f"{data.directory} is unmounted."


def _run(session: Session) -> Answer:
    from hasteward.builtin.mount.request import MountRequest

    return session.perform(MountRequest(session.repository(), session.word("directory")), _text)


VERB = Verb(
    _run,
    "Read-only, until the command is interrupted. Needs FUSE. Each backup is a file, whose data is read from"
    " the repository on access. Checksums are not compared; `hasteward export` does that.",
    settings=REPOSITORY,
    arguments=(Argument("directory"),),
    exit_codes={
        **STORE_CODES,
        ExitCode.INVALID: "a value is invalid, or the directory is not empty",
        ExitCode.DEPENDENCY: "FUSE or restic is missing, or the repository cannot be reached",
    },
    data="hasteward.builtin.mount.request:MountData",
)
