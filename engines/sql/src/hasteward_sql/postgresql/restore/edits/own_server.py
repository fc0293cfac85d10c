"""Aims at the restored server what was aimed at the dumped server itself. Pure.

A job of pg_cron names a host and a port, and so does a foreign server that leads to another database of its
own server. Unchanged, they would lead a second server on the same machine into the original.
"""

from __future__ import annotations

import re

from hasteward_sql.postgresql.facts.address import DEFAULT_PORT, Move
from hasteward_sql.postgresql.facts.encoding import decoded, encoded, printable
from hasteward_sql.postgresql.facts.options import options_of, with_options
from hasteward_sql.postgresql.facts.outside import CRON_JOBS
from hasteward_sql.postgresql.facts.quoting import literal, unquote
from hasteward_sql.postgresql.facts.statements import NAME, Row, RowEdit

_SERVER = re.compile(
    rb"CREATE SERVER (%s) .*?FOREIGN DATA WRAPPER (?:postgres|dblink)_fdw\b" % NAME, re.DOTALL
)


class OwnServer:
    """An `Edit` of foreign servers, with `rows` for the jobs of pg_cron. `changes` describes what it did."""

    def __init__(self, move: Move) -> None:
        self._move = move
        self.changes: dict[str, None] = {}

    def __call__(self, statement: bytes) -> bytes:
        """Return `statement`, with the new address if it creates a foreign server that led to its own."""
        server = _SERVER.match(statement)
        if server is None or self._move.old is None:
            return statement
        options = options_of(statement)
        host_option = b"hostaddr" if b"hostaddr" in options else b"host"
        host = unquote(decoded(options.get(host_option, b"''")))
        port = unquote(decoded(options.get(b"port", b"''"))) or DEFAULT_PORT
        if b"service" in options:
            return statement
        new_host = self._aim(f"foreign server {decoded(server[1])}", host, port)
        if new_host is None:
            return statement
        if new_host != host:
            options.pop(host_option, None)
            options[b"host"] = encoded(literal(new_host))
        return with_options(statement, options | {b"port": encoded(literal(self._move.new.port))})

    def rows(self, table: bytes) -> RowEdit | None:
        """Return the edit for the rows of `table`; None unless it holds the jobs of pg_cron."""
        return self._aim_job if re.fullmatch(CRON_JOBS.name, table) else None

    def _aim_job(self, job: Row) -> None:
        """Give `job` the new address if it ran in its own server."""
        if "nodeport" not in job:
            return
        host = self._aim("jobs of pg_cron", decoded(job["nodename"]), decoded(job["nodeport"]))
        if host is not None:
            job.update(nodename=encoded(host), nodeport=encoded(self._move.new.port))

    def _aim(self, what: str, host: str, port: str) -> str | None:
        """Return the host that goes with the new port, and note the change; None if nothing changes."""
        new = self._move.new
        new_host = new.host_instead_of(host)
        if not self._move.was_own(host, port) or (new_host, new.port) == (host, port):
            return None
        text = f"{what}: aimed at this server, {new_host}:{new.port}, instead of {host}:{port}"
        self.changes[printable(text)] = None
        return new_host
