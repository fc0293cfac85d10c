"""Whether a replica lacks recent commits of its source. Its dumps and its saved logs then lack them too."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Literal, NamedTuple

from hasteward_sql.gaps import LAG_SECONDS
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.look import MysqlLook, Replication


class Staleness(NamedTuple):
    """One reason why a replica is stale. A ``delay`` is configured, and so has no remedy."""

    cause: Literal["delay", "pause", "source", "lag"]
    why: str
    remedy: str = ""


def server_staleness(server: Server, look: MysqlLook) -> Iterator[Staleness]:
    """Yield the reasons why the server is a stale replica."""
    for channel in look.channels or ():
        yield from channel_staleness(channel)
    if look.channels is None and look.replication is Replication.STOPPED:
        yield stopped_for_unknown_reason(server)


def stopped_for_unknown_reason(server: Server) -> Staleness:
    """Return what a user who may not run SHOW REPLICA STATUS learns of a stopped replica."""
    needs = needed_privilege(server)
    remedy = f"see SHOW REPLICA STATUS; to tell a promoted replica from a broken one, {needs}"
    return Staleness("pause", "replication is stopped, or has lost its source", remedy)


def needed_privilege(server: Server) -> str:
    """Say what the user needs to run SHOW REPLICA STATUS."""
    privilege = "SLAVE MONITOR" if server.flavour is Flavour.MARIADB else "REPLICATION CLIENT"
    return f"{server.user} needs {privilege}"


def channel_staleness(channel: Mapping[str, str]) -> Iterator[Staleness]:
    """Judge a row of SHOW SLAVE STATUS. The text of an error is left out, because it quotes rows."""
    what = f"replication from {channel['Master_Host']}"
    delay = int(channel["SQL_Delay"])
    threads = {channel["Slave_IO_Running"], channel["Slave_SQL_Running"]}
    behind = channel["Seconds_Behind_Master"]
    if delay > LAG_SECONDS:
        yield Staleness("delay", f"{what} is delayed by {delay} s")
    if error := int(channel["Last_SQL_Errno"]) or int(channel["Last_IO_Errno"]):
        remedy = "fix the error that SHOW REPLICA STATUS shows"
        yield Staleness("source", f"{what} fails with error {error}", remedy)
    elif "No" in threads:
        yield Staleness("pause", f"{what} is stopped", "START REPLICA (RESET REPLICA ALL if it was promoted)")
    elif behind != "NULL" and int(behind) > delay + LAG_SECONDS:
        yield Staleness("lag", f"{what} is {behind} s behind", "let it catch up")
