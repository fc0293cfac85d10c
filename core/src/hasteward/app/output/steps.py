"""What the events of a run say about how far it has come."""

from __future__ import annotations

from hasteward.domain.events import Event, PhaseStarted, Progress

#: The estimate of these phases is the size of the data on disk. That includes indexes and free space, so a
#: dump can be several times smaller or larger. The progress of "job" is the sum of several dumps.
_ESTIMATED_FROM_DISK = frozenset({"dump", "job"})


def stream_total(phase: str, about: int | None) -> int | None:
    """Return a phase's estimate `about` if it is the size of the transferred stream, and otherwise None."""
    return None if phase in _ESTIMATED_FROM_DISK else about


class CurrentStep:
    """Follows the events of a run, so that a failure can name its step. `text` is "" at first."""

    def __init__(self) -> None:
        self.text = ""
        self._phase = ""

    def follow(self, event: Event) -> None:
        """Take note of an event. Some phases announce themselves only by their progress."""
        if isinstance(event, PhaseStarted):
            self._phase = event.phase
            self.text = f"{event.phase} ({event.text})"
        elif isinstance(event, Progress) and event.phase != self._phase:
            self._phase = event.phase
            self.text = event.phase
