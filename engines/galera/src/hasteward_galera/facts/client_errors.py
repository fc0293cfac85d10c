"""Shortens the error of a query that a member's server did not answer. Pure."""

from __future__ import annotations

import re

#: the client prints, for example, ``ERROR 1045 (28000): Access denied for user 'root'@'localhost'``
_ERROR = re.compile(r"ERROR (\d+) \(\w+\)")
_CAUSES = {
    "1040": "its server has no free connection",
    "1045": "its server refuses the root password",
    "1047": "its server refuses queries",
    "1053": "its server is shutting down",
    "2002": "its server accepts no connections",
    "2006": "its server has closed the connection",
    "2013": "its server has closed the connection",
}


def short_cause(reason: str) -> str:
    """Return the cause of a client's error in plain words, for a headline. Any other `reason` stays."""
    match = _ERROR.search(reason)
    if match is None:
        return reason
    return _CAUSES.get(match[1], f"the query of its server has failed with error {match[1]}")
