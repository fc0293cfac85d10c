"""A MariaDB without Galera: a single server, or a primary with asynchronous replicas."""

from __future__ import annotations

from hasteward_galera.evidence import ReplicationFacts

#: the position first, then a row if the server replicates from a primary of the same MariaDB
QUERY = "SELECT CONCAT('at ', @@gtid_current_pos); SHOW SLAVE STATUS"
_SOURCE_COLUMN = 1


def parse_replication(answer: str) -> ReplicationFacts:
    """The answer to `QUERY`. Raises ValueError if it is not understood."""
    position, *sources = answer.splitlines()
    gtids = [map(int, one.split("-")) for one in position.removeprefix("at").strip().split(",") if one]
    source = sources[0].split("\t")[_SOURCE_COLUMN] if sources else ""
    return ReplicationFacts({domain: (number, server) for domain, server, number in gtids}, source)
