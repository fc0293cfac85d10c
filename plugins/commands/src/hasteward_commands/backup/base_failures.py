"""Keep a log job from copying a server all day when its base backup fails late."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from hasteward.app.state import StateFile
from hasteward.domain.errors import DependencyError, ExitCode, HastewardError, RunFailed
from hasteward.domain.suggestion import Flags, Hint, Suggestion
from hasteward_pitr.logs.follow_up import PAUSE

if TYPE_CHECKING:
    from hasteward.domain.cluster import ClusterRef
    from hasteward.ports.context import Clock

#: an attempt that fails sooner has cost the server little
_CHEAP_SECONDS = 60


class BaseFailures:
    """This machine's record of the last costly failure of a cluster's base backup in one repository."""

    def __init__(self, cluster: ClusterRef, repository_id: str, clock: Clock) -> None:
        self._cluster = cluster
        self._clock = clock
        self._file = StateFile("base-backups", str(cluster), repository_id)

    @contextmanager
    def remembered(self, *, may_pause: bool) -> Iterator[None]:
        """Record how the block ends. With `may_pause`, raise in its place for an hour after a failure."""
        clock = self._clock
        last = self._file.read()
        if may_pause and abs(clock.now().timestamp() - last.get("failed", 0)) < PAUSE.total_seconds():
            command = Suggestion("backup", Flags(method="logs"), self._cluster.flags)
            raise RunFailed(
                f"the last base backup has failed ({last.get('code')}), and is tried again within an hour",
                hint=Hint("to try it now, and see the cause: ", command),
                code="logs.base_paused",
            )
        begun = clock.monotonic()
        try:
            yield
        except HastewardError as error:
            if clock.monotonic() - begun > _CHEAP_SECONDS and error.exit_code is not ExitCode.INTERRUPTED:
                self._write({"failed": clock.now().timestamp(), "code": error.code})
            raise
        if last:
            self._write({})

    def _write(self, record: dict[str, object]) -> None:
        with suppress(DependencyError):
            self._file.write(record)
