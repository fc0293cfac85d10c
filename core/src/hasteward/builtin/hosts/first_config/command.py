"""``hasteward config init``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import DRY_RUN, REPOSITORY
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

DIRECTORY = per_run(
    "directory", Kind.LIST, "Back up this directory too; may be given several times.", metavar="DIR"
)
MAIL_TO = per_run("mail_to", Kind.TEXT, "Mail failures to this address.", metavar="ADDRESS")
MAIL_SERVER = per_run(
    "mail_server",
    Kind.TEXT,
    "SMTP server that takes the mail without a login.",
    default="localhost:25",
    metavar="HOST:PORT",
)


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.hosts.first_config.inputs import request_of
    from hasteward.builtin.hosts.first_config.text import first_config

    return Work(request_of(inputs), first_config)


COMMAND = Command(
    _work,
    "Writes /etc/hasteward/config.toml for root, ~/.config/hasteward/config.toml for other users, or the file"
    " of --config. It lists the database servers that are running, with jobs that back up, verify, prune and"
    " check every night. If no password is given, a new one is written beside the file. A repository that"
    " exists is used as it is. No file is ever replaced.",
    settings=(DIRECTORY, MAIL_TO, MAIL_SERVER, DRY_RUN, *REPOSITORY),
    exit_codes={
        **{code: text for code, text in STORE_CODES.items() if code is not ExitCode.NO_REPOSITORY},
        ExitCode.INVALID: "a value is invalid, the file exists, or nothing was found to back up",
        ExitCode.PARTIAL: "all was written, but a cluster cannot be backed up yet",
    },
    notes={"dry_run": "Print the file, and change nothing."},
    data="hasteward.builtin.hosts.first_config.request:FirstConfigData",
    needs_repository=False,
    without_file=True,
    examples=(
        "hasteward config init --backups-path /backups --dry-run",
        "hasteward config init --backups-path /backups --directory /srv/www --mail-to admin@example.org",
    ),
)
