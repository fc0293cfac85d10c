"""Leave a job to another machine, as the standby of a cluster leaves it to the primary."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from hasteward.app.output.report import as_hasteward_error
from hasteward.cli.cluster_tables import cluster_inputs
from hasteward.cli.inputs import Inputs
from hasteward.config.tables import Table

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.config.resolve import Settings


def reason_to_skip(clusters: Sequence[Settings | Table], run: Execution) -> str | None:
    """Return why this machine leaves a job to another one, as a standby does; None to run the job.

    A job on several clusters, such as a prune, is skipped only if all of them are. Each cluster is given by
    its resolved settings, or by its table in the configuration file.
    """
    reasons = []
    try:
        for cluster in clusters:
            inputs = cluster_inputs(cluster, run) if isinstance(cluster, Table) else Inputs(cluster, run)
            reason = _ask_engine(inputs)
            if not reason:
                return None
            reasons.append(reason)
    except Exception as error:  # noqa: BLE001  in doubt the job runs, and reports its own failure
        run.recorder.detail(f"the job is not skipped: {as_hasteward_error(error).message}")
        return None
    return "; ".join(reasons) or None


def has_taken_over(cluster: Settings, run: Execution) -> bool:
    """Return whether this machine no longer has a reason to skip the cluster's jobs, as after a promotion.

    If the server cannot be asked, the answer is False.
    """
    try:
        return not _ask_engine(Inputs(cluster, run))
    except Exception as error:  # noqa: BLE001  a standby may be down between its jobs
        run.recorder.detail(f"the job stays skipped: {as_hasteward_error(error).message}")
        return False


def _ask_engine(inputs: Inputs) -> str | None:
    """Return the engine's reason why this machine should skip the cluster's jobs, or None."""
    run = inputs.execution
    engine = run.plugins.engine(inputs.settings.text("engine"))
    if not engine.supports("skip_reason"):
        return None
    request = inputs.cluster()
    return engine.hooks.skip_reason(context=run.context(request), cluster=request.cluster)
