"""The standalone engine: databases and directories without an operator."""

from hasteward import register_moves
from hasteward_standalone.deprecated import MERGED, MOVED, MOVED_NAMES

register_moves(__name__, modules=MOVED, names=MOVED_NAMES, merged=MERGED)
