"""Show that tasks in this process are still running, and find out if another replica has died during a task.

The clocks of different machines are never compared. Times in which the API server does not respond do not
count, because other replicas cannot show then that they are alive.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection

from hasteward.builtin.operator.task_records import TaskRecords
from hasteward.domain.errors import HastewardError
from hasteward.ports.context import Clock
from hasteward.scheduling.tasks import Task

BEAT_SECONDS = 10.0
#: a task is dead if its object was the same in this many consecutive beats
_SILENT_BEATS = 4


class Heartbeats:
    """Call `beat` every `BEAT_SECONDS`, also while this replica is not the leader."""

    def __init__(self, records: TaskRecords, clock: Clock) -> None:
        self._records = records
        self._clock = clock
        #: the version of each object, and in how many further beats it was the same
        self._versions: dict[str, tuple[str, int]] = {}
        self._asked = False

    def beat(self, running: Collection[Task]) -> bool:
        """Change the objects of the tasks that are running here, and look at all objects.

        Returns whether `is_dead` was called since the last beat for a task that is alive. Never raises.
        """
        asked, self._asked = self._asked, False
        with contextlib.suppress(HastewardError):
            for task in running:
                self._records.touch(task, self._clock.now())
        with contextlib.suppress(HastewardError):
            before = self._versions
            self._versions = {
                name: (version, before[name][1] + 1 if before.get(name, ("", 0))[0] == version else 0)
                for name, version in self._records.versions().items()
            }
        return asked

    def is_dead(self, task: Task) -> bool:
        """Whether the replica that runs a task has died."""
        _, beats = self._versions.get(task.name, ("", 0))
        dead = beats >= _SILENT_BEATS
        self._asked |= not dead
        return dead
