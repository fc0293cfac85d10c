"""Parses the replication status of a server with asynchronous replication."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from hasteward import Answer, RunFailed
from hasteward_galera.evidence import BinlogStart, Channel, Gtid, ReplicationFacts

#: the second statement has a row if the server replicates from a primary of the same MariaDB
QUERY = (
    "SELECT @@server_id AS id, @@read_only AS read_only, @@gtid_current_pos AS position,"
    " @@gtid_binlog_state AS logged, @@gtid_slave_pos AS applied; SHOW SLAVE STATUS"
)
#: errors of a replication thread that rebuilding the replica would not fix
_TRANSIENT_ERRORS = {
    1021: "a disk is full",
    1040: "the primary has too many connections",
    1045: "the primary refuses the login of the replication user",
    1114: "a table or its disk is full",
    1205: "a lock was not granted in time",
    1213: "deadlock",
    1595: "the relay log cannot be written",
    2002: "the primary cannot be reached",
    2003: "the primary cannot be reached",
    2005: "the primary's name does not resolve",
    2006: "the connection was lost",
    2013: "the connection was lost",
    2026: "the TLS handshake has failed",
}
#: errors at which a restarted replication thread would stop again
_PERMANENT_ERRORS = {
    1032: "a row to change is missing",
    1049: "a database is missing",
    1050: "a table exists already",
    1062: "duplicate key",
    1146: "a table is missing",
    1236: "the primary's binary log does not have the replica's position",
    1594: "the relay log is damaged",
    1950: "a GTID is out of order",
}


def describe_error(number: int) -> str:
    """Describe an error of a replication thread in words that are safe for events and alerts.

    The server's own error texts are never kept, because they quote statements and rows.
    """
    meaning = (_TRANSIENT_ERRORS | _PERMANENT_ERRORS).get(number)
    return f"error {number} ({meaning})" if meaning else f"error {number}"


def needs_rebuild(errors: Iterable[int]) -> bool:
    """Return whether a replica with these error numbers must be rebuilt, as a restart would fail again.

    An unknown error counts as permanent.
    """
    return any(number not in _TRANSIENT_ERRORS for number in errors)


def parse_replication(answer: Answer) -> ReplicationFacts:
    """Parse a server's answer to `QUERY`. Raises RunFailed if the client failed.

    The answer has a row of column names and a row of values for the server's variables, and on a replica two
    more rows for ``SHOW SLAVE STATUS``. Columns are found by name, as their order differs between versions.
    """
    if answer.exit_status != 0:
        error = re.search(r"^ERROR \d+.*", answer.text, re.MULTILINE)
        raise RunFailed(
            error[0] if error else f"the client exited with {answer.exit_status}", code="galera.ask"
        )
    # a warning of the client has no tab
    rows = [line.split("\t") for line in answer.text.split("\n") if "\t" in line]
    status = dict(zip(rows[0], rows[1], strict=True))
    return ReplicationFacts(
        server_id=int(status["id"]),
        read_only=status["read_only"] not in {"0", "OFF"},
        position=_parse_gtids(status["position"]),
        logged=_parse_gtids(status["logged"]),
        applied=_parse_gtids(status["applied"]),
        channel=_parse_channel(dict(zip(rows[2], rows[3], strict=True))) if rows[2:] else None,
    )


def parse_binlog_start(answers: Mapping[str, Answer]) -> BinlogStart:
    """Return the GTIDs at which a server's binary logs begin; the result is empty without gtid_strict_mode.

    On a primary, they show at which GTID it was promoted. The first event is ``Gtid  BEGIN GTID 0-11-7``, or
    ``Gtid_list  [0-11-950]`` if older logs were purged.
    """
    if answers["strict"].text in {"0", "OFF"}:
        # Without it, gtid_slave_pos is not kept, so the logs could date from an earlier term as the primary.
        return BinlogStart()
    first_event = answers["gtids"].text.partition("\n")[0]
    gtids = re.findall(r"\d+-\d+-\d+", first_event)
    return BinlogStart(_parse_gtids(",".join(gtids)), purged=first_event.startswith("Gtid_list"))


def _parse_gtids(text: str) -> tuple[Gtid, ...]:
    """Parse a list of GTIDs such as ``0-11-950,1-12-7``, each of which is domain, server ID and number."""
    gtids = []
    for gtid in text.split(","):
        if gtid:
            numbers = [int(part) for part in gtid.split("-")]
            gtids.append(Gtid(*numbers))
    return tuple(gtids)


def _parse_channel(status: dict[str, str]) -> Channel:
    """Parse a replica's connection to its primary from the row of ``SHOW SLAVE STATUS``."""
    behind = status["Seconds_Behind_Master"]
    error_numbers = (int(status["Last_IO_Errno"]), int(status["Last_SQL_Errno"]))
    return Channel(
        host=status["Master_Host"],
        source_id=int(status["Master_Server_Id"]),
        io=status["Slave_IO_Running"],
        sql=status["Slave_SQL_Running"],
        errors=tuple(number for number in error_numbers if number != 0),
        behind=None if behind == "NULL" else int(behind),
        delay=int(status["SQL_Delay"]),
        uses_slave_pos=status.get("Using_Gtid") == "Slave_Pos",
    )
