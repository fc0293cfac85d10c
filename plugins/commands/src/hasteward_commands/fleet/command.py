"""``hasteward retire``."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY
from hasteward.cli.shared.repository import SELECTING
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint
    from hasteward_commands.fleet.retire import RetireData

LATE = per_run(
    "late",
    Kind.BOOLEAN,
    "Retire only the cluster's overdue retention groups, and saved logs that have stopped, if others are on"
    " time.",
)


def _text(data: RetireData, paint: Paint) -> Iterable[str]:
    """Yield the text output of ``retire``: the plan of a dry run, or a line for each retired series."""
    from hasteward.cli.common_text import dry_run
    from hasteward.cli.render.units import moment

    name = f"{data.cluster.namespace}/{data.cluster.name}"
    if not (data.series or data.logs):
        yield f"Nothing of {name} is left to retire."
    elif data.dry_run:
        yield from dry_run(data.plan, paint)
    else:
        for series in data.series:
            title = f"{name} ({', '.join(series.selection)})" if series.selection else name
            yield f"{title} is {paint.good('retired')}; its last backup is from {moment(series.last)}"
        if data.logs:
            yield f"the saved logs of {name} are {paint.good('retired')}; no more are expected"


def _work(inputs: Inputs) -> Work:
    """Build the request of ``retire``. Without ``--late``, plugins also forget the cluster."""
    from hasteward.domain.snapshots.listing import SnapshotFilter
    from hasteward_commands.fleet.retire import RetireAndForget, RetireRequest

    settings = inputs.settings
    wanted = SnapshotFilter(
        settings.text("engine").lower(), settings.text("namespace"), settings.required("cluster")
    )
    request = RetireRequest(inputs.repository(), wanted, settings.flag("late"))
    return Work(request if request.late else RetireAndForget(request, settings.file), _text)


COMMAND = Command(
    _work,
    "Afterwards, `get status --fleet` no longer reports the cluster as overdue. This is recorded in the"
    " repository, so it applies on all machines. No backup is deleted. If the cluster is backed up again, it"
    " is monitored again.",
    settings=(NAME, NAMESPACE, ENGINE, LATE, DRY_RUN, *REPOSITORY),
    exit_codes={**STORE_CODES, ExitCode.REPOSITORY_LOCKED: "a prune is running"},
    notes={**SELECTING, "cluster": "The cluster to retire."},
    data="hasteward_commands.fleet.retire:RetireData",
    examples=(
        "hasteward retire -c shop -n db1 --backups-path /backups",
        "hasteward retire -c wiki --late --dry-run",
    ),
)
