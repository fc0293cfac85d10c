"""What each command does in each state of a server.

A check that only some commands have lets the others write to the wrong server. So there is one table, and a
new operation or state does not load until its cells are filled in.
"""

from __future__ import annotations

from enum import Enum, StrEnum, auto


class DataOperation(StrEnum):
    """What a command does with a server's data."""

    BACKUP = "backup"
    #: of whole databases, also under another name or to a point in time
    RESTORE = "restore"
    #: the restore of a dropped table, or of a table under another name
    ADD_TABLE = "add table"
    REPLACE_TABLE = "replace table"
    COMPARE = "compare"
    #: the SQL file of a comparison, when a person applies it
    APPLY_SQL = "apply SQL"
    UNDO = "undo"
    DISCARD = "discard"


class ServerState(StrEnum):
    """A way in which a server differs from the writable primary that a command expects."""

    #: a physical copy that follows its primary, and cannot be written to
    STANDBY = "standby"
    #: a setting keeps ordinary users from writing
    READ_ONLY = "read-only"
    #: it replicates from another server, which would not get what is written here
    REPLICA = "replica"
    #: a replica that may have replicas of its own, such as one of two primaries
    RELAY = "relay"
    #: the server and the backup have gone different ways since a failover
    OTHER_BRANCH = "other branch"
    #: the backup is of another cluster with the same name
    NAMESAKE = "namesake"
    #: a restore has begun to load the database, and has not finished
    HALF_LOADED = "half loaded"


class Reaction(Enum):
    """What a command does about a state. Each `NEEDS_` member refuses without that consent."""

    GO_ON = auto()
    WARN = auto()
    #: the backup is saved and marked, so that it pushes out no other backup
    FLAG = auto()
    NEEDS_FORCE = auto()
    #: the snapshot must be named by its id; `NEEDS_FORCE` accepts that too where the snapshot is the risk
    NEEDS_ID = auto()
    #: a setting at the top of the SQL file
    NEEDS_SETTING = auto()
    REFUSE = auto()

    def admits(self, *, force: bool = False) -> bool:
        """Return whether the command goes on, if it has no other consent than `force`."""
        if self is Reaction.NEEDS_FORCE:
            return force
        return self in {Reaction.GO_ON, Reaction.WARN, Reaction.FLAG}


_GO, _WARN, _FLAG, _FORCE, _ID, _SETTING, _NO = Reaction

# --force may have been given only to replace a table, so it accepts neither a replica nor a namesake there.
# An undo and a discard use no backup, and are the ways out of a half-loaded database.
# fmt: off
_ROWS = {
    #                             standby read-only replica   relay     branch    namesake  half loaded
    DataOperation.BACKUP:        (_GO,    _GO,      _GO,      _GO,      _FLAG,    _GO,      _FLAG),
    DataOperation.RESTORE:       (_NO,    _FORCE,   _FORCE,   _FORCE,   _WARN,    _FORCE,   _GO),
    DataOperation.ADD_TABLE:     (_NO,    _FORCE,   _FORCE,   _FORCE,   _WARN,    _FORCE,   _WARN),
    DataOperation.REPLACE_TABLE: (_NO,    _NO,      _NO,      _FORCE,   _WARN,    _ID,      _NO),
    DataOperation.COMPARE:       (_WARN,  _WARN,    _WARN,    _WARN,    _WARN,    _ID,      _WARN),
    DataOperation.APPLY_SQL:     (_NO,    _SETTING, _SETTING, _SETTING, _SETTING, _SETTING, _NO),
    DataOperation.UNDO:          (_NO,    _NO,      _NO,      _NO,      _GO,      _GO,      _GO),
    DataOperation.DISCARD:       (_NO,    _NO,      _NO,      _NO,      _GO,      _GO,      _GO),
}
# fmt: on
_TABLE = {operation: dict(zip(ServerState, _ROWS[operation], strict=True)) for operation in DataOperation}


def reaction_to(state: ServerState, operation: DataOperation) -> Reaction:
    """Return what `operation` does with a server in this `state`."""
    return _TABLE[operation][state]
