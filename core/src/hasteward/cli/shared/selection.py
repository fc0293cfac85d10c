"""Settings that select a part of a cluster. They belong to one cluster or job, so the top of the file and the
environment cannot set them.
"""

from __future__ import annotations

from dataclasses import replace

from hasteward.config.setting import Kind, lasting, per_run

DATABASE = per_run("database", Kind.LIST, "Only this database; may be repeated.", metavar="NAME")
_EXCLUSIONS = (
    per_run("exclude_database", Kind.LIST, "Leave out this database; may be repeated.", metavar="NAME"),
    per_run(
        "exclude_table_data",
        Kind.LIST,
        "Leave out the rows of the tables that match, such as 'audit_*'; may be repeated.",
        metavar="PATTERN",
    ),
)
SELECTION = (DATABASE, *_EXCLUSIONS)
#: for commands that take data out of a backup. They cannot leave anything out, but the table of a cluster
#: tells them which of its backups are meant
PART = (DATABASE, *(replace(setting, has_flag=False) for setting in _EXCLUSIONS))
#: for commands that leave the other clusters of a server alone
SHARE = (
    replace(
        DATABASE, help="If clusters share a server: a database that belongs to this cluster; may be repeated."
    ),
    replace(
        _EXCLUSIONS[0],
        help="If clusters share a server: a database that belongs to another cluster; may be repeated.",
    ),
)
MAY_SHRINK = per_run(
    "may_shrink",
    Kind.LIST,
    "Do not alert when matching data shrinks. The pattern, such as 'test_*', matches databases, tables,"
    " paths, and top-level files or directories. They are still backed up. May be repeated.",
    metavar="PATTERN",
)
LOGS_MAY_CONTAIN = per_run(
    "logs_may_contain",
    Kind.LIST,
    "With --method logs: save the logs although they contain this database or table pattern, which the"
    " backups leave out. May be repeated.",
    metavar="NAME",
)
POINT_IN_TIME = lasting(
    "point_in_time",
    Kind.BOOLEAN,
    "If true, `get status` and notifications report when the cluster has no point-in-time recovery. If false,"
    " that is not checked. Default: reported if a WAL archive, `binlog_lock` or a native verify is set up.",
    default=None,
    has_flag=False,
)
TABLE = per_run(
    "table",
    Kind.TEXT,
    "Only this table of the database; SCHEMA.TABLE if the database has schemas.",
    metavar="NAME",
    one_per_run=True,
)
