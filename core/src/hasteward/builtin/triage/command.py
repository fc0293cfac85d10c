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
    "Also read members that do not answer, with read-only helper pods; `stop` may stop their servers for it.",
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
    from hasteward.builtin.triage.request import TriageRequest
    from hasteward.builtin.triage.text import triage

    verbose = "verbose" in inputs.settings and inputs.settings.flag("verbose")
    return Work(TriageRequest(inputs.cluster(), depth_of(inputs.settings)), partial(triage, verbose=verbose))


COMMAND = Command(
    _work,
    "Reads through the API and changes nothing. What could not be read is reported as not known, never as"
    " unhealthy. Missing rights cause a warning. With --deep, it may create read-only helper pods on volumes"
    " that no pod uses. With --deep=stop, it also stops servers that run but do not answer (never the"
    " primary), reads their files, and starts them again; it shows a plan, takes the cluster's Lease, and"
    " needs the rights of a repair. If the run dies in between, `hasteward undo` starts the server again."
    " In an outage it prints one screen with the next step; --verbose prints all evidence and commands.",
    settings=(DEEP, *CLUSTER, *REPOSITORY),
    needs_repository=False,
    bare_cluster=True,
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the cluster does not exist",
        ExitCode.DEPENDENCY: "the API cannot be reached, or rejects your credentials",
        ExitCode.UNHEALTHY: "the cluster is not healthy, or its health is unknown",
        ExitCode.REFUSED: "with --deep=stop: another run is active, or the cluster has changed meanwhile",
    },
    notes={
        "instance": "Accepted; triage always looks at every member.",
        "force": "Accepted; triage has nothing to override.",
        "backups_path": "Not opened; the commands that triage suggests repeat it and its password's source.",
        "dry_run": "With --deep=stop: show which servers it would stop.",
    },
    data="hasteward.builtin.triage.request:TriageData",
    examples=("hasteward triage -c shop -n db", "hasteward triage -c shop -n db --deep"),
    ignores=GLOBAL_FLAGS,
)
