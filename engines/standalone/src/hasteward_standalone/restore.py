"""Restores a database or directory, depending on ``--db-type``. Only what that needs is imported."""

from __future__ import annotations

from hasteward import (
    ClusterRef,
    EngineContext,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
)
from hasteward_standalone.facts.settings import check_superuser, parse_settings
from hasteward_standalone.operations import operations_on


def restore(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
) -> RestoreOutcome:
    """Find the container, log in, restore beside the live data, and swap."""
    wanted = parse_settings(context.options, some_paths=True)
    check_superuser(wanted, as_superuser=options.as_superuser)
    return operations_on(context, cluster, wanted).restore(source, options)
