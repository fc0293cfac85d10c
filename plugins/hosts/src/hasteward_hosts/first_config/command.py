"""``hasteward config init``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import CONFIRM, DRY_RUN, REPOSITORY, YES
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode
from hasteward_commands.restore.command import ORIGINAL_IS_GONE

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

DIRECTORY = per_run("directory", Kind.LIST, "Back up this directory too; may be repeated.", metavar="DIR")
MAIL_TO = per_run(
    "mail_to",
    Kind.TEXT,
    "Send failure notifications to this email address. Given alone, it changes an existing file.",
    metavar="ADDRESS",
)
MAIL_SERVER = per_run(
    "mail_server",
    Kind.TEXT,
    "SMTP server that accepts mail without a login.",
    default="localhost:25",
    metavar="HOST:PORT",
)
SAVE_LOGS = per_run(
    "save_logs",
    Kind.TEXT,
    "Change the existing file, so that a job saves this cluster's logs, also in the off-site repository.",
    metavar="CLUSTER",
    completes="clusters",
)
FROM_HOST = per_run(
    "from_host",
    Kind.TEXT,
    "Recover the configuration of the named host from its backups, and print the restores of what is lost."
    " Without --original-is-gone, the jobs are left out.",
    metavar="HOST",
)


def _work(inputs: Inputs) -> Work:
    from hasteward_hosts.first_config.inputs import logs_request_of, mail_request_of, request_of
    from hasteward_hosts.first_config.text import first_config, logs_set, mail_set

    if inputs.settings.text("save_logs"):
        return Work(logs_request_of(inputs), logs_set)
    if request := mail_request_of(inputs):
        return Work(request, mail_set)
    return Work(request_of(inputs), first_config)


COMMAND = Command(
    _work,
    "Writes a configuration file with the running database servers, and with nightly backup, verify, prune"
    " and check jobs, and one that saves logs. The file is /etc/hasteward/config.toml for root and"
    " ~/.config/hasteward/config.toml for other users, unless you give --config. Only --from-host replaces an"
    " existing file, and keeps the old file under another name. A setting of a server is changed only if you"
    " agree at a terminal.\n\n"
    "If you give no password, a new one is saved next to the file. The repository is created if it does not"
    " exist. If it already has backups, hasteward lists the hosts that you can recover.",
    settings=(
        DIRECTORY,
        MAIL_TO,
        MAIL_SERVER,
        SAVE_LOGS,
        FROM_HOST,
        ORIGINAL_IS_GONE,
        YES,
        CONFIRM,
        DRY_RUN,
        *REPOSITORY,
    ),
    exit_codes={
        **STORE_CODES,
        ExitCode.NO_REPOSITORY: "with --from-host: there is no repository",
        ExitCode.REFUSED: "the configuration of another host was not confirmed, or --save-logs cannot work",
        ExitCode.INVALID: "a value is invalid, the file exists, or nothing was found to back up",
        ExitCode.PARTIAL: "the configuration was written, but a cluster cannot be backed up or restored yet",
    },
    notes={
        "dry_run": "Print the file, and change nothing.",
        "original_is_gone": "Confirm that this machine is the --from-host, or replaces it for good. It"
        " continues that host's backups, and restored database events, jobs and subscriptions are enabled.",
        "yes": "Agree to the hooks and commands in the other host's configuration.",
    },
    data="hasteward_hosts.first_config.request:FirstConfigData",
    needs_repository=False,
    without_file=True,
    examples=(
        "hasteward config init --backups-path /backups --directory /srv/www --mail-to admin@example.org",
        "hasteward config init --backups-path /backups --from-host web1 --original-is-gone --dry-run",
    ),
    essential=(
        "backups_path",
        "restic_password_file",
        "credentials_file",
        "directory",
        "mail_to",
        "from_host",
        "original_is_gone",
        "dry_run",
    ),
    shows_waits=False,
)
