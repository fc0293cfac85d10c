"""Chooses between the binary logs of the server and those in the repository."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from hasteward import EngineContext, RecoveryOptions, Refused, SavedChain, Untried
from hasteward_sql.mysql.collect.client import Server, release
from hasteward_sql.mysql.recovery.binlog.logs import BinaryLogs, find_logs
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.log_source import find_break
from hasteward_sql.mysql.recovery.saved_logs import ContinuedLogs, SavedLogs
from hasteward_sql.mysql.recovery.scratch_site import host_site
from hasteward_sql.mysql.scratch_programs import short_release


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
    for logs, _ in saved:
        logs.successor = _successor(logs, server, options)
    if server is None or (chains and options.only_saved):
        return saved
    try:
        live = find_logs(context, server)
    except Refused, Untried:
        if not chains:
            raise
        return saved
    joined = with_saved(live, chains, member)
    if joined is not live:
        return [LogChoice(joined, options), *saved[1:]]
    if chains and not chains[0].is_outdated:
        return [*saved, LogChoice(live, options)]
    return [LogChoice(live, options), *saved]


def logs_after_break(choices: Sequence[LogChoice]) -> BinaryLogs | None:
    """Return the server's logs if they do not continue the saved ones, and no backup has followed those."""
    first, last = choices[0].logs, choices[-1].logs
    return last if isinstance(first, SavedLogs) and isinstance(last, BinaryLogs) else None


def logs_before_unseen_break(choices: Sequence[LogChoice], member: str) -> LogChoice | None:
    """Return the saved logs if a backup has followed their break, which no log job has recorded yet.

    Once it is recorded, core names these logs itself.
    """
    if isinstance(choices[0].logs, SavedLogs | ContinuedLogs):
        return None
    for choice in choices[1:2]:
        logs = choice.logs
        if isinstance(logs, SavedLogs) and logs.saved.may_go_on and logs.saved.member == member:
            return choice
    return None


def _successor(logs: LogReader, server: Server | None, options: RecoveryOptions) -> str:
    """Return the version of `server` if its programs are to replay the saved logs, and otherwise "".

    After an upgrade, only the newer programs are installed. The user may name those that wrote the logs.
    """
    version = logs.replay_settings().version
    if server is None or server.flavour is not logs.flavour or server.release < release(version):
        return ""
    is_upgraded = short_release(server.version) != short_release(version)
    if is_upgraded and host_site(logs.context, options).has_named_programs(logs.flavour, version):
        return ""
    return server.version


def with_saved(live: BinaryLogs, chains: Sequence[SavedChain], member: str) -> BinaryLogs:
    """Return the server's logs with the saved files before them, if it continues the newest chain."""
    if not chains or not chains[0].may_go_on or chains[0].member != member:
        return live
    chain = chains[0]
    if find_break(live, chain.ranges[-1].range, chain.until):
        return live
    return ContinuedLogs(live, SavedLogs(live.context, chain))
