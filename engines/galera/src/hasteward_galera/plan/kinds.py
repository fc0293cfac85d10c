"""The kinds of steps of this engine; `heal` implements them."""

from __future__ import annotations

from enum import StrEnum

from hasteward import CAPTURE, HOLD, RELEASE


class StepKind(StrEnum):
    """What a step does."""

    SWITCH_PRIMARY = "switch-primary"
    SUSPEND = "suspend"
    ORPHAN = "orphan"
    STOP = "stop"
    HOLD = HOLD
    RECOVER = "recover"
    HELPER = "helper"
    CAPTURE = CAPTURE
    CLEAR = "clear"
    SAVE_POSITION = "save-position"
    JOIN_ONLY = "join-only"
    LATCH = "latch"
    UNLATCH = "unlatch"
    RESTART = "restart"
    REJOIN = "rejoin"
    TIDY = "tidy"
    RELEASE = RELEASE
    # the start of a cluster without a Primary component
    UNFORCE = "unforce"
    REJECT = "reject"
    GATE = "gate"
    STOP_ALL = "stop-all"
    IDLE = "idle"
    POSITIONS = "positions"
    JOIN = "join"
    FIRST = "first"
    START = "start"
    DONORS = "donors"
    LEAD = "lead"
    SETTLE = "settle"
