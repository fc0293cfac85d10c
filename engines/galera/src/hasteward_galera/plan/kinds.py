"""The kinds of steps of this engine; `heal` implements them."""

from __future__ import annotations

from enum import StrEnum

from hasteward import CAPTURE, HOLD, RELEASE

#: The precondition that holds the evidence against the operator's recovery at the time of the plan, or "".
#: Much of it is in the logs of pods, which the stop deletes. Journals of 0.2.2 lack it.
AGAINST_OPERATOR = "against operator"
#: the argument of a stop with the manifests of helper pods, as a JSON list, to be checked behind the fence
HELPERS = "helpers"


class StepKind(StrEnum):
    """What a step does."""

    SWITCH_PRIMARY = "switch-primary"
    SUSPEND = "suspend"
    #: delete the StatefulSet, but not its pods
    ORPHAN = "orphan"
    STOP = "stop"
    #: a stop that cannot be undone, because a restart could overwrite data that is not captured yet
    HOLD = HOLD
    #: read the stopped member's position again
    RECOVER = "recover"
    HELPER = "helper"
    CAPTURE = CAPTURE
    CLEAR = "clear"
    SAVE_POSITION = "save-position"
    JOIN_ONLY = "join-only"
    #: set GaleraReady to False; UNLATCH sets it to True
    LATCH = "latch"
    UNLATCH = "unlatch"
    RESTART = "restart"
    REJOIN = "rejoin"
    TIDY = "tidy"
    #: reverse an earlier, temporary step
    RELEASE = RELEASE
    # the start of a cluster without a Primary component
    #: remove forceClusterBootstrapInPod
    UNFORCE = "unforce"
    #: make the servers refuse all statements
    REJECT = "reject"
    GATE = "gate"
    STOP_ALL = "stop-all"
    #: wait until the operator is idle
    IDLE = "idle"
    POSITIONS = "positions"
    #: edit a member's files so that it can only join; FIRST edits them so that it bootstraps
    JOIN = "join"
    FIRST = "first"
    START = "start"
    #: keep donors in service during state transfers
    DONORS = "donors"
    #: wait until the bootstrap member serves
    LEAD = "lead"
    #: send the clients of the primary Service to the bootstrap member
    ROUTE = "route"
    #: remove the bootstrap file
    SETTLE = "settle"
