"""``hasteward serve``: the operator's command, with ``--local`` as the other way."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.builtin.operator.command import COMMAND as OPERATOR
from hasteward.builtin.operator.command import METRICS_PORT
from hasteward.cli.command import Work
from hasteward.config.resolve import Origin
from hasteward.config.setting import Kind, Setting
from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

LOCAL = Setting(
    "local",
    Kind.BOOLEAN,
    "Run the jobs of the configuration file when they are due, and no BackupPolicies.",
    default=False,
    in_file=False,
)


def _work(inputs: Inputs) -> Work:
    chosen = inputs.settings
    if not chosen.flag("local"):
        return OPERATOR.work(inputs)
    from hasteward.builtin.hosts.serve.local import LocalRequest

    for one in OPERATOR.settings:
        if one is not METRICS_PORT and chosen.resolved(one.name).origin is Origin.FLAG:
            raise InvalidInput(
                f"{one.flag} is for the operator, and has no meaning with --local",
                hint="omit it",
                code="setting.conflict",
            )
    # on a host, a port is opened only if it was asked for
    port = (
        None if chosen.resolved("metrics_port").origin is Origin.DEFAULT else chosen.integer("metrics_port")
    )
    return Work(LocalRequest(chosen, port), lambda _data, _paint: ())


COMMAND = replace(
    OPERATOR,
    run=_work,
    details=f"{OPERATOR.details} With --local it needs no Kubernetes: it reads the configuration file every"
    " minute and runs its jobs, and serves metrics only if --metrics-port is given.",
    settings=(LOCAL, *OPERATOR.settings),
    examples=(OPERATOR.examples[0], "hasteward serve --local --metrics-port 9842"),
)
