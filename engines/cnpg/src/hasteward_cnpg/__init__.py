"""The engine for PostgreSQL under CloudNativePG."""

from hasteward import register_moves
from hasteward_cnpg.deprecated import MERGED, MOVED, MOVED_NAMES

register_moves(__name__, modules=MOVED, names=MOVED_NAMES, merged=MERGED)
