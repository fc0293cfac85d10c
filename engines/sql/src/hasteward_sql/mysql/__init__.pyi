# The one list of the names. Type checkers read it, and `Facade` imports each name on its first use.

from .collect.client import Flavour as Flavour
from .collect.client import Server as Server
from .collect.client import connect as connect
from .collect.client import plain_each as plain_each
from .dump.run import FORMAT as FORMAT
from .dump.run import dump as dump
from .export.run import export as export
from .facts.quoting import batches as batches
from .restore.kept_data import discard as discard
from .restore.kept_data import list_kept as list_kept
from .restore.preflight.readiness import restore_checks as restore_checks
from .restore.run import restore as restore
from .restore.server.replication_group import Group as Group
from .restore.undo import undo_restore as undo_restore
