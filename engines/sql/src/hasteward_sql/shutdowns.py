"""Recognizes that a dump or a load has failed because its server was shut down. Pure."""

from __future__ import annotations

import re

from hasteward import HastewardError, RunFailed

#: Patterns of the clients' output, each with what has happened. pg_dump prints no SQLSTATE, hence the texts.
_CAUSES = (
    (
        r"\b57P02: |because of crash of another server process",
        "the server is restarting, because one of its processes has crashed",
    ),
    (
        r"\b57P01: |terminating connection due to (?:administrator|immediate shutdown) command",
        "the server was shut down, as in a switchover, or an administrator has ended the session",
    ),
    (
        r"\b57P03: |the database system is (?:shutting down|starting up|in recovery mode|not .*accepting)",
        "the server is shutting down or starting, as in a switchover",
    ),
    (r"(?i:error):? 1053\b|': .* \(1053\)", "the server was shut down, as in a switchover"),
    (
        r"(?i:error):? 1927\b|': .* \(1927\)",
        "the server was shut down, as in a switchover, or an administrator has ended the session",
    ),
)


def with_shutdown(error: HastewardError) -> HastewardError:
    """Return a failure that names the shutdown which its message shows; otherwise return `error` itself."""
    # A subclass has a meaning of its own, such as a swap whose outcome is unknown.
    if type(error) is not RunFailed:
        return error
    for pattern, cause in _CAUSES:
        if re.search(pattern, error.message):
            return RunFailed(
                f"{cause}: {error.message}",
                hint=error.hint or "run the same command again when the server, or the new primary, is ready",
                code=error.code,
            )
    return error
