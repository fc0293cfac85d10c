"""``hasteward engines``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.verb import Answer, Verb

if TYPE_CHECKING:
    from hasteward.cli.session import Session


def _run(session: Session) -> Answer:
    from hasteward.builtin.engines.request import EnginesRequest
    from hasteward.builtin.engines.text import engines

    return session.perform(EnginesRequest(), engines)


VERB = Verb(
    _run,
    "An engine supports one kind of database with one operator, and is installed as its own package. If an"
    " engine uses names of hasteward 0.1.0 that have changed, they keep working and are listed with their new"
    " names.",
    data="hasteward.builtin.engines.request:EnginesData",
)
