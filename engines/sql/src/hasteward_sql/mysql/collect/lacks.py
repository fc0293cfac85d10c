"""Passes on what a step could not bring back. A restore and an undo share these steps."""

from __future__ import annotations

from hasteward import EngineContext, HastewardError, Lack, Warned
from hasteward_sql.mysql.collect.client import Server


def report_lack(context: EngineContext, server: Server, lack: Lack) -> None:
    """Add `lack` to the result of the restore into `server`. A run that has no such list warns."""
    if server.omissions.lacks is None:
        #: An object could not be created, in a scratch server or in data that is replaced next.
        #: The text has the reason and the remedy.
        context.reporter.emit(Warned("restore.left_out", f"{lack.text}; {lack.remedy}"))
    else:
        server.omissions.lacks.append(lack)


def server_words(error: HastewardError) -> str:
    """Return an error's message from the server's ``ERROR`` on, or all of it if the server said nothing."""
    return error.message[max(0, error.message.find("ERROR ")) :]
