"""``hasteward check``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import REPOSITORY
from hasteward.config.setting import Kind, lasting, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

WITHIN = lasting(
    "read_data_within",
    Kind.INTEGER,
    "Days in which daily checks read all data once; 0 reads no data.",
    default=30,
    metavar="DAYS",
)
READ_DATA = per_run("read_data", Kind.BOOLEAN, "Read all data now, not only the part that is due.")


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.check.request import CheckRequest
    from hasteward.builtin.check.text import check

    days = inputs.settings.integer("read_data_within")
    request = CheckRequest(inputs.repository(), days or 0, everything=inputs.settings.flag("read_data"))
    return Work(request, check)


COMMAND = Command(
    _work,
    "Takes no lock. The data is divided into one part per day. A check reads the parts of all days since the"
    " last check without findings. That check is recorded in the repository, so it may have run on another"
    " machine. Damage is recorded too: every later check reads those files again, and until they are sound,"
    " `latest` and prune do not count on the backups that need them.",
    settings=(WITHIN, READ_DATA, *REPOSITORY),
    exit_codes={
        **STORE_CODES,
        ExitCode.UNPROVEN: "damage was found",
        ExitCode.DEPENDENCY: "restic is missing, or a file cannot be reached or may not be read",
    },
    data="hasteward.builtin.check.request:RepositoryCheckData",
    metrics="hasteward.builtin.check.text:metrics",
    examples=(
        "hasteward check --backups-path /backups",
        "hasteward check --backups-path /backups --read-data",
    ),
    job=True,
)
