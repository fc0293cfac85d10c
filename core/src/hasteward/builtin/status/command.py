"""``hasteward get status``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import ACCESS, ALL_NAMESPACES, ENGINE, NAMESPACE, WATCH
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.status.request import StatusRequest
    from hasteward.builtin.status.text import status

    request = StatusRequest(
        inputs.access,
        engine=inputs.settings.text("engine"),
        namespace=inputs.listed_namespace(),
        options=inputs.engine_options(),
    )
    begun = inputs.execution.begun
    return Work(
        request,
        partial(status, wide=inputs.wide),
        timeless=lambda data: replace(data, time=begun),
    )


COMMAND = Command(
    _work,
    "Finds the clusters of all installed engines, and triages them like `hasteward triage`. Changes nothing."
    " If a cluster cannot be read, the others are still shown. The engines' own options are taken from their"
    " variables and the configuration file. For clusters with a BackupPolicy, it also shows the last backup"
    " and the last drill, from annotations that the operator writes, and the next run of the policy. It"
    " names each backup, copy, verify, prune and check that is overdue, also while the operator is down.",
    settings=(ENGINE, NAMESPACE, ALL_NAMESPACES, WATCH, *ACCESS),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the engine is not installed",
        ExitCode.DEPENDENCY: "the API cannot be reached, or no cluster could be read",
        ExitCode.PARTIAL: "some clusters could not be read, the others are healthy",
        ExitCode.UNHEALTHY: "a cluster is not healthy or its health is unknown, or a policy is not kept",
    },
    notes={"engine": "Only clusters of this engine.", "namespace": "Only clusters of this namespace."},
    data="hasteward.builtin.status.request:StatusData",
    examples=("hasteward get status -A", "hasteward get status -n db --watch"),
)
