"""``hasteward key list``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import REPOSITORY

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.keys.request import KeysData


def _text(data: KeysData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.render.units import moment, table

    rows = [
        (key.id[:8], moment(key.created), key.user, key.host, paint.good("in use") if key.current else "")
        for key in data.keys
    ]
    yield from table(("ID", "MADE", "BY", "ON", ""), rows)


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.keys.request import KeyListRequest

    return Work(KeyListRequest(inputs.repository()), _text)


COMMAND = Command(
    _work,
    "Each password of a repository has its own key. `in use` marks the key of the password given here.",
    settings=REPOSITORY,
    exit_codes=STORE_CODES,
    data="hasteward_commands.keys.request:KeysData",
    examples=(
        "hasteward key list --backups-path /backups",
        "hasteward key list --backups-path /backups --output json",
    ),
)
