"""``hasteward key rotate``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import DRY_RUN, REPOSITORY, YES
from hasteward_commands.keys.add import KEY_CODES

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.keys.request import KeyChangeData


def _text(data: KeyChangeData, paint: Paint) -> Iterable[str]:
    """Yield where the new password is and what to keep, or the plan of a dry run, which adds no key."""
    if data.added is None:
        from hasteward.cli.common_text import dry_run

        yield from dry_run(data.plan, paint)
        return
    yield f"{paint.good('The password is replaced')}: the new one is in {data.place}"
    yield "Keep a copy of it somewhere else: without it nothing in the repository can be read."
    yield "The old one is kept next to it, but no longer opens this repository."
    yield "Keep that too while another repository, or a copy of this one's files, has the old password."


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.keys.request import KeyRotateRequest
    from hasteward_commands.keys.shared_passwords import sharing_password

    repository = inputs.repository()
    sharing = tuple(sharing_password(inputs, repository.password))
    return Work(KeyRotateRequest(repository, sharing), _text)


COMMAND = Command(
    _work,
    "Generates a password and writes it to the password file or Kubernetes Secret. The old key is removed"
    " only after the stored password has opened the repository. If the command is interrupted, run it again."
    " It refuses if another repository uses the same file or Secret.",
    settings=(YES, DRY_RUN, *REPOSITORY),
    exit_codes=KEY_CODES,
    notes={"yes": "Confirm that other copies of the old password will stop working."},
    data="hasteward_commands.keys.request:KeyChangeData",
    examples=(
        "hasteward key rotate --backups-path /backups --dry-run",
        "hasteward key rotate --backups-path /backups --restic-password-file /etc/hasteward/password --yes",
    ),
    essential=("backups_path", "restic_password_file", "restic_password_secret", "dry_run", "yes"),
)
