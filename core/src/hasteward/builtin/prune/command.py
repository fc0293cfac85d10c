"""``hasteward prune``."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Work
from hasteward.cli.flags import flags
from hasteward.cli.global_flags import HARMLESS_FLAGS
from hasteward.cli.shared import CONFIRM, DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY, YES
from hasteward.cli.shared.repository import SELECTING, TYPE
from hasteward.config.resolve import Origin, Settings
from hasteward.config.setting import Kind, Setting, lasting
from hasteward.domain.errors import ExitCode, InvalidInput
from hasteward.domain.retention_policy import Policy

if TYPE_CHECKING:
    from hasteward.app.clusters import Search
    from hasteward.builtin.prune.configured import ByHand
    from hasteward.cli.inputs import Inputs
    from hasteward.config.tables import Table

#: how long a prune by hand waits for the BackupPolicies
_POLICY_SECONDS = 15.0
_UNSET = frozenset({Origin.FILE, Origin.DEFAULT})


def _count(name: str, text: str) -> Setting:
    default = getattr(Policy(), name.removeprefix("keep_"))
    return lasting(name, Kind.INTEGER, text, default=default, metavar="N")


KEEP = (
    _count("keep_last", "Keep the last N backups."),
    _count("keep_daily", "Keep the newest backup of each of the last N days that have one."),
    _count("keep_weekly", "The same for weeks."),
    _count("keep_monthly", "The same for months."),
    _count("keep_yearly", "The same for years."),
    lasting(
        "keep_within",
        Kind.TEXT,
        "Keep all backups of this period before the newest one, for example 14d or 1y5m7d2h.",
        metavar="TIME",
    ),
    _count("min_backups", "Keep N proven backups of a cluster, whatever the other options say."),
    _count(
        "keep_after_loss",
        "When a database, a path or a top-level file or folder has gone or halved, keep the last backup"
        " before that for N days.",
    ),
)
_TYPE = replace(TYPE, default="backup")
BY_POLICY = Setting(
    "by_policy",
    Kind.BOOLEAN,
    "Prune each cluster by its own BackupPolicy, including its annotations. Clusters without one are left"
    " alone.",
    default=False,
)
_REBUILD_INDEX = Setting(
    "rebuild_index",
    Kind.BOOLEAN,
    "For a disk that has no room for a second index: remove no snapshot, and delete the index before the"
    " unused data. No backup can be restored until it has finished.",
    default=False,
)


def _by_policy(inputs: Inputs) -> Search | None:
    """Where to look for clusters and their policies, with ``--by-policy``."""
    from hasteward.app.clusters import Search

    chosen = inputs.settings
    if not chosen.flag("by_policy"):
        return None
    if given := [one.setting.flag for one in map(chosen.resolved, _KEEPING) if one.origin.is_particular]:
        raise InvalidInput(
            f"--by-policy and {given[0]} exclude each other",
            hint="leave one of them out, or change the policy",
            code="setting.conflict",
        )
    return Search(inputs.access, chosen.text("namespace"), inputs.engine_options())


def policy_of(chosen: Settings) -> Policy:
    """What the ``--keep`` options keep."""
    counts = {name.removeprefix("keep_"): chosen.integer(name) or 0 for name in _COUNTS}
    return Policy(**counts, within=chosen.text("keep_within"))


def _by_hand(inputs: Inputs) -> ByHand | None:
    """Where the rules come from that were not given; None if all were."""
    from hasteward.app.clusters import Search
    from hasteward.builtin.prune.configured import ByHand

    chosen = inputs.settings
    unset = [name for name in _KEEPING if chosen.resolved(name).origin in _UNSET]
    if not (rules := tuple(name.removeprefix("keep_") for name in unset if name != "keep_after_loss")):
        return None
    plugins = inputs.execution.plugins
    # only that plugin can tell which repositories a job prunes
    if (jobs := prune_jobs(chosen)) and not chosen.flag("rebuild_index"):
        plugins.require("jobs", f"keeping what {jobs[0].origin} keeps")
    configured = tuple(chain.from_iterable(plugins.collect("configured_retention", inputs=inputs)))
    search = Search(inputs.access, chosen.text("namespace"), inputs.engine_options())
    return ByHand(
        rules,
        configured,
        search,
        min(_POLICY_SECONDS, chosen.seconds("stall_timeout")),
        after_loss_given="keep_after_loss" not in unset,
    )


def prune_jobs(chosen: Settings) -> list[Table]:
    """The jobs of the configuration file that prune."""
    from hasteward.config.tables import tables

    jobs = tables(chosen.file, "jobs").values()
    return [job for job in jobs if job.values.get("command", job.name) == "prune"]


def _work(inputs: Inputs) -> Work:
    from hasteward.adapters.restic.location import command_for
    from hasteward.builtin.prune.request import PruneRequest
    from hasteward.builtin.prune.text import prune
    from hasteward.cli.policy_repository import FROM_POLICY
    from hasteward.cli.repositories import RESTIC_VARIABLES

    chosen, kind = inputs.settings, inputs.settings.text("type")
    repository, by_policy = inputs.repository(), _by_policy(inputs)
    request = PruneRequest(
        repository,
        policy_of(chosen),
        engine=chosen.text("engine"),
        namespace=chosen.text("namespace"),
        cluster=chosen.text("cluster"),
        type="" if kind == "all" else kind,
        clusters=inputs.limits,
        by_policy=by_policy,
        by_hand=None if by_policy or inputs.job else _by_hand(inputs),
        rebuild_index=chosen.flag("rebuild_index"),
        is_assumed=chosen.resolved("backups_path").place in {*RESTIC_VARIABLES, FROM_POLICY},
    )
    if inputs.job:
        return Work(request, prune)
    rules = map(chosen.resolved, (*_KEEPING, "by_policy", "type"))
    given = (word for rule in rules if rule.origin not in _UNSET for word in flags(rule))
    command = command_for(repository.location, repository.words, "prune", *given)
    return Work(request, partial(prune, command=command))


_KEEPING = tuple(one.name for one in KEEP)
_COUNTS = tuple(one.name for one in KEEP if one.kind is Kind.INTEGER)
COMMAND = Command(
    _work,
    "Removes the snapshots that no --keep option keeps, and deletes their data. The snapshots of one run"
    " count as one backup, and each selection of a cluster, such as a directory, is counted separately. Its"
    " newest proven and newest verified backup are always kept, and a damaged or unproven snapshot never"
    " takes the place of a sound one. A --keep option that is not given has its default, or the value of the"
    " cluster's prune job or BackupPolicy if that keeps more; 0 disables it.",
    settings=(
        *KEEP,
        BY_POLICY,
        _REBUILD_INDEX,
        _TYPE,
        ENGINE,
        NAME,
        NAMESPACE,
        DRY_RUN,
        YES,
        CONFIRM,
        *REPOSITORY,
    ),
    exit_codes={
        **STORE_CODES,
        ExitCode.PARTIAL: "pruned, but the object locks of the files that stay were not extended",
        ExitCode.DEPENDENCY: "restic is missing, or the repository cannot be reached or is append-only",
        ExitCode.REPOSITORY_LOCKED: "a backup, restore, verify, export, copy or another prune is running",
    },
    notes={
        **SELECTING,
        "dry_run": "List the snapshots that would be removed and kept, with the reasons. Change nothing.",
        "confirm": "Prune only if that removes the same snapshots as the dry run that printed this token.",
        "yes": "Confirm that several clusters are pruned, or RESTIC_REPOSITORY, or the policy's repository.",
    },
    data="hasteward.builtin.prune.request:PruneData",
    examples=(
        "hasteward prune --backups-path /backups --dry-run",
        "hasteward prune -c shop --backups-path /backups --keep-daily 14",
    ),
    job=True,
    essential=("dry_run",),
    ignores=HARMLESS_FLAGS,
)
