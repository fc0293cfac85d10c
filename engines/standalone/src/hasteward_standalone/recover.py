"""Dispatches point-in-time recovery by ``--db-type``, and imports only that database's modules."""

from __future__ import annotations

from datetime import datetime

from hasteward import (
    ClusterRef,
    EngineContext,
    LoggedChange,
    LogSource,
    PlannedRecovery,
    RecoveryOptions,
    RecoveryWindow,
    RestoreSource,
    SavedChain,
    Selection,
)
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.identity import owner_identifiers
from hasteward_standalone.operations import operations_on


def recover(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> PlannedRecovery:
    """Log in, and plan a point-in-time recovery from the WAL or the binary logs."""
    return operations_on(context, cluster, parse_settings(context.options)).recover(options)


def window(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> RecoveryWindow | None:
    """Return the period to which the server can be recovered; None for directories and MongoDB."""
    return operations_on(context, cluster, parse_settings(context.options)).window(options)


def changes(
    context: EngineContext,
    cluster: ClusterRef,
    since: datetime,
    rows: int,
    options: RecoveryOptions | None = None,
) -> tuple[LoggedChange, ...]:
    """List possible accidents in the binary logs `since` then: drops, and changes of `rows` rows or more."""
    return operations_on(context, cluster, parse_settings(context.options)).changes(since, rows, options)


def later_commits(
    context: EngineContext,
    cluster: ClusterRef,
    logs: SavedChain,
    backup: RestoreSource | None,
    selection: Selection,
) -> bool:
    """Return whether the saved logs have commits that a restore of `backup` would leave out."""
    operations = operations_on(context, cluster, parse_settings(context.options))
    return operations.later_commits(logs, backup, selection)


def logs(context: EngineContext, cluster: ClusterRef) -> LogSource:
    """Log in, and list the logs for ``backup --method logs``."""
    wanted = parse_settings(context.options)
    operations = operations_on(context, cluster, wanted)
    where = operations.place()
    return operations.logs(where, owner_identifiers(context, wanted, where))
