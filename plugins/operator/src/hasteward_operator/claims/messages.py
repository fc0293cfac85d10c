"""The messages between a follower and its worker, which pass through two FIFOs in the worker's pod.

Each message to the worker is a line, written by a separate exec. A single exec reads the worker's frames:
messages, and the data of an export. Both sides also send empty keepalives, because an exec does not always
end with its connection.
"""

from __future__ import annotations

import struct
from dataclasses import dataclass
from enum import IntEnum
from typing import Any

from hasteward.app import traits
from hasteward.app.execution import Execution
from hasteward.domain.errors import HastewardError
from hasteward.ports.request import Confirmation

TO_WORKER = "/tmp/worker.in"  # noqa: S108  the pod's own
FROM_WORKER = "/tmp/worker.out"  # noqa: S108  the pod's own
#: the kind of a frame, and the length of what follows
HEADER = struct.Struct("!BI")


class Frame(IntEnum):
    """The kinds of frames."""

    #: the first has the worker's version of hasteward, the others are empty
    ALIVE = 0
    MESSAGE = 1
    DATA = 2
    #: the worker is about to exit
    END = 3


@dataclass(frozen=True, slots=True)
class Order:
    """Carry out a request as part of the run with the id `run`. The worker supplies `confirmation.ask`."""

    request: Any
    run: str
    command: str
    confirmation: Confirmation
    notes: tuple[str, ...]

    @property
    def cluster(self) -> Any:
        """The cluster of the request, if it has one."""
        return traits.cluster_of(self.request)

    @property
    def about(self) -> tuple[str, ...]:
        """Engine, namespace and cluster of a request that selects backups by them."""
        return traits.subject_of(self.request)

    def perform(self, run: Execution) -> Any:
        """Carry out the request in the worker, where the PVC is mounted."""
        run.notes = self.notes
        return self.request.perform(run)


@dataclass(frozen=True, slots=True)
class Stop:
    """The user has interrupted the run."""


@dataclass(frozen=True, slots=True)
class PlanQuestion:
    """The worker asks the user to confirm the plan that it has sent last."""


@dataclass(frozen=True, slots=True)
class Reply:
    """The answer to a `PlanQuestion`; None if there is no user to ask."""

    confirmed: bool | None


@dataclass(frozen=True, slots=True)
class Done:
    """The end of an `Order`. `digest` is the SHA-256 of its output file, if it has written one completely."""

    result: Any = None
    error: HastewardError | None = None
    digest: str = ""
