"""The hasteward engine for VictoriaMetrics."""

from hasteward import register_moves
from hasteward_victoriametrics.deprecated import MOVED_NAMES

register_moves(__name__, modules={}, names=MOVED_NAMES)
