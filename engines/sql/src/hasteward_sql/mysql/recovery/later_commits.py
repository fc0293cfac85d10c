"""Finds out whether the saved logs have more for a replacement server than a backup has."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import closing

from hasteward import EngineContext, Refused, RestoreSource, SavedChain, Selection, Untried
from hasteward_sql.mysql.collect.catalog import SYSTEM, is_ours
from hasteward_sql.mysql.collect.client import Server, release
from hasteward_sql.mysql.collect.identity import live_tables
from hasteward_sql.mysql.facts.manifest import catalog_of, has_position, position_of
from hasteward_sql.mysql.recovery.binlog.log_events import STATEMENTS, TABLE_MAP, LogEvent
from hasteward_sql.mysql.recovery.binlog.logs import find_logs
from hasteward_sql.mysql.recovery.binlog.row_counts import mapped_table
from hasteward_sql.mysql.recovery.log_choice import with_saved
from hasteward_sql.mysql.recovery.saved_logs import SavedLogs
from hasteward_sql.mysql.recovery.scope import schemas_changed_by
from hasteward_sql.mysql.scratch_programs import short_release


def has_later_commits(
    context: EngineContext,
    server: Server,
    chain: SavedChain,
    backup: RestoreSource | None,
    selection: Selection,
    *,
    member: str = "",
) -> bool:
    """Implement the hook `later_commits` for `server`, which is `member` of its cluster.

    The logs are read only up to the first such commit.
    """
    logs = SavedLogs(context, chain)
    if _is_migration(logs, server) or _continues(context, server, chain, member):
        return False
    filled = {schema for schema, tables in live_tables(context, server).items() if any(tables.values())}
    if selection.databases and filled.issuperset(selection.databases):
        return False

    def is_wanted(schema: str) -> bool:
        name = schema.lower() if server.lower_case else schema
        return selection.holds(name) and not (name in filled or name in SYSTEM or is_ours(name))

    if backup and not _lies_in(logs, backup):
        backup = None
    if backup is None:
        # What was committed between the backup and the logs' own base is unknown.
        bases = (catalog_of(base.manifest)["schemas"] for base in chain.backups())
        if any(map(is_wanted, next(bases, ()))):
            return True
        backup = next(iter(chain.backups()), None)
    if backup is None:
        return False
    position = position_of(catalog_of(backup.manifest))
    try:
        with closing(logs.chain(position["file"], int(position["offset"]), position["gtid"])) as events:
            return any(map(is_wanted, _changed_schemas(events)))
    except Refused:  # No replay gets past this point either.
        return False


def _is_migration(logs: SavedLogs, server: Server) -> bool:
    """Return whether the server is another product or an older release than the one that wrote the logs."""
    version = logs.replay_settings().version
    is_older = server.release < release(version) and short_release(server.version) != short_release(version)
    return server.flavour is not logs.flavour or is_older


def _continues(context: EngineContext, server: Server, chain: SavedChain, member: str) -> bool:
    """Return whether the server's own log goes on from the saved ones, so that it is no replacement."""
    if not chain.may_go_on:
        return False
    try:
        live = find_logs(context, server)
    except Refused, Untried:
        return False
    return with_saved(live, [chain], member) is not live


def _lies_in(logs: SavedLogs, backup: RestoreSource) -> bool:
    catalog = catalog_of(backup.manifest)
    if not has_position(catalog) or logs.saved.member not in {"", backup.manifest.member}:
        return False
    return not logs.why_not_continued(backup.manifest)


def _changed_schemas(events: Iterable[LogEvent]) -> Iterator[str]:
    for event in events:
        if event.kind == TABLE_MAP:
            yield mapped_table(event.body).names[0]
        elif event.kind in STATEMENTS:
            _, selected, text = event.statement()
            yield from schemas_changed_by(selected, text)
