"""``hasteward get status``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import ALL_NAMESPACES, ENGINE, NAME, NAMESPACE, REPOSITORY, WATCH
from hasteward.config.setting import Kind, lasting, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from datetime import datetime

    from hasteward.cli.inputs import Inputs
    from hasteward_commands.status.results import StatusData

#: Only the flag counts: a default cluster for other commands must not narrow a monitoring check.
_ONLY_CLUSTER = replace(
    NAME,
    help="Only this cluster, and what can be recovered of it. Problems of this machine and its repositories"
    " are still reported.",
    env=(),
    in_file=False,
)
FLEET = per_run(
    "fleet",
    Kind.BOOLEAN,
    "Read only the repositories, and show whether the backups of every cluster in them are on time.",
)
PUBLISHED = per_run(
    "published",
    Kind.BOOLEAN,
    "Show the operator's last triage instead of running a new one. Needs no pods/exec privilege.",
)
MAX_AGE = lasting(
    "max_age",
    Kind.TEXT,
    "Report a cluster without a recorded schedule as overdue if its last backup is older than this, such as"
    " 26h.",
    metavar="TIME",
)


def _timeless(data: StatusData, *, time: datetime) -> StatusData:
    """Return the result as ``--watch`` compares it: without the times that move with the present."""
    from hasteward_commands.status.possible_loss import PossibleLossData

    rows = (replace(row, possible_loss=PossibleLossData(row.possible_loss.extent)) for row in data.clusters)
    return replace(data, time=time, recoverable=(), clusters=tuple(rows))


def _work(inputs: Inputs) -> Work:
    """Build the request of ``get status``: a survey of repositories with ``--fleet``, or else a triage."""
    from hasteward_commands.status.request import FleetRequest, StatusRequest
    from hasteward_commands.status.text import status

    text = partial(status, wide=inputs.wide)
    timeless = partial(_timeless, time=inputs.execution.begun)
    name = "".join(inputs.typed("cluster"))
    if inputs.settings.flag("fleet"):
        from hasteward_commands.fleet.settings import fleet_of

        return Work(FleetRequest(fleet_of(inputs, name)), text, every=60, timeless=timeless)
    from hasteward_commands.status.machine import LocalMachine

    # This plugin reports the data that belongs to no cluster.
    unasked = {"first_config"} if name else set()
    request = StatusRequest(
        inputs.access,
        engine=inputs.settings.text("engine"),
        namespace=inputs.listed_namespace(),
        options=inputs.engine_options(),
        published=inputs.settings.flag("published"),
        machine=partial(LocalMachine, inputs, only=name, unasked=unasked),
    )
    work = Work(request, text, timeless=timeless)
    # With jobs, each round of --watch lists the repositories, so it is repeated only once a minute.
    return replace(work, every=60) if inputs.settings.file.tables.get("jobs") else work


COMMAND = Command(
    _work,
    "Triages the clusters in the configuration file and in Kubernetes. Also looks for failed jobs, gaps,"
    " damage, low disk space, and overdue backups, restore tests and copies. Each problem comes with a"
    " command to run next. WOULD LOSE is how much would be lost with a cluster's machine. Nothing is"
    " changed.\n\n"
    "Exits with status 0 if all is well, and 20 if it finds a problem. Data without a scheduled backup is"
    " listed, but does not affect the exit status. BackupPolicies are checked even while the operator is"
    " down. Engine options come from the environment and the configuration file.",
    settings=(
        _ONLY_CLUSTER,
        ENGINE,
        NAMESPACE,
        ALL_NAMESPACES,
        WATCH,
        PUBLISHED,
        FLEET,
        MAX_AGE,
        *REPOSITORY,
    ),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, the cluster is not found, or the engine is not installed",
        ExitCode.DEPENDENCY: "the Kubernetes API cannot be reached, or no cluster or repository could be"
        " read",
        ExitCode.PARTIAL: "some clusters or repositories could not be read, and the others have no problems",
        ExitCode.UNHEALTHY: "a cluster is unhealthy, or its backups need attention",
    },
    notes={
        "engine": "Only clusters of this engine.",
        "namespace": "Only clusters of this namespace.",
        "backups_path": "Show what only this repository has. Without --fleet, all problems are still listed.",
        "stall_timeout": "Seconds to wait for a repository; 20 unless this flag is given.",
    },
    needs_repository=False,
    metrics="hasteward_commands.status.text:metrics",
    data="hasteward_commands.status.results:StatusData",
    examples=("hasteward get status -A --watch", "hasteward get status --fleet"),
    cluster_is_filter=True,
    ignores=GLOBAL_FLAGS,
    essential=("cluster", "namespace", "all_namespaces", "watch", "fleet", "max_age", "published"),
)
