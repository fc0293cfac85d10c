"""``hasteward key remove``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import Argument, Command, Work
from hasteward.cli.shared import DRY_RUN, REPOSITORY, YES
from hasteward_commands.keys.add import KEY_CODES

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.keys.request import KeyChangeData


def _text(data: KeyChangeData, paint: Paint) -> Iterable[str]:
    if data.dry_run:
        from hasteward.cli.common_text import dry_run

        yield from dry_run(data.plan, paint)
        return
    for key in data.removed:
        yield f"{paint.good('Key ' + key.id[:8])} is removed: its password no longer opens the repository"


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.keys.request import KeyRemoveRequest

    return Work(KeyRemoveRequest(inputs.repository(), inputs.word("id")), _text)


COMMAND = Command(
    _work,
    "Give an id from `hasteward key list`, or a prefix of it. You cannot remove the key that you are using."
    " To replace that key, run `hasteward key rotate`.",
    settings=(YES, DRY_RUN, *REPOSITORY),
    arguments=(Argument("id"),),
    exit_codes=KEY_CODES,
    notes={"yes": "Confirm that a password will no longer open the repository."},
    data="hasteward_commands.keys.request:KeyChangeData",
    examples=(
        "hasteward key remove 7c1d22ab --backups-path /backups --dry-run",
        "hasteward key remove 7c1d22ab --backups-path /backups --yes",
    ),
)
