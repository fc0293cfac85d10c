"""The vault engine: Vault and OpenBao with Raft storage."""

from hasteward import register_moves
from hasteward_vault.deprecated import MERGED, MOVED, MOVED_NAMES

register_moves(__name__, modules=MOVED, names=MOVED_NAMES, merged=MERGED)
