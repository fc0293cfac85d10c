"""An in-memory host without Kubernetes, as for ``--via``."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from hasteward.domain.errors import ProgramMissing, Refused
from hasteward.ports.host import HostRef
from hasteward.ports.kubernetes import ExecStream
from hasteward.ports.site import JournalConflict
from hasteward_testing.faults import no_fault
from hasteward_testing.streams import FakeExec, Result, StreamFault, fault_of
from hasteward_via.journal_files import JournalFiles
from hasteward_via.processes import HostProcesses

#: in the scripts that create and remove the folder of a scratch server
_SCRATCH_FOLDER = "hasteward-scratch."
#: called with the host, the command without its wrapper, and all of stdin; raises FileNotFoundError if the
#: program of the host's prefix does not exist
HostProgram = Callable[[HostRef, Sequence[str], bytes], Result]


@dataclass(slots=True)
class FakeHost:
    """Implements `Host`. `program` answers every command, like in a pod of `FakeKubernetes`.

    `place` is the host that a `World` uses. `on_call` is called with the name of every call (``host.run``,
    ``host.lock``, ``host.journal.write``, ``exec.receive``) and may raise; `faults` break streams. `locked`
    are the hosts that are locked now. If the client disconnects, the process sees a normal end of file, as
    with docker or ssh. `journals` has the journals of repairs by file name, in place of the state folder.

    With `real_scratch`, the scratch server of `on_this_machine` really runs, for `DrillConformance`.
    """

    program: HostProgram
    place: HostRef = field(default_factory=HostRef)
    on_call: Callable[[str], None] = no_fault
    faults: list[StreamFault] = field(default_factory=list)
    locked: set[HostRef] = field(default_factory=set)
    execs: int = 0
    real_scratch: bool = False
    journals: dict[str, bytes] = field(default_factory=dict)
    _readers: list[tuple[HostRef, str]] = field(default_factory=list, init=False)

    @property
    def journal_files(self) -> JournalFiles:
        """The way in which a repair reads and writes `journals`."""
        return _JournalsInMemory(self)

    @contextlib.contextmanager
    def run(self, host: HostRef, argv: Sequence[str], *, stall_seconds: float) -> Iterator[ExecStream]:
        """Run the command with the fake `program`, and yield its stream with any matching fault applied."""
        self.on_call("host.run")
        assert stall_seconds > 0
        if self.real_scratch and (host.scratch or any(_SCRATCH_FOLDER in argument for argument in argv)):
            with HostProcesses(os.environ, Path(os.devnull)).run(
                host, argv, stall_seconds=stall_seconds
            ) as real:
                yield real
            return
        self.execs += 1
        fault = fault_of(self.faults, argv, self.execs)
        stream = FakeExec(self._run_program, host, argv, stdin=True, fault=fault, on_call=self.on_call)
        try:
            yield stream
        finally:
            stream.leave()

    @contextlib.contextmanager
    def lock(self, host: HostRef) -> Iterator[None]:
        """Hold the host's lock during the ``with`` block. Raises Refused if another run has it."""
        self.on_call("host.lock")
        if host in self.locked and not self._may_share_lock(host):
            raise Refused(f"another run of hasteward is working on {host}", code="lock.held")
        self.locked.add(host)
        self._readers.append((host, host.reader))
        try:
            yield
        finally:
            self._readers.remove((host, host.reader))
            if all(locked_host != host for locked_host, _ in self._readers):
                self.locked.discard(host)

    def _may_share_lock(self, host: HostRef) -> bool:
        """Whether the new run and all holders of the lock only read, each under a different `reader` name."""
        holders = [reader for locked_host, reader in self._readers if locked_host == host]
        if not host.reader or not holders:
            return False
        return all(holders) and host.reader not in holders

    def _run_program(self, host: HostRef, argv: Sequence[str], stdin: bytes) -> Result:
        """Call `program`. A missing executable raises DependencyError, as it does on a real host."""
        try:
            return self.program(host, argv, stdin)
        except FileNotFoundError as error:
            raise ProgramMissing(f"{error.filename} cannot be started", code="via.program") from error


@dataclass(frozen=True, slots=True)
class _JournalsInMemory:
    """Implements `JournalFiles` in `FakeHost.journals`. Every access is a call that can fail or be killed."""

    host: FakeHost

    def path(self, name: str) -> str:
        return f"/state/hasteward/journals/{name}"

    def require_writable(self) -> None:
        self.host.on_call("host.journal.check")

    def read(self, name: str) -> bytes | None:
        self.host.on_call("host.journal.read")
        return self.host.journals.get(name)

    def write(self, name: str, content: bytes, *, expected: Collection[bytes | None]) -> None:
        self.host.on_call("host.journal.write")
        if self.host.journals.get(name) not in expected:
            raise JournalConflict
        self.host.journals[name] = content

    def remove(self, name: str) -> None:
        self.host.on_call("host.journal.remove")
        self.host.journals.pop(name, None)
