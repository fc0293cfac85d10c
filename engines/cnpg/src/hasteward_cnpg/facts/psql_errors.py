"""Shortens the error of a query that a member's server did not answer. Pure.

Such an error reads ``psql on pg-3: psql in db/pg-3 exited with 2: psql: error: connection to server on socket
"/controller/run/.s.PGSQL.5432" failed: FATAL: the database system is starting up``.
"""

from __future__ import annotations

import re

from hasteward_cnpg.facts.connections import out_of_connections
from hasteward_cnpg.facts.logs import login_troubles

#: what psql and its caller put before the message, and libpq's question after it
_FRAME = re.compile(
    r"psql in \S+ exited with \d+: (?:psql: error: )?(?:connection to server .*?failed: )?"
    r"(?P<message>.*?)(?: Is the server running .*)?$"
)
_NO_SOCKET = ("No such file or directory", "Connection refused")
_CAUSES = {
    "timeout": "its server does not answer in time",
    "is shutting down": "its server is shutting down",
    "the database system is ": "its server is still starting",
    "closed the connection": "its server has closed the connection",
    "terminating connection": "its server has closed the connection",
    "FATAL: ": "its server refuses the login",
}


def short_cause(reason: str) -> str:
    """Return the cause of a psql error in plain words, for a headline. Any other `reason` stays as it is."""
    match = _FRAME.search(reason)
    if match is None:
        return reason
    if match["message"] in _NO_SOCKET:
        return "its server is not running"
    if login_troubles(reason):
        return "its server refuses logins because its files are damaged"
    if out_of_connections(reason):
        return "its server has no free connection"
    for words, cause in _CAUSES.items():
        if words in match["message"]:
            return cause
    return "the query of its server has failed"


def server_message(reason: str) -> str:
    """Return a psql error with only the server's own words, for evidence. Any other `reason` stays."""
    match = _FRAME.search(reason)
    if match is None:
        return reason
    message = match["message"]
    if message in _NO_SOCKET:
        message = f"no server listens on the socket ({message})"
    return reason[: match.start()] + message
