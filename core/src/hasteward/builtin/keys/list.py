"""``hasteward key list``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.verb import REPOSITORY, STORE_CODES, Answer, Verb

if TYPE_CHECKING:
    from hasteward.builtin.keys.request import KeysData
    from hasteward.cli.render.console import Paint
    from hasteward.cli.session import Session


def _text(data: KeysData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.render.units import moment, table

    rows = [
        (key.id[:8], moment(key.created), key.user, key.host, paint.good("in use") if key.current else "")
        for key in data.keys
    ]
    yield from table(("ID", "MADE", "BY", "ON", ""), rows)


def _run(session: Session) -> Answer:
    from hasteward.builtin.keys.request import KeyListRequest

    return session.perform(KeyListRequest(session.repository()), _text)


VERB = Verb(
    _run,
    "Each password of a repository has its own key. `in use` marks the key of the password given here.",
    settings=REPOSITORY,
    exit_codes=STORE_CODES,
    data="hasteward.builtin.keys.request:KeysData",
)
