"""Whether evidence can exist that a server has lost nothing. Where none can, hasteward may warn and wait."""

from __future__ import annotations

from dataclasses import dataclass, field

from .moves import Move, Variant

PROMOTIONS = frozenset({Move.FAILOVER, Move.FAILBACK})
_NEW_PROCESSES = PROMOTIONS | {Move.RESTART, Move.CRASH, Move.SAVE_FILES}


@dataclass
class Evidence:
    """Follows the moves of a history without a loss.

    `was_missing` means that at some run of a job nothing could prove that the server had the saved
    commits. `mimics_fork` means that the GTIDs of two servers are exactly those of a real fork.
    """

    variant: Variant
    was_missing: bool = False
    mimics_fork: bool = False
    _since_piece: set[Move] = field(default_factory=set)
    _has_piece: bool = False
    _is_reset_unseen: bool = False
    _was_promoted: bool = False
    _is_promotion_unseen: bool = False
    _has_failed_back: bool = False
    _is_reset_since_promotion: bool = False
    _has_logged_gtids: bool = True
    _piece_has_gtids: bool = True
    _has_primary_written: bool = True
    _piece_has_primarys_gtids: bool = True

    def note_move(self, move: Move) -> None:
        self._since_piece.add(move)
        if move in {Move.SHOP, Move.BLOG, Move.WIKI}:
            self._has_logged_gtids = self._has_primary_written = True
        elif move is Move.RESET:
            self._is_reset_unseen = True
            self._is_reset_since_promotion = self._was_promoted
            self._has_logged_gtids = False
            # A promoted server that is reset before its first backup seems to have left the old line early.
            self.mimics_fork |= self._is_promotion_unseen and self.variant.has_gtids
        elif move in PROMOTIONS:
            self._was_promoted = self._is_promotion_unseen = True
            self._has_failed_back |= move is Move.FAILBACK
            self._has_primary_written = False
            # After a reset that nothing has seen, the promoted server seems to have left the old line early.
            self.mimics_fork |= self._is_reset_unseen and self.variant.has_gtids

    def note_backup(self) -> None:
        self._is_reset_unseen = self._is_promotion_unseen = False

    def note_only_partial_backup(self) -> None:
        """Note a partial backup of a server that has no whole one."""
        # After a failback, it may have only its own GTIDs, which link it to no backup of the stand-in.
        self.was_missing |= self._has_failed_back

    def note_log_run(self) -> None:
        self.was_missing |= self.is_missing

    def note_piece(self) -> None:
        self._since_piece.clear()
        self._has_piece = True
        self._piece_has_gtids = self._has_logged_gtids
        self._piece_has_primarys_gtids = self._has_primary_written
        self._is_reset_unseen = False

    @property
    def is_missing(self) -> bool:
        """Whether the moves since the last piece have erased all that could show the log job its commits."""
        moves = self._since_piece
        has_new_process = not moves.isdisjoint(_NEW_PROCESSES)
        if Move.RESET in moves:
            # It erases the seam and the GTIDs. What remains is a server that has run since the last piece.
            return has_new_process or not self._has_piece
        if self.variant.has_gtids and self._piece_has_gtids:
            return self._are_gtids_ambiguous()
        # Without GTIDs, nothing links two servers, nor the logs of one server across a purge and a restart.
        # A server has none either between a reset and its next commit.
        return not moves.isdisjoint(PROMOTIONS) or (Move.PURGE in moves and has_new_process)

    def _are_gtids_ambiguous(self) -> bool:
        if self.variant is Variant.POSTGRESQL:
            return False  # Each promotion begins a timeline.
        if Move.FAILBACK in self._since_piece and not self._piece_has_primarys_gtids:
            # The stand-in's last piece has only GTIDs that the old primary issues, and would issue again
            # after a rollback.
            return True
        # RESET MASTER leaves gtid_slave_pos as it is, and a replica that is set up afterwards never gets it.
        is_promoted = not self._since_piece.isdisjoint(PROMOTIONS)
        return self.variant.is_mariadb and self._is_reset_since_promotion and is_promoted

    @property
    def is_complete(self) -> bool:
        """Whether there has been evidence at all times."""
        return not (self.was_missing or self.is_missing)
