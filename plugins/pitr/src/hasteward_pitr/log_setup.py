"""How the saving of logs is set up, as ``doctor`` and ``config init`` check it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Protocol

from hasteward.domain.check import Check
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.selection import Selection
from hasteward.ports.request import RepositoryRequest


class LogAdvice(Protocol):
    """What a `LogSource` may also offer, for ``doctor`` and ``config init``."""

    def checks(self, keep_for: timedelta) -> Iterable[Check]:
        """Check the settings on which saved logs depend. The server must keep its log for `keep_for`.

        That is zero if nothing saves the log. Then only check what matters anyway, such as a log that fills
        the disk.
        """

    def wanted_options(self) -> Mapping[str, str]:
        """Return the engine's boolean options that backups need to start a chain, each with its cost."""


@dataclass(frozen=True, slots=True)
class LogJob:
    """A job of this machine that saves the logs of one cluster in one repository.

    `period` is the longest time between two runs, or None if it only runs by hand. `selection` is what the
    cluster's backups hold, and `may_contain` what the logs may have beyond that.
    `succeeded` is the time of its last success.
    """

    name: str
    cluster: ClusterRef
    repository: RepositoryRequest
    period: timedelta | None
    selection: Selection
    may_contain: tuple[str, ...]
    succeeded: datetime | None
