"""Look at the WAL archivers between two status checks. One that fails loses data and fills the disk."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace

from hasteward.cli.cluster_tables import named_clusters
from hasteward.cli.inputs import Inputs
from hasteward.domain.errors import HastewardError
from hasteward_commands.status.point_in_time import check_recovery


def has_archiver_changed(inputs: Inputs, is_failing: Mapping[str, bool]) -> bool:
    """Return whether an archiver has begun or ceased to fail. `is_failing` is by the cluster's full name.

    No repository of ours is read. A server that does not answer is left to the hourly check.
    """
    run = inputs.execution
    world = replace(run.world, loaded=run.plugins)
    with suppress(HastewardError):
        for cluster in named_clusters(inputs).values():
            request = None if isinstance(cluster, HastewardError) else cluster.cluster()
            if request and str(request.cluster) in is_failing:
                check = check_recovery(world, request, wanted=None)
                if not check.unread and check.has_failing_archiver != is_failing[str(request.cluster)]:
                    return True
    return False
