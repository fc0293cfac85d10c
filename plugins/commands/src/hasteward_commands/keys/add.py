"""``hasteward key add``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import DRY_RUN, REPOSITORY
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward.ports.request import Password
    from hasteward_commands.keys.request import KeyChangeData

#: the exit codes of every command that changes keys
KEY_CODES = {**STORE_CODES, ExitCode.REPOSITORY_LOCKED: "a backup or a prune is running"}
NEW = (
    per_run(
        "new_password_file",
        Kind.TEXT,
        "File that holds the new password. If it does not exist, it is created with a random password.",
        metavar="FILE",
        is_path=True,
    ),
    per_run(
        "new_password_command",
        Kind.COMMAND,
        "Program that prints the new password on its first line.",
        metavar="COMMAND",
    ),
    per_run(
        "new_password_secret",
        Kind.TEXT,
        "Kubernetes Secret, and the key in it, that holds the new password.",
        metavar="NAMESPACE/NAME/KEY",
    ),
)


def _text(data: KeyChangeData, paint: Paint) -> Iterable[str]:
    """Yield the key that was added, or the plan of a dry run, which adds none."""
    if data.added is None:
        from hasteward.cli.common_text import dry_run

        yield from dry_run(data.plan, paint)
        return
    yield f"{paint.good('Key ' + data.added.id[:8])} is added for the password from {data.place}"


def _new_password_source(inputs: Inputs) -> Password:
    """Return the source of the new password. Raise InvalidInput unless exactly one source is given."""
    from hasteward.ports.request import PasswordCommand, PasswordFile, PasswordSecret

    settings = inputs.settings
    sources = [settings.resolved(setting.name) for setting in NEW]
    given = [source for source in sources if source.value]
    if len(given) != 1:
        *others, last = (setting.flag for setting in NEW)
        raise InvalidInput(
            f"the new password is {'given twice' if given else 'not given'}",
            hint=f"give one of {', '.join(others)} and {last}",
            code="key.new_password",
        )
    name = given[0].setting.name
    place = given[0].place
    if name == "new_password_command":
        return PasswordCommand(settings.items(name), place, inputs.environment())
    where = settings.text(name)
    return PasswordFile(where, place) if name == "new_password_file" else PasswordSecret(where, place)


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.keys.request import KeyAddRequest

    repository = inputs.repository()
    request = KeyAddRequest(repository, _new_password_source(inputs), repository.access)
    return Work(request, _text)


COMMAND = Command(
    _work,
    "Existing passwords stay valid. If each machine has its own password, you can revoke one without"
    " changing the others.",
    settings=(*NEW, DRY_RUN, *REPOSITORY),
    exit_codes=KEY_CODES,
    data="hasteward_commands.keys.request:KeyChangeData",
    examples=(
        "hasteward key add --backups-path /backups --new-password-file db2.password",
        "hasteward key add --backups-path /backups --new-password-command 'pass show db2'",
    ),
)
