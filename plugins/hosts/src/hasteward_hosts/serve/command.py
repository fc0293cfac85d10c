"""``hasteward serve --local``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.parsing.global_flags import HARMLESS_FLAGS
from hasteward.cli.shared.output import METRICS_PORT
from hasteward.config.resolve import Origin
from hasteward.config.setting import Kind, per_run

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

LOCAL = per_run(
    "local",
    Kind.BOOLEAN,
    "Run the jobs of the configuration file on their schedules, instead of BackupPolicies.",
)


def _work(inputs: Inputs) -> Work:
    """Return the work of ``serve --local``. Without --local, the operator plugin is required."""
    from hasteward_hosts.serve.local import LocalRequest

    settings = inputs.settings
    if not settings.flag("local"):
        inputs.execution.plugins.require("operator", "serve without --local")
    # on a host, a port is opened only if it was asked for
    port = (
        None
        if settings.resolved("metrics_port").origin is Origin.DEFAULT
        else settings.integer("metrics_port")
    )
    return Work(LocalRequest(settings, port), lambda _data, _paint: ())


COMMAND = Command(
    _work,
    "With --local, hasteward needs no Kubernetes. It reads the configuration file every minute and runs the"
    " jobs that are due. It then serves metrics only if you give --metrics-port.",
    settings=(LOCAL, METRICS_PORT),
    data="hasteward.app.output.results:ServeData",
    examples=("hasteward serve --local --metrics-port 9842",),
    ignores=HARMLESS_FLAGS,
    shows_waits=False,
)
