"""Leave a job to another machine, as the standby of a cluster leaves it to the primary."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from hasteward.app.report import known
from hasteward.cli.clusters import cluster_inputs
from hasteward.cli.inputs import Inputs

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.hosts.jobs.tables import PlannedJob
    from hasteward.config.tables import Table


def reason_to_skip(planned: PlannedJob, all_clusters: Sequence[Table], run: Execution) -> str | None:
    """Return why this machine skips the job, or None to run it.

    A job on a repository, such as a prune, is skipped only if all of its clusters are. If it names no
    clusters, `all_clusters` of the file count.
    """
    reasons = []
    try:
        if planned.job.verb.about_cluster:
            return _ask_engine(Inputs(planned.settings, run))
        for table in planned.clusters or all_clusters:
            reason = _ask_engine(cluster_inputs(table, run))
            if not reason:
                return None
            reasons.append(reason)
    except Exception as error:  # noqa: BLE001  in doubt the job runs, and reports its own failure
        run.recorder.detail(f"job {planned.job.name} is not skipped: {known(error).message}")
        return None
    return "; ".join(reasons) or None


def _ask_engine(inputs: Inputs) -> str | None:
    run = inputs.execution
    engine = run.plugins.engine(inputs.settings.text("engine"))
    if not engine.supports("skip_reason"):
        return None
    request = inputs.cluster()
    return engine.hooks.skip_reason(context=run.context(request), cluster=request.cluster)
