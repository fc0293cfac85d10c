"""The one table of what can run by itself, or reach outside its schema. Pure.

A copy has all of it off. A scratch server keeps its contents, and starts with the options that stop them.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from typing import Final


@dataclass(frozen=True, slots=True)
class _Rule:
    #: what the result of a restore says about such an object; `{}` is what it reaches
    reason: str
    #: the storage engines whose tables do this
    engines: tuple[str, ...] = ()
    #: A pattern for the code that does this: words and symbols in upper case, with one space between them.
    code: str = ""
    #: whether it is harmless if the server has nothing but the copy
    ends_at_server: bool = False
    scratch_options: tuple[str, ...] = ()


#: Where a statement of a program begins. The words that follow may elsewhere be the names of columns.
_START = r"(?:^|(?<=[;):] )|(?<=\bBEGIN )|(?<=\bTHEN )|(?<=\bELSE )|(?<=\bDO )|(?<=\bLOOP )|(?<=\bREPEAT ))"


class Reach(Enum):
    """A way in which an object acts by itself, or on something outside its schema."""

    EVENT = _Rule("runs by itself", scratch_options=("--event-scheduler=OFF",))
    SCHEDULING = _Rule("schedules an event", code=r"(?:CREATE|REPLACE|ALTER) (?:DEFINER [^;]*? )?EVENT")
    FOREIGN_KEY = _Rule("refers to {}")
    SEQUENCE = _Rule("draws from {}")
    MERGE = _Rule("merges {}")
    #: The server reaches these through the network or a file. A scratch server does not load their plugins.
    REMOTE_TABLE = _Rule("has its rows elsewhere", engines=("FEDERATED", "CONNECT", "SPIDER", "SPHINX", "VP"))
    REMOTE_SERVER = _Rule("holds a login to another server")
    DIRECTORY = _Rule("would share a folder with the original", scratch_options=("--loose-symbolic-links=0",))
    #: in a trigger, routine or view
    OTHER_SCHEMA = _Rule("uses schema {}")
    DEPENDENCY = _Rule("needs {}")
    DYNAMIC_SQL = _Rule(
        "builds its SQL at run time",
        code=r"PREPARE \S+ FROM|EXECUTE IMMEDIATE|OPEN \S+ FOR '",
        ends_at_server=True,
    )
    ADMINISTRATION = _Rule(
        "administers the server",
        code=r"(?:CREATE|REPLACE|ALTER|DROP|RENAME) (?:DATABASE|SCHEMA|USER|ROLE|SERVER|TABLESPACE)"
        r"|GRANT|REVOKE|KILL|PURGE|SET PASSWORD FOR|(?:SET|,) (?:GLOBAL|PERSIST|PERSIST_ONLY) [\w`]+ :? ?="
        r"|(?:SET|,) @ @(?:GLOBAL|PERSIST|PERSIST_ONLY)\.\S+ :? ?="
        rf"|{_START}(?:FLUSH|RESET|SHUTDOWN|INSTALL|UNINSTALL)",
        ends_at_server=True,
    )
    REPLICATION = _Rule(
        "controls replication",
        code=r"(?:START|STOP) (?:ALL )?(?:SLAVES?|REPLICAS?)|CHANGE (?:MASTER (?:TO|')|REPLICATION)",
        scratch_options=("--loose-skip-slave-start",),
    )
    FILE = _Rule("uses files of the server", code=r"INTO (?:OUTFILE|DUMPFILE) '|LOAD_FILE \(")
    #: the well-known loadable functions that run commands or open connections
    EXTERNAL_CALL = _Rule(
        "calls out of the server",
        code=r"(?:SYS_(?:EXEC|EVAL)|SPIDER_\w+|HTTP_(?:GET|POST|PUT|DELETE)|LAMBDA_A?SYNC) \(",
    )

    def reason(self, target: str = "") -> str:
        """Return the clause that says what an object does to `target`."""
        return self.value.reason.format(target)


SCRATCH_OPTIONS: Final = tuple(option for reach in Reach for option in reach.value.scratch_options)
