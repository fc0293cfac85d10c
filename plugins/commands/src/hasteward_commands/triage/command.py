"""``hasteward triage``."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Command, Work
from hasteward.cli.parsing.global_flags import GLOBAL_FLAGS
from hasteward.cli.shared import CLUSTER, REPOSITORY
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward.config.resolve import Settings
    from hasteward.ports.context import Depth

DEEP = per_run(
    "deep",
    Kind.CHOICE,
    "Also examine members that do not answer, with read-only helper pods. `stop` may stop their servers to"
    " read their files.",
    env=("HASTEWARD_DEEP",),
    default="no",
    choices=("no", "yes", "stop"),
    bare="yes",
)


def depth_of(settings: Settings) -> Depth:
    """Return how far triage may go to read a member, as ``--deep`` says."""
    from hasteward.ports.context import Depth

    return {"no": Depth.PLAIN, "yes": Depth.DEEP, "stop": Depth.STOP}[settings.text("deep")]


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.triage.request import TriageRequest
    from hasteward_commands.triage.text import triage

    verbose = "verbose" in inputs.settings and inputs.settings.flag("verbose")
    return Work(TriageRequest(inputs.cluster(), depth_of(inputs.settings)), partial(triage, verbose=verbose))


COMMAND = Command(
    _work,
    "Changes nothing by default. A member that cannot be read is reported as unknown, never as unhealthy."
    " During an outage, triage prints a summary and the next step, and --verbose adds all evidence. Exits"
    " with status 20 if the cluster is unhealthy or its health is unknown.\n\n"
    "--deep may start read-only helper pods on unused volumes. --deep=stop also stops unresponsive servers"
    " (never the primary), reads their files, and starts them again. It shows a plan, takes the cluster's"
    " Lease, and needs the same privileges as `repair`. If it is interrupted, `hasteward undo` starts the"
    " servers again.",
    settings=(DEEP, *CLUSTER, *REPOSITORY),
    needs_repository=False,
    bare_cluster=True,
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the cluster does not exist",
        ExitCode.DEPENDENCY: "the Kubernetes API cannot be reached, or rejects your credentials",
        ExitCode.UNHEALTHY: "the cluster is not healthy, or its health is unknown",
        ExitCode.REFUSED: "with --deep=stop: another run is active, or the cluster has changed meanwhile",
    },
    notes={
        "instance": "Accepted, but has no effect: triage examines every member.",
        "force": "Accepted, but has no effect on triage.",
        "backups_path": "Repository to name in suggested commands. It is not opened.",
        "dry_run": "With --deep=stop: show which servers it would stop.",
    },
    data="hasteward_commands.triage.request:TriageData",
    examples=("hasteward triage -c shop -n db", "hasteward triage -c shop -n db --deep"),
    ignores=GLOBAL_FLAGS,
    essential=("cluster", "namespace", "engine", "context", "via", "deep"),
)
