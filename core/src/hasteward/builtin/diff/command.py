"""``hasteward diff``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Argument, Command, Work
from hasteward.cli.shared import ENGINE, NAME, NAMESPACE, REPOSITORY
from hasteward.cli.shared.repository import SELECTING
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.diff.request import DiffRequest
    from hasteward.builtin.diff.text import diff
    from hasteward.domain.snapshot import SnapshotFilter

    chosen = inputs.settings
    engine, namespace, cluster = (chosen.text(name) for name in ("engine", "namespace", "cluster"))
    wanted = SnapshotFilter(engine.lower(), namespace, cluster)
    return Work(DiffRequest(inputs.repository(), inputs.words("snapshot"), wanted), diff)


COMMAND = Command(
    _work,
    "Takes the ids of two snapshots. A single one is compared with the backup before it. Without ids, it"
    " compares the last two backups of the cluster. Reads only manifests, and of directories that were"
    " saved file by file, the lists of files.",
    settings=(ENGINE, NAME, NAMESPACE, *REPOSITORY),
    arguments=(Argument("snapshot", required=False, several=True),),
    exit_codes={**STORE_CODES, ExitCode.INVALID: "a value is invalid, or fewer than two backups match"},
    notes=SELECTING,
    data="hasteward.builtin.diff.request:DiffData",
    examples=(
        "hasteward diff -c shop --backups-path /backups",
        "hasteward diff 4f2a9c1e 91be07d3 --backups-path /backups",
    ),
)
