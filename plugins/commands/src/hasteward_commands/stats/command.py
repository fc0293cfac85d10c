"""``hasteward stats``."""

from __future__ import annotations

import sys
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.shared import ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, REPOSITORY
from hasteward.cli.shared.repository import SELECTING
from hasteward.config.setting import Kind, per_run

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

TOTAL = per_run("total", Kind.BOOLEAN, "Show only the total for the repository, which is faster.")


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.stats.request import StatsRequest
    from hasteward_commands.stats.text import stats, total

    settings = inputs.settings
    namespace = inputs.listed_namespace()
    request = StatsRequest(
        inputs.repository(),
        engine=settings.text("engine"),
        namespace=namespace,
        cluster=settings.text("cluster"),
        clusters=not settings.flag("total"),
    )
    return Work(request, partial(stats, chart=sys.stdout.isatty()) if request.clusters else total)


COMMAND = Command(
    _work,
    "The size of a backup is the size of its dump. The repository is smaller than the sum of its backups,"
    " because it is deduplicated and compressed. On a terminal, a chart shows the last 30 days.",
    settings=(ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, TOTAL, *REPOSITORY),
    exit_codes=STORE_CODES,
    notes=SELECTING,
    data="hasteward_commands.stats.request:StatsData",
    metrics="hasteward_commands.stats.text:metrics",
    examples=(
        "hasteward stats --backups-path /backups",
        "hasteward stats -c shop --backups-path /backups --output prometheus",
    ),
)
