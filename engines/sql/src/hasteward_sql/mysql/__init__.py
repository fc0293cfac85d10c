"""Backup and restore for MySQL and MariaDB.

A dump has one group of sections per schema. A schema is restored beside the live schema, and its tables are
then swapped in with RENAME TABLE.
"""

from hasteward_sql.mysql.collect.client import Flavour, Server, connect, plain_each
from hasteward_sql.mysql.dump.run import FORMAT, dump
from hasteward_sql.mysql.export import export
from hasteward_sql.mysql.facts.quoting import batches
from hasteward_sql.mysql.restore.kept_data import discard, list_kept
from hasteward_sql.mysql.restore.preflight.readiness import restore_checks
from hasteward_sql.mysql.restore.run import restore
from hasteward_sql.mysql.restore.server.replication_group import Group
from hasteward_sql.mysql.restore.undo import undo_restore

__all__ = [
    "FORMAT",
    "Flavour",
    "Group",
    "Server",
    "batches",
    "connect",
    "discard",
    "dump",
    "export",
    "list_kept",
    "plain_each",
    "restore",
    "restore_checks",
    "undo_restore",
]
