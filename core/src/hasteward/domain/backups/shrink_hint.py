"""The hint of the gap `SHRUNK`, which says how to allow data that varies in size."""

from __future__ import annotations

import glob
import shlex
from collections.abc import Sequence

from hasteward.domain.backups.losses import TABLE_KINDS
from hasteward.domain.snapshots.lost_data import LostData


def losses_inside(subject: str, losses: Sequence[LostData]) -> list[LostData]:
    """Return the `losses` without that of the gap's `subject` itself, which is a database, a path or ""."""
    return [loss for loss in losses if (loss.container, loss.name) != (subject, "")]


def shrink_hint(subject: str, losses: Sequence[LostData], more: int, *, how: str = "--may-shrink {}") -> str:
    """Return the hint for a gap's `losses`, and `more` unnamed ones. `how` says where the pattern goes."""
    hint = "if data is lost, restore the last backup without this gap"
    inside = losses_inside(subject, losses)
    # Suggest the narrowest pattern. There is none for the whole backup, whose name is "".
    culprit = _pattern_for(inside[0]) if len(inside) == 1 and not more else subject
    if culprit:
        hint += f"; if its size normally varies, add {how.format(shlex.quote(glob.escape(culprit)))}"
    return hint


def _pattern_for(loss: LostData) -> str:
    if loss.kind in TABLE_KINDS:
        return f"{loss.container}.{loss.name}"
    return loss.name or loss.container
