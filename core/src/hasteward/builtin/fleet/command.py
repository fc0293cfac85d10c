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
    from hasteward.builtin.fleet.retire import RetireData
    from hasteward.cli.inputs import Inputs
    from hasteward.cli.paint import Paint

LATE = per_run(
    "late", Kind.BOOLEAN, "If some series of the cluster are on time, retire only those that are late."
)


def _text(data: RetireData, paint: Paint) -> Iterable[str]:
    from hasteward.cli.human import dry_run
    from hasteward.cli.render.units import moment

    name = f"{data.cluster.namespace}/{data.cluster.name}"
    if not data.series:
        yield f"Nothing of {name} is left to retire."
    elif data.dry_run:
        yield from dry_run(data.plan, paint)
    else:
        for one in data.series:
            what = f"{name} ({', '.join(one.selection)})" if one.selection else name
            yield f"{what} is {paint.good('retired')}; its last backup is of {moment(one.last)}"


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.fleet.retire import RetireAndForget, RetireRequest
    from hasteward.domain.snapshot import SnapshotFilter

    chosen = inputs.settings
    wanted = SnapshotFilter(
        chosen.text("engine").lower(), chosen.text("namespace"), chosen.required("cluster")
    )
    request = RetireRequest(inputs.repository(), wanted, chosen.flag("late"))
    return Work(request if request.late else RetireAndForget(request, chosen.file), _text)


COMMAND = Command(
    _work,
    "For a cluster that is gone on purpose: `get status --fleet` no longer calls it late. This is recorded in"
    " the repository, for every machine that reads it. No backup is removed, and the cluster's next backup"
    " ends its retirement.",
    settings=(NAME, NAMESPACE, ENGINE, LATE, DRY_RUN, *REPOSITORY),
    exit_codes={**STORE_CODES, ExitCode.REPOSITORY_LOCKED: "a prune is running"},
    notes={**SELECTING, "cluster": "The cluster to retire."},
    data="hasteward.builtin.fleet.retire:RetireData",
    examples=(
        "hasteward retire -c shop -n db1 --backups-path /backups",
        "hasteward retire -c wiki --late --dry-run",
    ),
)
