"""``hasteward prune``."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

from hasteward.cli.command import STORE_CODES, Command, Verbosity, Work
from hasteward.cli.flags import flags
from hasteward.cli.parsing.global_flags import HARMLESS_FLAGS
from hasteward.cli.shared import CONFIRM, DRY_RUN, ENGINE, NAME, NAMESPACE, REPOSITORY, YES
from hasteward.cli.shared.repository import SELECTING, TYPE
from hasteward.config.resolve import Origin, Settings
from hasteward.config.setting import Kind, Setting, lasting
from hasteward.domain.backups.retention_policy import ConfiguredRetention, Policy
from hasteward.domain.errors import ExitCode, InvalidInput

if TYPE_CHECKING:
    from hasteward.app.clusters import Search
    from hasteward.cli.inputs import Inputs
    from hasteward.config.tables import Table
    from hasteward_commands.prune.retention_sources import RetentionSources

#: how long a prune waits for the BackupPolicies
_POLICY_SECONDS = 15.0
#: the origins of a value that was not given for this particular prune
_UNSET = frozenset({Origin.FILE, Origin.DEFAULT})


def _count_setting(name: str, text: str) -> Setting:
    """Declare an integer retention option, with the default that `Policy` has for it."""
    default = getattr(Policy(), name.removeprefix("keep_"))
    return lasting(name, Kind.INTEGER, text, default=default, metavar="N")


KEEP = (
    _count_setting("keep_last", "Keep the last N backups."),
    _count_setting("keep_daily", "Keep the last N daily backups. Days without a backup do not count."),
    _count_setting("keep_weekly", "Keep the last N weekly backups."),
    _count_setting("keep_monthly", "Keep the last N monthly backups."),
    _count_setting("keep_yearly", "Keep the last N yearly backups."),
    lasting(
        "keep_within",
        Kind.TEXT,
        "Keep all backups made within this time before the newest backup, for example 14d or 1y5m7d2h.",
        metavar="TIME",
    ),
    _count_setting("min_backups", "Always keep at least N proven backups of each cluster."),
    _count_setting(
        "keep_after_loss",
        "If a database, a table, a path, or a top-level file or directory disappears or halves in size, keep"
        " the last backup before the loss for N days.",
    ),
    _count_setting(
        "keep_logs",
        "Keep the saved logs of N days before the newest, and the backups that they continue.",
    ),
)
_KEEP_NAMES = tuple(setting.name for setting in KEEP)
_COUNT_NAMES = tuple(setting.name for setting in KEEP if setting.kind is Kind.INTEGER)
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
    "Free space on a full disk by deleting the index before the unused data. No snapshot is removed, but"
    " nothing can be restored until the command finishes.",
    default=False,
)


def _policy_search(inputs: Inputs) -> Search | None:
    """Return where ``--by-policy`` looks for clusters and their policies, or None without that flag.

    Raise InvalidInput if a ``--keep`` option is given as well.
    """
    from hasteward.app.clusters import Search

    settings = inputs.settings
    if not settings.flag("by_policy"):
        return None
    options = [settings.resolved(name) for name in _KEEP_NAMES]
    given = [option.setting.flag for option in options if option.origin.is_particular]
    if given:
        raise InvalidInput(
            f"--by-policy and {given[0]} exclude each other",
            hint="leave one of them out, or change the policy",
            code="setting.conflict",
        )
    return Search(inputs.access, settings.text("namespace"), inputs.engine_options())


def policy_of(settings: Settings) -> Policy:
    """Return the retention policy that the ``--keep`` options describe."""
    counts = {name.removeprefix("keep_"): settings.integer(name) or 0 for name in _COUNT_NAMES}
    return Policy(**counts, within=settings.text("keep_within"))


def _retention_sources(inputs: Inputs) -> RetentionSources | None:
    """Return where the prune finds what others keep; None if a person has given every option.

    Nobody reads the plan of a job, so even its own values remove nothing that another retention keeps.
    """
    from hasteward.app.clusters import Search
    from hasteward_commands.prune.retention_sources import RetentionSources

    settings = inputs.settings
    unset = [name for name in _KEEP_NAMES if settings.resolved(name).origin in _UNSET]
    raised = _KEEP_NAMES if inputs.job else unset
    if not raised:
        return None
    # Whoever gives every count has chosen the retention, and need not also name these two periods.
    is_chosen = set(unset) <= {"keep_after_loss", "keep_logs"}
    plugins = inputs.execution.plugins
    jobs = prune_jobs(settings)
    if jobs and not (is_chosen or settings.flag("rebuild_index")):
        # Only this plugin can tell which repositories a job prunes.
        plugins.require("jobs", f"keeping what {jobs[0].origin} keeps")
    configured = tuple(chain.from_iterable(plugins.collect("configured_retention", inputs=inputs)))
    return RetentionSources(
        rules=tuple(name.removeprefix("keep_") for name in raised),
        jobs=configured,
        search=Search(inputs.access, settings.text("namespace"), inputs.engine_options()),
        seconds=min(_POLICY_SECONDS, settings.seconds("stall_timeout")),
        host=os.uname().nodename,
        own_clusters=_own_clusters(settings, configured),
        is_job=bool(inputs.job),
        is_chosen=is_chosen,
    )


def _own_clusters(settings: Settings, jobs: Sequence[ConfiguredRetention]) -> tuple[tuple[str, str], ...]:
    """Return namespace ("" for any) and name of each cluster whose retention the configuration file sets."""
    from hasteward.config.tables import tables

    top = settings.file.values
    clusters = [(cluster.namespace, cluster.name) for job in jobs for cluster in job.clusters]
    if prune_jobs(settings) or not top.keys().isdisjoint(_KEEP_NAMES):
        for table in tables(settings.file, "clusters").values():
            namespace = table.values.get("namespace") or top.get("namespace") or ""
            clusters.append((str(namespace), table.text("cluster", table.name)))
    return tuple(clusters)


def prune_jobs(settings: Settings) -> list[Table]:
    """Return the configuration file's ``[jobs.NAME]`` tables that prune. The command defaults to NAME."""
    from hasteward.config.tables import tables

    jobs = tables(settings.file, "jobs").values()
    return [job for job in jobs if job.values.get("command", job.name) == "prune"]


