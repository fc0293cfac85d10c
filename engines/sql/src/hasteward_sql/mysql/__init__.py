"""Backup and restore for MySQL and MariaDB.

A dump has one group of sections per schema. A schema is restored beside the live schema, and its tables are
then swapped in with RENAME TABLE.
"""

from hasteward_sql.mysql.client import Flavour, Server, connect, plain_each
from hasteward_sql.mysql.dump import FORMAT, dump
from hasteward_sql.mysql.export import export
from hasteward_sql.mysql.group import Group
from hasteward_sql.mysql.kept import discard, list_kept
from hasteward_sql.mysql.quoting import batches
from hasteward_sql.mysql.readiness import restore_checks
from hasteward_sql.mysql.restore import restore
from hasteward_sql.mysql.undo import undo_restore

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
