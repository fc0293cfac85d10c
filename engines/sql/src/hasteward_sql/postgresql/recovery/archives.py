"""Chooses between a server's two archives: the WAL in the repository, and pgBackRest's."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    Hint,
    HostRef,
    Plan,
    PlannedRecovery,
    RecoveryOptions,
    RecoveryWindow,
    Refused,
    RestoreSource,
    SavedChain,
    Selection,
    Suggestion,
    Untried,
)
from hasteward_sql.postgresql.collect.identity import live_tables, read_identity
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.recovery import pgbackrest
from hasteward_sql.postgresql.recovery.plan import with_restore
from hasteward_sql.postgresql.recovery.saved_wal import choose_wal, continuing_wal, plan_recovery
from hasteward_sql.postgresql.recovery.scratch_host import check_process_1
from hasteward_sql.postgresql.recovery.wal_pieces import TRANSACTIONS, SavedBase
from hasteward_sql.postgresql.restore.model import Destination

_OFF = "recovery.off"


def recover(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server | None,
    options: RecoveryOptions,
    destination_of: Callable[[ClusterRef, Server], Destination],
) -> PlannedRecovery:
    """Implement the hook `recover`. `destination_of` describes the live server for a restore.

    The saved WAL is preferred, because it needs no live server. pgBackRest may reach further back.
    `server` may be None only if there is saved WAL or `options.into`, and no restore follows.
    """
    chains = list(options.chains())
    if not chains and options.into:
        raise Refused(
            "--into needs the WAL in the repository, and that has none for this moment",
            hint=Hint(
                "omit --into; to save the WAL from now on: ",
                Suggestion("backup", cluster.flags, method="logs"),
            ),
            code="recovery.no_saved_logs",
        )
    if server and not chains:
        return pgbackrest.recover(context, cluster, server, options, destination_of)
    destination = destination_of(cluster, server) if server and options.restore else None
    try:
        chosen = choose_wal(context, server, chains, options)
    except Refused as refusal:
        if server is None or options.into or options.only_saved or not chains[0].may_go_on:
            raise
        try:
            return pgbackrest.recover(context, cluster, server, options, destination_of)
        except Refused, Untried:
            raise refusal from None

    def complete(plan: Plan) -> Plan:
        try:
            notes = check_process_1(context, context.via or HostRef(), force=options.force)
        except Refused:
            if server is None or not read_identity(context, server.login).empty:
                raise
            notes = []  # The restart of an empty replacement harms nobody.
        plan = replace(plan, notes=(*plan.notes, *notes))
        return with_restore(context, destination, plan, options) if destination else plan

    return plan_recovery(context, cluster, chosen, options, complete)


def window(context: EngineContext, server: Server, options: RecoveryOptions | None = None) -> RecoveryWindow:
    """Return the period that can be recovered. pgBackRest comes first, so that its faults are reported."""
    try:
        return pgbackrest.window(context, server)
    except Refused as refusal:
        chain = next(iter(options.chains()), None) if options and refusal.code == _OFF else None
        if chain is None:
            raise
    oldest = next(reversed(list(chain.backups())), None)
    if oldest is None:
        raise Refused(
            "the saved WAL has lost its base backup",
            hint=Suggestion("backup", method="logs"),
            code="recovery.no_base_backup",
        )
    check_process_1(context, context.via or HostRef(), force=False)
    earliest = SavedBase.of(oldest.manifest, oldest.snapshot_id).backup.earliest
    live = continuing_wal(context, server, chain)
    source = "the saved WAL and the server's own" if live else "the saved WAL"
    return RecoveryWindow(source, earliest, max(earliest, live.until if live else chain.until))


def has_later_commits(
    context: EngineContext,
    server: Server,
    chain: SavedChain,
    backup: RestoreSource | None,
    selection: Selection,
) -> bool:
    """Implement the hook `later_commits`. The WAL is not read, so a commit in any database counts."""
    at_end = chain.ranges[-1].range.details.get(TRANSACTIONS)
    if backup and at_end and backup.manifest.catalog.get(TRANSACTIONS) == at_end:
        return False
    base = next(iter(chain.backups()), None)
    # A server of another version is a migration, for which dumps are made.
    if base is None or SavedBase.of(base.manifest, base.snapshot_id).major != server.release.major:
        return False
    if continuing_wal(context, server, chain):
        return False
    filled = {name for name, tables in live_tables(context, server.login).items() if any(tables.values())}
    dumped = backup.manifest.catalog.get("databases", ()) if backup else ()
    wanted = selection.databases or [name for name in dumped if selection.holds(name)]
    return not filled.intersection(wanted) if wanted else not filled
