"""Keep a job from reaching other machines' backups when the last cluster leaves its file.

In a file without clusters, a prune or a copy works on the whole repository. That is meant for a machine that
only maintains the repository, so this machine remembers which files have had clusters.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from itertools import product

from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError, Refused
from hasteward_commands.runs.records import KEPT, RunRecord, Runs
from hasteward_hosts.jobs.state.history import JobHistory, job_key


class FormerClusters:
    """The clusters that the jobs of the configuration file at `path` last worked on."""

    def __init__(self, path: str, *, dry_run: bool) -> None:
        self._path = path
        self._dry_run = dry_run
        self._state = StateFile("job-clusters", path)

    def remember(self, clusters: Sequence[str]) -> None:
        """Record the full names of a run's clusters, to notice later if the file has lost all its clusters.

        So an empty list does not replace the record.
        """
        if clusters and not self._dry_run:
            with suppress(DependencyError):
                self._state.write({"clusters": clusters})

    def refuse_widening(self, *, job: str, command: str, repository: str) -> None:
        """Raise Refused for a job that has no cluster, if its configuration file used to have clusters.

        Without clusters, a prune or copy works on the whole repository. Removing the last cluster from a file
        must not silently extend the job to the backups of other machines.
        """
        clusters = self._state.read().get("clusters") or self._from_run_records(repository)
        if not clusters:
            return
        self.remember(clusters)
        raise Refused(
            f"{self._path} no longer has a cluster (it had {clusters[0]}), so the job would"
            f" {command} the backups of all machines in the repository",
            hint=f"remove [jobs.{job}]; or, if that is intended, add to it: all_clusters = true",
            code="job.widened",
        )

    def _from_run_records(self, repository: str) -> tuple[str, ...]:
        """Return the clusters of this file's last recorded run, or () if there is none.

        This is the fallback after an upgrade: releases before 0.2.1 stored the clusters only in run records.
        """
        for record in Runs().list(KEPT):
            if record.clusters and self._is_of_file(record, repository):
                return record.clusters
        return ()

    def _is_of_file(self, record: RunRecord, repository: str) -> bool:
        """Return whether the recorded run was a run of this configuration file.

        A record does not name its file, but job histories are stored by file. So the run is of this file if
        one of the file's jobs was last attempted at exactly the run's start time.
        """
        # a job on a whole repository has no cluster in its key
        names = ["", *(cluster.rpartition("/")[2] for cluster in record.clusters)]
        for job, cluster in product(record.jobs, names):
            last = JobHistory(job_key(self._path, job, cluster, repository)).last()
            if last and last.begun == record.begun:
                return True
        return False
