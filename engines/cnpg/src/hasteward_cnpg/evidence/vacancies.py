"""The members that the Cluster's spec asks for, and whose servers have not started."""

from __future__ import annotations

from dataclasses import dataclass

from hasteward import Holdup


@dataclass(frozen=True, slots=True)
class Vacancy:
    """A member without a started server. It may lack its pod and its PVCs too.

    At most one of three fields is set: a `holdup` keeps the member from starting, `change` says how it is
    being made or replaced, or it `waits_for` another member that the operator needs first.
    """

    member: str
    holdup: Holdup | None = None
    change: str = ""
    waits_for: str = ""
    #: the operator does nothing for it, and nothing shows why; it may only be slow to react
    is_unexplained: bool = False
    #: a scale-down is removing it with its PVCs, so whatever else it lacks does not matter
    is_leaving: bool = False
    #: the spec no longer asks for it, but the Job that was to fill its volumes is stuck: that is its `holdup`
    is_abandoned: bool = False


@dataclass(frozen=True, slots=True)
class UnfinishedJob:
    """A Job that is to fill the volumes of `member`. Until it has succeeded, the operator creates no pod."""

    name: str
    member: str
    #: why it will not succeed by itself; None if it may
    holdup: Holdup | None
    #: the commands that end the holdup, or else wait for the Job
    remedy: str

    @property
    def text(self) -> str:
        """A clause that says until when the operator creates no pod."""
        if self.holdup is None:
            return f"the operator creates no pod until Job {self.name} has finished"
        return f"the operator creates no pod while Job {self.name} is stuck ({self.holdup.text})"
