"""``hasteward get status``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.shared import ALL_NAMESPACES, ENGINE, NAMESPACE, REPOSITORY, WATCH
from hasteward.config.setting import Kind, lasting, per_run
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

FLEET = per_run(
    "fleet",
    Kind.BOOLEAN,
    "Instead, read all configured repositories, and show whether the backups of each cluster come on time.",
)
PUBLISHED = per_run(
    "published",
    Kind.BOOLEAN,
    "Triage nothing, and show the result of the operator's last triage. Needs no right to exec.",
)
MAX_AGE = lasting(
    "max_age",
    Kind.TEXT,
    "With --fleet: where no schedule is recorded, a cluster is late if its last backup is older, as in 26h.",
    metavar="TIME",
)


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.status.request import FleetRequest, StatusRequest
    from hasteward.builtin.status.text import status

    text, timeless = partial(status, wide=inputs.wide), partial(replace, time=inputs.execution.begun)
    if inputs.settings.flag("fleet"):
        from hasteward.builtin.fleet.settings import fleet_of

        return Work(FleetRequest(fleet_of(inputs)), text, every=60, timeless=timeless)
    if inputs.settings.text("output") == "prometheus":
        raise InvalidInput(
            "get status has metrics only with --fleet", hint="add it", code="output.no_metrics"
        )
    request = StatusRequest(
        inputs.access,
        engine=inputs.settings.text("engine"),
        namespace=inputs.listed_namespace(),
        options=inputs.engine_options(),
        published=inputs.settings.flag("published"),
    )
    return Work(request, text, timeless=timeless)


COMMAND = Command(
    _work,
    "Finds the clusters of all installed engines, and triages them like `hasteward triage`. Changes nothing."
    " If a cluster cannot be read, the others are still shown. The engines' own options are taken from their"
    " variables and the configuration file. For clusters with a BackupPolicy, it also shows the last backup"
    " and the last drill, from annotations that the operator writes, and the next run of the policy. It"
    " names each backup, copy, verify, prune and check that is overdue, also while the operator is down.",
    settings=(ENGINE, NAMESPACE, ALL_NAMESPACES, WATCH, PUBLISHED, FLEET, MAX_AGE, *REPOSITORY),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the engine is not installed",
        ExitCode.DEPENDENCY: "the API cannot be reached, or no cluster or repository could be read",
        ExitCode.PARTIAL: "some clusters or repositories could not be read, the others are well",
        ExitCode.UNHEALTHY: "a cluster is not healthy or its health is unknown, or a policy is not kept,"
        " or (--fleet) a backup is late, is damaged or never came",
    },
    notes={
        "engine": "Only clusters of this engine.",
        "namespace": "Only clusters of this namespace.",
        "backups_path": "With --fleet: only this repository.",
        "stall_timeout": "With --fleet: seconds to wait for a repository; 20 unless this flag is given.",
    },
    needs_repository=False,
    metrics="hasteward.builtin.status.text:metrics",
    data="hasteward.builtin.status.request:StatusData",
    examples=("hasteward get status -A --watch", "hasteward get status --fleet"),
)
