"""Dump and restore of SQL servers, shared by the engines. It knows servers, not operators or pods."""

from hasteward import register_moves
from hasteward_sql.deprecated import MERGED, MOVED, MOVED_NAMES

register_moves(__name__, modules=MOVED, names=MOVED_NAMES, merged=MERGED)


#: a manifest has the sizes of this many tables, the largest ones
SIZED = 1000
