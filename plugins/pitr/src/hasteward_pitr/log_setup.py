"""How the saving of logs is set up, as ``doctor`` and ``config init`` check it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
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


class SettingChange(Protocol):
    """A change of a server's setting, which is made only if the user agrees."""

    @property
    def question(self) -> str:
        """Asks for the change, and says what it costs."""

    @property
    def afterwards(self) -> str:
        """What is left for the user to do once it is made, or ""."""

    @property
    def apply(self) -> Callable[[], None]:
        """Makes the change. It MUST NOT restart the server."""


class LogTuning(Protocol):
    """What a `LogSource` may also offer, if hasteward can make its server keep the log for longer."""

    def setting_change(self, keep_for: timedelta) -> SettingChange | None:
        """Return the change that `LogAdvice.checks` advises; None if there is none, or it is not ours."""


@dataclass(frozen=True, slots=True)
class LogJob:
    """A job of this machine that saves the logs of one cluster in one repository.

    `period` is the longest time between two runs, or None if it only runs by hand. `selection` is what the
    cluster's backups hold, and `may_contain` what the logs may have beyond that.
    `succeeded` is the time of its last success.

    The repositories in `only_copied` get the cluster's logs only from a copy job. A job that `follows_copies`
    saves to each destination of a copy that has a name.
    """

    name: str
    cluster: ClusterRef
    repository: RepositoryRequest
    period: timedelta | None
    selection: Selection
    may_contain: tuple[str, ...]
    succeeded: datetime | None
    only_copied: tuple[str, ...] = ()
    follows_copies: bool = False