def _work(inputs: Inputs) -> Work:
    """Build the request of ``prune``. For a manual prune, also build the command that confirms a dry run."""
    from hasteward.adapters.location import command_for
    from hasteward.cli.policy_repository import FROM_POLICY
    from hasteward_commands.inference.repositories import RESTIC_VARIABLES
    from hasteward_commands.prune.request import PruneRequest
    from hasteward_commands.prune.text import prune

    settings = inputs.settings
    snapshot_type = settings.text("type")
    repository = inputs.repository()
    by_policy = _policy_search(inputs)
    request = PruneRequest(
        repository,
        policy_of(settings),
        engine=settings.text("engine"),
        namespace=settings.text("namespace"),
        cluster=settings.text("cluster"),
        type="" if snapshot_type == "all" else snapshot_type,
        clusters=inputs.limits,
        by_policy=by_policy,
        by_hand=_retention_sources(inputs),
        rebuild_index=settings.flag("rebuild_index"),
        is_assumed=settings.resolved("backups_path").place in {*RESTIC_VARIABLES, FROM_POLICY},
    )
    if inputs.job:
        return Work(request, prune)
    given_flags: list[str] = []
    for name in (*_KEEP_NAMES, "by_policy", "type"):
        option = settings.resolved(name)
        if option.origin not in _UNSET:
            given_flags += flags(option)
    command = command_for(repository.location, repository.words, "prune", *given_flags)
    # The plan of a rebuild says that no backup can be restored meanwhile.
    verbosity = Verbosity.CHANGES if request.rebuild_index else Verbosity.BRIEF
    text = partial(prune, command=command)
    return Work(request, text, verbosity=verbosity, is_all_well=lambda data: not data.choices)


COMMAND = Command(
    _work,
    "Deletes the backups that no --keep option keeps. The options apply to each retention group: the backups"
    " of one cluster with the same databases or paths. The snapshots of one run count as one backup. The"
    " newest proven and the newest verified backup are always kept, and a damaged or unproven backup never"
    " displaces a good one. Saved logs are pruned with the backups, and keep the backups that they need.\n\n"
    "A --keep option that you omit still applies, with its default. If the cluster's prune job, here"
    " or on the host that made the backups, or its BackupPolicy keeps more, that value applies instead."
    " Set an option to 0 to disable it.",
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
        ExitCode.PARTIAL: "pruned, but the object locks of the remaining files were not extended",
        ExitCode.DEPENDENCY: "restic is missing, or the repository cannot be reached or is append-only",
        ExitCode.REPOSITORY_LOCKED: "a backup, restore, verify, export, copy or another prune is running",
    },
    notes={
        **SELECTING,
        "dry_run": "List the snapshots that would be removed and kept, with the reasons. Change nothing.",
        "confirm": "Prune only if that removes the same snapshots as the dry run that printed this token.",
        "yes": "Do not ask for confirmation. `prune` asks if it covers several clusters, or if the"
        " repository comes from RESTIC_REPOSITORY or a policy.",
    },
    data="hasteward_commands.prune.request:PruneData",
    examples=(
        "hasteward prune --backups-path /backups --dry-run",
        "hasteward prune -c shop --backups-path /backups --keep-daily 14",
    ),
    job=True,
    ignores=HARMLESS_FLAGS,
    essential=(
        "cluster",
        "backups_path",
        "dry_run",
        "keep_last",
        "keep_daily",
        "keep_weekly",
        "keep_monthly",
        "keep_yearly",
        "keep_within",
        "yes",
    ),
)
