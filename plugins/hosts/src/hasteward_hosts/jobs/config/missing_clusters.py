"""Notice jobs that have no cluster to work on, because the configuration file has lost its clusters."""

from __future__ import annotations

from collections.abc import Iterable

from hasteward.cli.shared import NAME
from hasteward.domain.errors import InvalidInput
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
from hasteward_hosts.jobs.state.former_clusters import FormerClusters


def require_clusters(file: Jobs, jobs: Iterable[PlannedJob]) -> None:
    """Raise the error of the first job that would fail for lack of a cluster. Nothing is changed."""
    for planned in jobs:
        job = planned.job
        takes_clusters = NAME in job.verb.settings and not job.all_clusters
        if not takes_clusters or file.refs(planned.clusters):
            continue
        if job.verb.about_cluster:
            raise InvalidInput(
                f"{file.path} has no cluster for the job {job.name}",
                hint="add a section [clusters.NAME]",
                code="setting.missing",
            )
        former = FormerClusters(file.path, dry_run=True)
        former.refuse_widening(job=job.name, command=job.command, repository=planned.repository)
