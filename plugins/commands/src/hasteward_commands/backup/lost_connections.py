"""Remembers on this machine at which tables backups have lost their connection since the last success."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from datetime import timedelta

from hasteward.app.state import StateFile
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError
from hasteward.domain.lost_connection import ConnectionLost, with_loss
from hasteward.domain.snapshots.selection import Selection
from hasteward.ports.context import Clock

#: within this time after a loss, the failed job is retried
_RETRY_PERIOD = timedelta(hours=1)


class LostConnections:
    """The losses of a cluster's backups with one selection.

    A Job keeps no files, so the operator remembers its losses, and passes their tables as `known_ids`.
    """

    def __init__(
        self, cluster: ClusterRef, selection: Selection, clock: Clock, known_ids: Sequence[str] = ()
    ) -> None:
        self._file = StateFile("lost-connections", str(cluster), selection.backup_command(""))
        self._stored = self._file.read()
        self._clock = clock
        self._known_ids = known_ids

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Record a loss in the block, and blame its table if an earlier backup was lost there too."""
        try:
            yield
        except ConnectionLost as lost:
            table_ids = [*self._stored.get("tables", ()), *self._known_ids]
            is_repeated = lost.table_id in table_ids
            self._write(
                {
                    "tables": with_loss(table_ids, lost.table_id),
                    "blamed": is_repeated,
                    "time": self._clock.now().timestamp(),
                }
            )
            if is_repeated:
                raise lost.blamed() from lost
            raise

    def forget(self) -> None:
        """Forget the losses, because a backup has read all tables."""
        if self._stored:
            self._write({})

    def forbids_extra_backup(self) -> bool:
        """Return whether an unscheduled backup might make the server crash a third time.

        That is so if a table is blamed already, or if the failed backup is about to be retried.
        """
        seconds_since = self._clock.now().timestamp() - self._stored.get("time", 0)
        is_awaiting_retry = abs(seconds_since) < _RETRY_PERIOD.total_seconds()
        return bool(self._known_ids or self._stored.get("blamed") or is_awaiting_retry)

    def _write(self, document: object) -> None:
        # A state folder that cannot be written must not hide the result of the backup.
        with suppress(DependencyError):
            self._file.write(document)
