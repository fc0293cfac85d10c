"""Checks whether replication filters would keep replicas from following a restore.

Filters select by the name of a schema. A replica that gets only one side of a RENAME between schemas stops,
or keeps its old rows.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from hasteward import EngineContext, HastewardError, Refused, RunFailed, located, short
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.privileges import matches_schema
from hasteward_sql.mysql.facts.session_settings import LOG_BIN
from hasteward_sql.mysql.restore.server.checks import read_global_variables

#: The marker row of a swap that replicas did not follow. Its undo is allowed, because it breaks nothing more.
FILTERED = "filtered"
_REPLICA_FILTERS = (
    "do_db",
    "ignore_db",
    "do_table",
    "ignore_table",
    "wild_do_table",
    "wild_ignore_table",
    "rewrite_db",
)
#: MySQL has SHOW BINARY LOG STATUS since this version
_BINARY_LOG_STATUS_SINCE = (8, 2)
#: The index of "Command" in a row of SHOW PROCESSLIST.
_COMMAND_COLUMN = 4
_UNSEEN = (
    "{} cannot be seen from here: a replica that is filtered by schema or table (replicate-do-db and the"
    " like) may stop, or miss this change"
)


@dataclass(frozen=True, slots=True)
class ReplicaFilters:
    """What is known about a server's replicas and their replication filters."""

    #: Whether the server writes a binary log.
    logged: bool = False
    #: Whether a replica may be connected.
    followed: bool = False
    #: The filter settings that could be read, by server.
    filters: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    #: Descriptions of the filters that could not be read.
    unseen: Sequence[str] = ()

    def blocking(self, schemas: Collection[str]) -> list[str]:
        """Describe each replication filter that would hold back changes to any of `schemas`."""
        descriptions = []
        for where, settings in self.filters.items():
            for name, value in settings.items():
                if value and any(_blocks(name, value, schema) for schema in schemas):
                    descriptions.append(f"{name}={value} {located(where)}")
        return descriptions

    def check(self, *, moved: Collection[str], loaded: Collection[str] = (), force: bool) -> list[str]:
        """Raise Refused if filters would break a replica, unless `force` is set. Return notes for the plan.

        Tables are renamed between the `moved` schemas, so a replica must get all of these. The `loaded`
        schemas are loaded under their own names, so a filter on them only causes a note.
        """
        notes = [_UNSEEN.format(" and ".join(self.unseen))] if self.unseen else []
        if filters := self.blocking(loaded):
            notes.append(f"replicas get only what passes the filters {', '.join(filters)}")
        filters = self.blocking(moved)
        if not filters:
            return notes
        text = f"replicas would stop or keep their old rows, because of the filters {', '.join(filters)}"
        if self.followed and not force:
            raise Refused(
                f"tables are moved between schemas, and {text}",
                hint="remove the filters; or back up, DROP DATABASE, then restore with --snapshot: a"
                " missing schema is loaded in place; or restore with --force, and rebuild the replicas",
                code="restore.filtered",
            )
        return [*notes, f"FORCED past: {text}" if self.followed else f"none is connected, but {text}"]


def _blocks(setting: str, value: str, schema: str) -> bool:
    """Return whether a replication filter may hold back any change to `schema`.

    For example, `setting` is ``replicate_wild_do_table`` and `value` is ``shop.%,crm.orders``.
    """
    rules = [rule.strip() for rule in value.split(",")]
    table_rules = [rule.partition(".") for rule in rules]
    _, _, filter_kind = setting.partition("_")
    match filter_kind:
        case "do_db":
            return schema not in rules
        case "do_table":  # only the listed tables pass, never a whole schema
            return True
        case "wild_do_table":
            return not any(
                matches_schema(pattern, schema) and table == "%" for pattern, _, table in table_rules
            )
        case "wild_ignore_table":
            return any(matches_schema(pattern, schema) for pattern, _, _ in table_rules)
        case _:  # ignore_db ("shop"), ignore_table ("shop.orders") or rewrite_db ("shop->other")
            return any(re.match(rf"{re.escape(schema)}($|\.| *->)", rule) for rule in rules)


def read_replica_filters(
    context: EngineContext, server: Server, replicas: Sequence[Server]
) -> ReplicaFilters:
    """Read the filters of the server's binary log, and of the `replicas` that the caller can reach.

    Filters that cannot be read are listed as `unseen`. So are those of replicas that are not known here,
    if any may be connected.
    """
    filters = {}
    unseen = []
    connected = False
    logged = server.found.get(LOG_BIN) == "ON" and not server.scratch
    filter_variables = [f"replicate_{name}" for name in _REPLICA_FILTERS]
    for replica in replicas:
        try:
            filters[replica.where] = read_global_variables(short(context), replica, *filter_variables)
        except HastewardError:
            unseen.append(f"the filters of {replica.where}")
    if logged:
        has_new_syntax = server.flavour is Flavour.MYSQL and server.release >= _BINARY_LOG_STATUS_SINCE
        try:
            for row in server.table(context, f"SHOW {'BINARY LOG' if has_new_syntax else 'MASTER'} STATUS"):
                filters[server.where] = {"binlog_do_db": row[2], "binlog_ignore_db": row[3]}
        except RunFailed:
            unseen.append("the filters of the binary log")
        connected = _may_have_replica(context, server)
        if connected:
            unseen.append(f"the filters of {'other ' if replicas else ''}replicas")
    return ReplicaFilters(logged=logged, followed=connected or bool(replicas), filters=filters, unseen=unseen)


def _may_have_replica(context: EngineContext, server: Server) -> bool:
    """Return whether a session reads the binary log, or the user could not see such a session."""
    sessions = server.table(context, "SHOW PROCESSLIST")
    commands = [row[_COMMAND_COLUMN] for row in sessions if len(row) > _COMMAND_COLUMN]
    sees_all_sessions = server.privileges.has_any(["PROCESS"])
    return not sees_all_sessions or any(command.startswith("Binlog Dump") for command in commands)
