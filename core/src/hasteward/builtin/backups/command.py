"""``hasteward get backups``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, REPOSITORY
from hasteward.cli.shared.repository import SELECTING, TYPE

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.backups.request import BackupsRequest
    from hasteward.builtin.backups.text import backups

    chosen, namespace = inputs.settings, inputs.listed_namespace()
    kind = chosen.text("type")
    request = BackupsRequest(
        inputs.repository(),
        engine=chosen.text("engine"),
        namespace=namespace,
        cluster=chosen.text("cluster"),
        type="" if kind == "all" else kind,
    )
    return Work(request, backups)


COMMAND = Command(
    _work,
    "Newest first. A snapshot is proven if it has a manifest with the checksums of its data. Snapshots of"
    " other tools are listed too, and can be exported.",
    settings=(TYPE, ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, *REPOSITORY),
    exit_codes=STORE_CODES,
    notes=SELECTING,
    data="hasteward.builtin.backups.request:BackupsData",
    metrics="hasteward.builtin.backups.text:metrics",
    examples=(
        "hasteward get backups --backups-path /backups",
        "hasteward get backups -c shop --backups-path /backups --output json",
    ),
)
