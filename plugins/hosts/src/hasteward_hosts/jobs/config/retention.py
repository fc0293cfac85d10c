"""What the prune jobs of the configuration file keep."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward.cli.inputs import Inputs
from hasteward.config.resolve import Settings
from hasteward.domain.backups.retention_policy import ConfiguredRetention
from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward_commands.prune.command import policy_of, prune_jobs


def kept_backups(prune: Settings) -> str:
    """Describe a prune job's retention; "" if it removes no backups, or its rules are invalid."""
    try:
        return "" if prune.text("type") == SnapshotType.DIVERGED else policy_of(prune).text
    except InvalidInput:
        return ""


def retentions(inputs: Inputs) -> Iterator[ConfiguredRetention]:
    """Yield the retention of each job that prunes the same repository and snapshot type as `inputs`."""
    chosen = inputs.settings
    pruning = prune_jobs(chosen)
    if not pruning:
        return
    from hasteward_hosts.jobs.config.tables import Jobs

    jobs = Jobs(inputs)
    for job in pruning:
        if covered := jobs.covering(job, chosen.of_repository.text("backups_path")):
            settings, clusters = covered
            types = {settings.text("type"), chosen.text("type")}
            if ("all" in types or len(types) == 1) and not settings.flag("by_policy"):
                yield ConfiguredRetention(f"job {job.name}", policy_of(settings), clusters)
