"""``hasteward get status``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import ALL_NAMESPACES, ENGINE, NAMESPACE, REPOSITORY, WATCH
from hasteward.config.setting import Kind, lasting, per_run
from hasteward.domain.errors import ExitCode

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
    "Where no schedule is recorded, a cluster is late if its last backup is older, as in 26h.",
    metavar="TIME",
)


def _work(inputs: Inputs) -> Work:
    """Build the request of ``get status``: a survey of repositories with ``--fleet``, or else a triage."""
    from hasteward.builtin.status.request import FleetRequest, StatusRequest
    from hasteward.builtin.status.text import status

    text = partial(status, wide=inputs.wide)
    # With --watch, results are compared without their time.
    timeless = partial(replace, time=inputs.execution.begun)
    if inputs.settings.flag("fleet"):
        from hasteward.builtin.fleet.settings import fleet_of

        return Work(FleetRequest(fleet_of(inputs)), text, every=60, timeless=timeless)
    from hasteward.builtin.status.machine import LocalMachine

    request = StatusRequest(
        inputs.access,
        engine=inputs.settings.text("engine"),
        namespace=inputs.listed_namespace(),
        options=inputs.engine_options(),
        published=inputs.settings.flag("published"),
        machine=partial(LocalMachine, inputs),
    )
    work = Work(request, text, timeless=timeless)
    # With jobs, each round of --watch lists the repositories, so it is repeated only once a minute.
    return replace(work, every=60) if inputs.settings.file.tables.get("jobs") else work


COMMAND = Command(
    _work,
    "Exit status 0 means that all clusters are healthy, and that all that is scheduled is protected. It"
    " triages the clusters of the configuration file and of Kubernetes, and judges the last run of each job,"
    " the ages of backups, drills and copies, gaps, damage and free space. Each reason comes with a next"
    " command. What no backup covers is listed, and does not change the exit status. Changes nothing. If a"
    " cluster cannot be read, the others are still shown. Policies are judged by the operator's annotations,"
    " also while it is down. The engines' own options are taken from their variables and the file.",
    settings=(ENGINE, NAMESPACE, ALL_NAMESPACES, WATCH, PUBLISHED, FLEET, MAX_AGE, *REPOSITORY),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the engine is not installed",
        ExitCode.DEPENDENCY: "the API cannot be reached, or no cluster or repository could be read",
        ExitCode.PARTIAL: "some clusters or repositories could not be read, the others are well",
        ExitCode.UNHEALTHY: "a cluster is not healthy, or something that is scheduled is not protected",
    },
    notes={
        "engine": "Only clusters of this engine.",
        "namespace": "Only clusters of this namespace.",
        "backups_path": "With --fleet: only this repository.",
        "stall_timeout": "Seconds to wait for a repository; 20 unless this flag is given.",
    },
    needs_repository=False,
    metrics="hasteward.builtin.status.text:metrics",
    data="hasteward.builtin.status.results:StatusData",
    examples=("hasteward get status -A --watch", "hasteward get status --fleet"),
    ignores=GLOBAL_FLAGS,
)
