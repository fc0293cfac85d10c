"""Whether replicas follow a restore.

Filters choose by the name of a schema. A replica that gets only one side of a RENAME between schemas stops,
or keeps its old rows.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from hasteward import EngineContext, HastewardError, Refused, RunFailed, short
from hasteward_sql.mysql.client import Flavour, Server
from hasteward_sql.mysql.gates import variables
from hasteward_sql.mysql.privileges import matches
from hasteward_sql.mysql.settings import LOGGED

#: row of the marker table of a swap that replicas did not follow, so that its undo breaks nothing more
FILTERED = "filtered"
_OF_REPLICAS = (
    "do_db",
    "ignore_db",
    "do_table",
    "ignore_table",
    "wild_do_table",
    "wild_ignore_table",
    "rewrite_db",
)
#: MySQL has SHOW BINARY LOG STATUS since this version
_RENAMED = (8, 2)
_UNSEEN = (
    "{} cannot be seen from here: a replica that is filtered by schema or table (replicate-do-db and the"
    " like) may stop, or miss this change"
)


@dataclass(frozen=True, slots=True)
class Followers:
    """`filters` are the settings that could be read, by server; `unseen` says which could not.

    `logged` is whether there is a binary log, and `followed` whether a replica may be connected.
    """

    logged: bool = False
    followed: bool = False
    filters: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    unseen: Sequence[str] = ()

    def blocking(self, schemas: Collection[str]) -> list[str]:
        """The filters that hold back anything of these schemas."""
        return [
            f"{name}={value} in {where}"
            for where, settings in self.filters.items()
            for name, value in settings.items()
            if value and any(_blocks(name, value, schema) for schema in schemas)
        ]

    def check(self, *, moved: Collection[str], loaded: Collection[str] = (), force: bool) -> list[str]:
        """Refuse if tables are `moved` between schemas of which a replica gets only some. Returns notes for
        the plan, also for the schemas that are `loaded` under their own names.
        """
        notes = [_UNSEEN.format(" and ".join(self.unseen))] if self.unseen else []
        if filters := self.blocking(loaded):
            notes.append(f"replicas get only what passes the filters {', '.join(filters)}")
        if not (filters := self.blocking(moved)):
            return notes
        text = f"replicas would stop or keep their old rows, because of the filters {', '.join(filters)}"
        if self.followed and not force:
            raise Refused(
                f"tables are moved between schemas, and {text}",
                hint="remove the filters; or back up, DROP DATABASE, then restore with --snapshot: a missing"
                " schema is loaded in place; or restore with --force, and set up the replicas anew",
                code="restore.filtered",
            )
        return [*notes, f"FORCED past: {text}" if self.followed else f"none is connected, but {text}"]


def _blocks(setting: str, value: str, schema: str) -> bool:
    rules = [rule.strip() for rule in value.split(",")]
    tables = [rule.partition(".")[::2] for rule in rules]
    match setting.partition("_")[2]:
        case "do_db":
            return schema not in rules
        case "do_table":
            return True
        case "wild_do_table":
            return not any(matches(pattern, schema) and table == "%" for pattern, table in tables)
        case "wild_ignore_table":
            return any(matches(pattern, schema) for pattern, _ in tables)
        case _:
            return any(re.match(rf"{re.escape(schema)}($|\.| *->)", rule) for rule in rules)


def read_followers(context: EngineContext, server: Server, replicas: Sequence[Server]) -> Followers:
    """Ask the server, and those of its `replicas` that the caller can reach."""
    filters, unseen, connected = {}, [], False
    logged = server.found.get(LOGGED) == "ON" and not server.scratch
    for replica in replicas:
        try:
            filters[replica.where] = variables(
                short(context), replica, *(f"replicate_{name}" for name in _OF_REPLICAS)
            )
        except HastewardError:
            unseen.append(f"the filters of {replica.where}")
    if logged:
        renamed = server.flavour is Flavour.MYSQL and server.release >= _RENAMED
        try:
            for row in server.table(context, f"SHOW {'BINARY LOG' if renamed else 'MASTER'} STATUS"):
                filters[server.where] = {"binlog_do_db": row[2], "binlog_ignore_db": row[3]}
        except RunFailed:
            unseen.append("the filters of the binary log")
        unseen.append(f"the filters of {'other ' if replicas else ''}replicas")
        # the fifth column is the command
        commands = (word for row in server.table(context, "SHOW PROCESSLIST") for word in row[4:5])
        hidden = not server.privileges.has_any(["PROCESS"])
        connected = hidden or any(command.startswith("Binlog Dump") for command in commands)
    return Followers(logged, connected or bool(replicas), filters, unseen)
