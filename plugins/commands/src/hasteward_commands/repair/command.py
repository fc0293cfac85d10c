"""``hasteward repair``."""

from __future__ import annotations

from functools import cache, partial
from typing import TYPE_CHECKING

from hasteward.cli.command import WORK_CODES, Command, Work
from hasteward.cli.parsing.global_flags import HARMLESS_FLAGS
from hasteward.cli.shared import CLUSTER, CONFIRM, REPOSITORY, YES
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward_commands.triage.command import DEEP, depth_of

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

NO_ESCROW = per_run(
    "no_escrow",
    Kind.BOOLEAN,
    "Skip the escrow, the safety backup before the repair.",
    env=("HASTEWARD_NO_ESCROW",),
)
DISCARD_BRANCH = per_run(
    "discard_branch",
    Kind.INTEGER,
    "Discard the data that only member N has, without saving it first.",
    metavar="N",
)
PROMOTE = per_run(
    "promote",
    Kind.INTEGER,
    "Continue the cluster from the data of member N. Use this if the primary lacks the latest data.",
    metavar="N",
)
LEAVE = per_run(
    "leave",
    Kind.LIST,
    "Set by the operator: a member whose own repair is not due, and that this run does not treat.",
    metavar="MEMBER",
    internal=True,
)
UNPAUSE = per_run(
    "unpause",
    Kind.BOOLEAN,
    "Only turn failover back on after an interrupted repair, by undoing the steps that can be undone without"
    " data loss.",
)


def _unpause_work(inputs: Inputs) -> Work:
    """Build the request of ``repair --unpause``, which turns failover on after an interrupted repair."""
    from hasteward_commands.repair.request import UnpauseRequest
    from hasteward_commands.repair.text import unpaused

    if any(inputs.settings.integer(name) is not None for name in ("instance", "promote", "discard_branch")):
        raise InvalidInput(
            "--unpause repairs no member, so it does not go with -i, --promote or --discard-branch",
            hint="give either --unpause or the member",
            code="setting.invalid",
        )
    cluster = inputs.cluster()
    return Work(UnpauseRequest(cluster), partial(unpaused, repair_command=cluster.command("repair")))


def _work(inputs: Inputs) -> Work:
    """Build the repair request, with the repository that data is saved to first.

    Unless the repair is forced, a policy's repository is looked up only when it is needed, and a missing
    repository is an error only then.
    """
    from hasteward.cli.policy_repository import find_policy
    from hasteward_commands.repair.on_demand import RepairWithRepositoryOnDemand
    from hasteward_commands.repair.request import RepairRequest
    from hasteward_commands.repair.text import repair

    if inputs.settings.flag("unpause"):
        return _unpause_work(inputs)
    settings = inputs.settings
    cluster = inputs.cluster()
    repository = None
    repository_error = None
    find_repository = None
    try:
        if not settings.flag("no_escrow"):
            policy = find_policy(inputs)
            if policy is None:
                repository = inputs.repository()
            elif settings.flag("force"):
                repository = policy.repository(inputs)
            else:
                find_repository = cache(partial(policy.repository, inputs))
    except InvalidInput as error:
        # A restart, or finishing an interrupted repair, needs no repository. A forced repair nearly
        # always does.
        if error.code not in {"setting.missing", "repository.no_password"} or settings.flag("force"):
            raise
        repository_error = error
    request = RepairRequest(
        cluster,
        repository,
        instance=settings.integer("instance"),
        force=settings.flag("force"),
        discard_branch=settings.integer("discard_branch"),
        depth=depth_of(settings),
        promote=settings.integer("promote"),
        unset=repository_error,
        leave=settings.items("leave"),
    )
    if find_repository is not None:
        return Work(RepairWithRepositoryOnDemand(request, find_repository), repair)
    return Work(request, repair)


COMMAND = Command(
    _work,
    "Examines every member as `triage --deep` does, then repairs the unhealthy members one at a time. Data"
    " that exists on only one member is backed up before it is overwritten. If a repair is interrupted, the"
    " next `repair` finishes it or rolls it back. `hasteward undo` only rolls it back.",
    settings=(DEEP, NO_ESCROW, DISCARD_BRANCH, PROMOTE, LEAVE, UNPAUSE, YES, CONFIRM, *CLUSTER, *REPOSITORY),
    exit_codes={
        **WORK_CODES,
        ExitCode.REPOSITORY_LOCKED: "the repository is locked",
        ExitCode.UNHEALTHY: "the cluster is not healthy (yet), or its health is unknown",
        ExitCode.UNPROVEN: "the safety backup could not be proven, so nothing was overwritten",
    },
    notes={
        "instance": "Repair only member N. After a split brain, N is the member to overwrite. If quorum is"
        " permanently lost, N is the member to continue with.",
        "force": "With -i: overwrite a diverged or healthy member, continue without quorum, or give up an"
        " absent replica that has filled the primary's disk. With --promote: choose whose data survives a"
        " split brain. With either: proceed although a stopped member's position is unknown.",
    },
    needs_repository=lambda settings: not (settings.flag("no_escrow") or settings.flag("unpause")),
    repository_on_demand=True,
    data="hasteward_commands.repair.request:RepairData",
    examples=(
        "hasteward repair -c shop -n db --dry-run",
        "hasteward repair -c shop -n db --backups-path /backups -i 2",
    ),
    ignores=HARMLESS_FLAGS,
    essential=(
        "cluster",
        "namespace",
        "dry_run",
        "instance",
        "promote",
        "force",
        "backups_path",
        "no_escrow",
        "unpause",
        "yes",
    ),
)
