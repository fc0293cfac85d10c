"""``hasteward check``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Verbosity, Work
from hasteward.cli.shared import REPOSITORY
from hasteward.config.setting import Kind, lasting, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

WITHIN = lasting(
    "read_data_within",
    Kind.INTEGER,
    "Spread the reading of all data over this many days. With 0, no data is read.",
    default=30,
    metavar="DAYS",
    maximum=36500,
)
READ_DATA = per_run("read_data", Kind.BOOLEAN, "Read all data now, not only the part that is due.")


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.check.request import CheckRequest
    from hasteward_commands.check.text import check

    days = inputs.settings.integer("read_data_within")
    request = CheckRequest(inputs.repository(), days or 0, everything=inputs.settings.flag("read_data"))
    return Work(
        request, check, verbosity=Verbosity.BRIEF, is_all_well=lambda data: data.whole and data.backups > 0
    )


COMMAND = Command(
    _work,
    "Each check reads a share of the data: one part for each day since the last clean check. Results are"
    " recorded in the repository, so checks may run on different machines. Every check reads damaged files"
    " again. Until the damage is fixed, `latest` and `prune` do not rely on the affected backups. The"
    " repository is not locked.",
    settings=(WITHIN, READ_DATA, *REPOSITORY),
    exit_codes={
        **STORE_CODES,
        ExitCode.UNPROVEN: "damage was found",
        ExitCode.DEPENDENCY: "restic is missing, or a file cannot be reached or may not be read",
    },
    data="hasteward_commands.check.request:RepositoryCheckData",
    metrics="hasteward_commands.check.text:metrics",
    examples=(
        "hasteward check --backups-path /backups",
        "hasteward check --backups-path /backups --read-data",
    ),
    job=True,
)
