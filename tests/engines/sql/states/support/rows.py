"""The rows of the crossing: each way in which a command reads or writes the data of a server."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hasteward import DataOperation

from tests.engines.sql.comparison.support.comparison_kit import Server
from tests.engines.sql.states.support.scene import Scene


@dataclass(frozen=True)
class Row:
    """A command line. `effect` tells whether it has done its work after the accident."""

    operation: DataOperation
    line: str
    effect: Callable[[Scene, Server], bool] | None = None


def _has_lost_order(scene: Scene, server: Server) -> bool:
    return scene.orders(server) == "1234"


#: In this order, each command finds what it needs. The SQL file has no command line of ours.
ROWS = {
    "diff": Row(DataOperation.COMPARE, "diff --rows --database=shop"),
    "SQL file": Row(DataOperation.APPLY_SQL, "", _has_lost_order),
    "dropped table": Row(
        DataOperation.ADD_TABLE,
        "restore --database=shop --table=notes --yes",
        lambda scene, server: "notes" in scene.tables(server),
    ),
    "table --as": Row(
        DataOperation.ADD_TABLE,
        "restore --database=shop --table=orders --as=before --yes",
        lambda scene, server: "before" in scene.tables(server),
    ),
    "replaced table": Row(
        DataOperation.REPLACE_TABLE,
        "restore --database=shop --table=orders --replace-table --yes",
        _has_lost_order,
    ),
    "--as": Row(
        DataOperation.RESTORE,
        "restore --database=shop --as=copy --yes",
        lambda scene, server: "copy" in scene.databases(server),
    ),
    # The restore that follows a recovery is an ordinary one, so the plan is enough.
    "--at": Row(DataOperation.RESTORE, "restore --database=shop --at=NOW --dry-run"),
    "one database": Row(DataOperation.RESTORE, "restore --database=shop --yes", _has_lost_order),
    "whole": Row(DataOperation.RESTORE, "restore --yes", _has_lost_order),
    "backup": Row(DataOperation.BACKUP, "backup"),
    "undo": Row(DataOperation.UNDO, "undo --yes"),
    "discard": Row(
        DataOperation.DISCARD,
        "discard --yes",
        lambda scene, server: set(scene.databases(server)) <= {"shop", "copy"},
    ),
}

#: The commands that neither read nor write the rows of a live server, or only by way of a command above.
WITHOUT_ROW = {
    "runs the commands above": ["run", "serve", "worker", "console"],
    "has gates of its own, from a triage of all members": ["repair"],
    "saves every member in any state, and never as the cluster's backup": ["capture"],
    "reads the state of servers, and none of their rows": [
        *("triage", "doctor", "config init", "get status", "get kept", "get changes", "get containers"),
    ],
    "works with a repository, or in a scratch server": [
        *("verify", "export", "accept", "ls", "stats", "mount", "init", "prune", "check", "copy", "retire"),
        *("recover", "get backups", "get repositories", "get locks", "vmrestore", "restic", "keep", "import"),
        *("key list", "key add", "key rotate", "key remove"),
    ],
    "concerns the installation": [
        *(
            "get policies",
            "get runs",
            "get jobs",
            "get file",
            "timer install",
            "timer status",
            "timer remove",
        ),
        *("notify test", "engines", "plugins", "install-restic", "config show", "schema", "completion"),
        *("version", "lab"),
    ],
}
