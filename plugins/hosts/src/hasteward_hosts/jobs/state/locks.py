"""Keep two processes on this machine from running the same job of a file."""

from __future__ import annotations

import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager

from hasteward.domain.errors import Refused
from hasteward.ports.host import Host, HostRef


class JobLocks:
    """The locks of the jobs of `file`. Runs that share this object share its locks."""

    def __init__(self, host: Host, file: str) -> None:
        self._host = host
        self._file = file
        self._guard = threading.Lock()
        #: by job name, how many threads use its lock, and the stack whose closing releases that lock
        self._users: Counter[str] = Counter()
        self._held: dict[str, ExitStack] = {}

    @contextmanager
    def held(self, name: str) -> Iterator[None]:
        """Lock the job during the block, or raise Refused if another process has locked it.

        Threads of this process share the lock, and the last to leave releases it.
        """
        job = HostRef(("hasteward", "run", self._file, name), f"the job {name} of {self._file}")
        with self._guard:
            if not self._users[name]:
                stack = ExitStack()
                stack.enter_context(self._host.lock(job))
                self._held[name] = stack
            self._users[name] += 1
        try:
            yield
        finally:
            with self._guard:
                self._users[name] -= 1
                if not self._users[name]:
                    self._held.pop(name).close()

    def schedule_held(self) -> AbstractContextManager[None]:
        """Lock the file's schedule during the block, or raise Refused if another ``run --due`` has it."""
        return self._host.lock(HostRef(("hasteward", "run", self._file), f"the schedule of {self._file}"))

    def service_held(self) -> AbstractContextManager[None]:
        """Mark the file as run by ``serve --local`` during the block, or raise Refused if it is already."""
        return self._host.lock(HostRef(("hasteward", "serve", self._file), f"the service of {self._file}"))

    def is_served(self) -> bool:
        """Whether a ``serve --local`` of this user runs the file."""
        try:
            with self.service_held():
                return False
        except Refused:
            return True

    def is_taken(self, name: str) -> bool:
        """Whether another process has locked the job."""
        return self.refusal(name) is not None

    def refusal(self, name: str) -> Refused | None:
        """Try the job's lock, and return the error if another process holds it, otherwise None."""
        try:
            with self.held(name):
                return None
        except Refused as error:
            return error
