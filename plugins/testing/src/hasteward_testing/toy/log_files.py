"""The log files of the toy database's servers, and the accidents that a test can let happen to them.

Each line of a file is an event: ``SECONDS KIND TEXT``. A file begins with ``open``, and ends with ``close``
unless its server has crashed. ``add`` puts rows before the others, and ``set`` replaces all rows.
"""

from __future__ import annotations

import copy
import itertools
import json
from typing import NamedTuple

from hasteward_testing.clock import VirtualClock
from hasteward_testing.toy.servers import END, ToyServers


class ToyVolume(NamedTuple):
    """A copy of all that the servers store."""

    rows: bytes
    files: dict[str, dict[str, str]]
    identity: str
    restores: str


class ToyLogs:
    """Logs every change of the `servers`' live data. Each action of a test takes a virtual second.

    `files` has the log of each pod, oldest file first. Without `has_members`, only the first pod has a log,
    like a single server. Set `is_off` or `is_filtered` to keep changes out of the logs.
    """

    def __init__(self, servers: ToyServers, clock: VirtualClock, *, has_members: bool = False) -> None:
        self.servers = servers
        self.clock = clock
        self.has_members = has_members
        self.is_off = False
        self.is_filtered = False
        pods = list(servers.files)
        self.files: dict[str, dict[str, str]] = {pod: {} for pod in (pods if has_members else pods[:1])}
        self._serials = itertools.count(1)
        self._boots = 0
        servers.on_commit = self._log_commit
        servers.print_log = self._print
        self.reset()

    def write(self, count: int = 1) -> None:
        """Commit so many transactions, each of which adds a row that no other one does."""
        for _ in range(count):
            self.clock.sleep(1)
            self.servers.live = f"row {next(self._serials)}\n".encode() + self.servers.live

    def rotate(self) -> None:
        """Close the current file and open the next."""
        self._append("close")
        self._open_next()

    def restart(self) -> None:
        """Stop and start the servers cleanly, which also opens the next file."""
        self._boots += 1
        self.rotate()

    def crash(self, lost_events: int = 0) -> None:
        """Open the next file without closing the current one, which loses its last events. The rows stay."""
        self._boots += 1
        for files in self.files.values():
            opening, *events = files[max(files)].splitlines(keepends=True)
            files[max(files)] = opening + "".join(events[: max(0, len(events) - lost_events)])
        self._open_next()

    def damage(self) -> None:
        """Note in the log that a change could not be logged."""
        self._append("incident")

    def purge(self) -> None:
        """Remove all files but the current one."""
        for files in self.files.values():
            for name in list(files)[:-1]:
                del files[name]

    def reset(self) -> None:
        """Remove all files, and begin again with the first name."""
        for files in self.files.values():
            files.clear()
        self._open_next()

    def lose(self, pod: str) -> None:
        """Take a member's log away for good."""
        del self.files[pod]

    def replace(self) -> None:
        """Put new servers in the place of these. They have another identity, and no rows."""
        self.servers.identity = f"new{next(self._serials)}"
        self.servers.restores = ""
        self.servers.live = END
        self.reset()

    def copy_volume(self) -> ToyVolume:
        """Return a copy for `roll_back`."""
        servers = self.servers
        return ToyVolume(servers.live, copy.deepcopy(self.files), servers.identity, servers.restores)

    def roll_back(self, volume: ToyVolume) -> None:
        """Start the servers on an earlier copy of their volumes."""
        self._boots += 1
        self.servers.identity = volume.identity
        self.servers.restores = volume.restores
        self.servers.live = volume.rows
        self.files = copy.deepcopy(volume.files)
        self._open_next()

    def _log_commit(self, before: bytes, after: bytes) -> None:
        if self.is_off or self.is_filtered:
            return
        if after.endswith(before):
            self._append("add", after.removesuffix(before).hex())
        else:
            self._append("set", after.hex())

    def _open_next(self) -> None:
        self.clock.sleep(1)
        for files in self.files.values():
            number = int(max(files, default="log.0").removeprefix("log.")) + 1
            files[f"log.{number:04}"] = self._event("open", str(next(self._serials)))

    def _append(self, kind: str, text: str = "-") -> None:
        for files in self.files.values():
            files[max(files)] += self._event(kind, text)

    def _event(self, kind: str, text: str) -> str:
        return f"{int(self.clock.now().timestamp())} {kind} {text}\n"

    def _print(self, pod: str) -> bytes:
        """Return the output of the program ``toylog`` in a pod."""
        state = {
            "now": int(self.clock.now().timestamp()),
            "identity": self.servers.identity,
            "boot": f"{self.servers.identity}-{self._boots}",
            "is_member": self.has_members,
            "is_filtered": self.is_filtered,
            "files": {} if self.is_off else self.files.get(pod, {}),
        }
        return json.dumps(state).encode()
