"""``hasteward init``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.shared import DRY_RUN, FORCE
from hasteward.cli.verb import REPOSITORY, STORE_CODES, Answer, Kind, Setting, Verb
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.session import Session

FROM = Setting(
    "from",
    Kind.TEXT,
    "Use the chunker parameters of this repository, so that copies between the two share data: a NAME of the"
    " configuration file, kubernetes:NAME, or a path or URL.",
    metavar="REPOSITORY",
    in_file=False,
)


def _run(session: Session) -> Answer:
    from hasteward.builtin.init.request import InitRequest
    from hasteward.builtin.init.text import init
    from hasteward.cli.repositories import named_repository

    name = session.settings.text("from")
    like = named_repository(session, name) if name else None
    return session.perform(InitRequest(session.repository(), session.settings.flag("force"), like), init)


VERB = Verb(
    _run,
    "No other command creates a repository, so there a missing volume or a misspelt path is an error. If"
    " another repository was at this location before, it refuses, because the volume may not be mounted.",
    settings=(FROM, DRY_RUN, FORCE, *REPOSITORY),
    exit_codes={
        **{code: text for code, text in STORE_CODES.items() if code is not ExitCode.NO_REPOSITORY},
        ExitCode.INVALID: "a value is invalid, or the repository exists",
    },
    notes={
        "force": "Give up the repository that was at this location before: create a new one, or accept the"
        " one that is there now."
    },
    data="hasteward.builtin.init.request:InitData",
)
