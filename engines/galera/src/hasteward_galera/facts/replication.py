"""Parses what a server with asynchronous replication says of itself."""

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
#: The server's own texts quote statements and rows, so they are never kept. A new copy would not end these:
_PASSING = {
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
_LASTING = {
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
    """An error of a replication thread, in words that are safe for events and alerts."""
    meaning = (_PASSING | _LASTING).get(number)
    return f"error {number} ({meaning})" if meaning else f"error {number}"


def needs_rebuild(errors: Iterable[int]) -> bool:
    """Whether a thread that is started again would stop again."""
    return any(number not in _PASSING for number in errors)


def parse_replication(answer: Answer) -> ReplicationFacts:
    """The answer to `QUERY`, with the names of its columns: their order differs between versions."""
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
        position=_gtids(status["position"]),
        logged=_gtids(status["logged"]),
        applied=_gtids(status["applied"]),
        channel=_channel(dict(zip(rows[2], rows[3], strict=True))) if rows[2:] else None,
    )


def parse_binlog_start(answers: Mapping[str, Answer]) -> BinlogStart:
    """Parse lines such as ``Gtid  BEGIN GTID 0-11-7`` and ``Gtid_list  [0-11-950]``."""
    if answers["strict"].text in {"0", "OFF"}:
        # only gtid_strict_mode keeps the gtid_slave_pos by which a second term as the primary shows
        return BinlogStart()
    first_event = answers["gtids"].text.partition("\n")[0]
    gtids = re.findall(r"\d+-\d+-\d+", first_event)
    return BinlogStart(_gtids(",".join(gtids)), purged=first_event.startswith("Gtid_list"))


def _gtids(text: str) -> tuple[Gtid, ...]:
    return tuple(Gtid(*map(int, one.split("-"))) for one in text.split(",") if one)


def _channel(status: dict[str, str]) -> Channel:
    behind = status["Seconds_Behind_Master"]
    return Channel(
        host=status["Master_Host"],
        source_id=int(status["Master_Server_Id"]),
        io=status["Slave_IO_Running"],
        sql=status["Slave_SQL_Running"],
        errors=tuple(filter(None, (int(status["Last_IO_Errno"]), int(status["Last_SQL_Errno"])))),
        behind=None if behind == "NULL" else int(behind),
        delay=int(status["SQL_Delay"]),
        uses_slave_pos=status.get("Using_Gtid") == "Slave_Pos",
    )
