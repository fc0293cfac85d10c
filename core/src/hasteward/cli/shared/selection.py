"""Settings that select a part of a cluster. They belong to one cluster or job, so the top of the file and the
environment cannot set them.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward.config.setting import Kind, per_run

DATABASE = per_run("database", Kind.LIST, "Only this database; may be given several times.", metavar="NAME")
_EXCLUSIONS = (
    per_run(
        "exclude_database", Kind.LIST, "Leave out this database; may be given several times.", metavar="NAME"
    ),
    per_run(
        "exclude_table_data",
        Kind.LIST,
        "Leave out the rows of the tables that match, such as 'audit_*'; may be given several times.",
        metavar="PATTERN",
    ),
)
SELECTION = (DATABASE, *_EXCLUSIONS)
#: for commands that take data out of a backup. They cannot leave anything out, but the table of a cluster
#: tells them which of its backups are meant
PART = (DATABASE, *(replace(setting, has_flag=False) for setting in _EXCLUSIONS))
#: for commands that leave the other clusters of a server alone
SHARE = (
    replace(DATABASE, help="A database of the cluster, if it shares its server; may be given several times."),
    replace(_EXCLUSIONS[0], help="A database of another cluster on the server; may be given several times."),
)
MAY_SHRINK = per_run(
    "may_shrink",
    Kind.LIST,
    "Raise no alert when the database, the path, or the file or folder at the top of a path that matches"
    " shrinks, such as 'test_*'; may be given several times. It is still backed up.",
    metavar="PATTERN",
)
TABLE = per_run(
    "table",
    Kind.TEXT,
    "Only this table of the database; SCHEMA.TABLE if the database has schemas.",
    metavar="NAME",
)
