"""Show that tasks in this process are still running, and find out if another replica has died during a task.

The clocks of different machines are never compared. Times in which the API server does not respond do not
count, because other replicas cannot show then that they are alive.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection

from hasteward.domain.errors import HastewardError
from hasteward.ports.context import Clock
from hasteward_monitoring.scheduling.tasks import Task
from hasteward_operator.runners.task_records import TaskRecords

BEAT_SECONDS = 10.0
#: a task is dead if its object was the same in this many consecutive beats
_SILENT_BEATS = 4


class Heartbeats:
    """Sends and observes heartbeats. Call `beat` every `BEAT_SECONDS`, even if this replica does not lead."""

    def __init__(self, records: TaskRecords, clock: Clock) -> None:
        self._records = records
        self._clock = clock
        #: the version of each object, and in how many further beats it was the same
        self._versions: dict[str, tuple[str, int]] = {}
        self._is_waiting_for_replica = False

    def beat(self, running: Collection[Task]) -> bool:
        """Send a heartbeat for the tasks that run here, and observe the heartbeats of all tasks.

        Return True if the controller should be woken: since the last beat, `is_dead` was asked about a task
        that another replica still ran, and the answer may have changed. Never raises.
        """
        should_ask_again = self._is_waiting_for_replica
        self._is_waiting_for_replica = False
        with contextlib.suppress(HastewardError):
            for task in running:
                self._records.touch(task, self._clock.now())
        with contextlib.suppress(HastewardError):
            self._count_silent_beats()
        return should_ask_again

    def _count_silent_beats(self) -> None:
        """Count for each task's object in how many consecutive beats its version has not changed.

        Each heartbeat changes the version, so a high count means that the task's replica has died.
        """
        versions = {}
        for name, version in self._records.versions().items():
            previous_version, silent_beats = self._versions.get(name, ("", 0))
            silent_beats = silent_beats + 1 if version == previous_version else 0
            versions[name] = version, silent_beats
        self._versions = versions

    def is_dead(self, task: Task) -> bool:
        """Whether the replica that runs a task has died, judging by its missing heartbeats.

        If not, the next `beat` has the controller woken, so that it asks again.
        """
        _, silent_beats = self._versions.get(task.name, ("", 0))
        if silent_beats >= _SILENT_BEATS:
            return True
        self._is_waiting_for_replica = True
        return False
