"""Chooses between the binary logs of the server and those in the repository."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from hasteward import EngineContext, RecoveryOptions, Refused, SavedChain, Untried
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.recovery.binlog.logs import BinaryLogs, find_logs
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.log_source import find_break
from hasteward_sql.mysql.recovery.saved_logs import ContinuedLogs, SavedLogs


class LogChoice(NamedTuple):
    """Logs, and the options with the backups that they may continue."""

    logs: LogReader
    options: RecoveryOptions


def log_choices(
    context: EngineContext, server: Server | None, options: RecoveryOptions, member: str = ""
) -> list[LogChoice]:
    """Return the logs that may lead to the target, the best first; at least one.

    `server` is the live server, which is `member` of its cluster. It may be None only if there are saved
    logs. The server's logs are preferred if they continue the saved ones, because they reach the present.
    Otherwise they are of a replacement, or of a server that has lost data, unless a backup has followed.
    """
    chains = list(options.chains())
    saved = [
        LogChoice(SavedLogs(context, chain), replace(options, backups=chain.backups, later_backups=tuple))
        for chain in chains
    ]
    if server is None or (chains and options.only_saved):
        return saved
    try:
        live = find_logs(context, server)
    except (Refused, Untried):
        if not chains:
            raise
        return saved
    joined = with_saved(live, chains, member)
    if joined is not live:
        return [LogChoice(joined, options), *saved[1:]]
    if chains and not chains[0].is_outdated:
        return [*saved, LogChoice(live, options)]
    return [LogChoice(live, options), *saved]


def with_saved(live: BinaryLogs, chains: Sequence[SavedChain], member: str) -> BinaryLogs:
    """Return the server's logs with the saved files before them, if it continues the newest chain."""
    if not chains or not chains[0].may_go_on or chains[0].member != member:
        return live
    chain = chains[0]
    if find_break(live, chain.ranges[-1].range, chain.until):
        return live
    return ContinuedLogs(live, SavedLogs(live.context, chain))
