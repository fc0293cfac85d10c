"""Shortens the error of a query that a member's server did not answer. Pure.

psql prints, for example, ``psql: error: connection to server on socket "/controller/run/.s.PGSQL.5432"
failed: FATAL: the database system is starting up``.
"""

from __future__ import annotations

import re

from hasteward import Absent, Unread, why_not
from hasteward_cnpg.evidence.cluster import PsqlFailed
from hasteward_cnpg.facts.connections import out_of_connections
from hasteward_cnpg.facts.logs import login_troubles

#: what psql puts before the message, and libpq's question after it
_FRAME = re.compile(r"^(?:psql: error: )?(?:connection to server .*?failed: )?| Is the server running .*")
_NO_SOCKET = ("No such file or directory", "Connection refused")
_CAUSES = {
    "timeout": "its server does not answer in time",
    "is shutting down": "its server is shutting down",
    "the database system is ": "its server is still starting",
    "closed the connection": "its server has closed the connection",
    "terminating connection": "its server has closed the connection",
    "FATAL: ": "its server refuses the login",
}


def short_cause(server: Unread) -> str:
    """Return the cause of a psql error in plain words, for a headline. Any other reason stays as it is."""
    if not isinstance(server, PsqlFailed):
        return server.reason
    message = _FRAME.sub("", server.stderr)
    if message in _NO_SOCKET:
        return "its server is not running"
    if login_troubles(server.stderr):
        return "its server refuses logins because its files are damaged"
    if out_of_connections(server.stderr):
        return "its server has no free connection"
    for words, cause in _CAUSES.items():
        if words in message:
            return cause
    return "the query of its server has failed"


def server_message(server: Absent | Unread) -> str:
    """Return a psql error with only the server's own words, for evidence. Any other reason stays."""
    if not isinstance(server, PsqlFailed):
        return why_not(server)
    message = _FRAME.sub("", server.stderr)
    if message in _NO_SOCKET:
        message = f"no server listens on the socket ({message})"
    return f"{server.source}: {message}"
