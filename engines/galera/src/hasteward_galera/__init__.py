"""The engine for MariaDB Galera under mariadb-operator."""

from hasteward import register_moves
from hasteward_galera.deprecated import MOVED, MOVED_NAMES

register_moves(__name__, modules=MOVED, names=MOVED_NAMES)
