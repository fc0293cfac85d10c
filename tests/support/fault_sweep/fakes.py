"""Runs one point of the fault table on fakes: the whole command line, a virtual clock, no server."""

from __future__ import annotations

import contextlib
import gzip
import io
import signal
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path

from fault_sweep import points as table
from fault_sweep.toy import BODY, BOXES, OLD, PROGRAM, Server, SweepClock, SweepRepository, SweepToy
from fault_sweep.wire import Accident, WireKubernetes
from hasteward.app.front import World
from hasteward.cli.main import main
from hasteward.domain.errors import (
    DependencyError,
    HastewardError,
    PermissionDenied,
    RepositoryLocked,
    RepositoryMissing,
    RunFailed,
    WrongPassword,
)
from hasteward.ports.interruption import Stopped
from hasteward.ports.kubernetes import (
    LEASES,
    ApiConflict,
    ApiForbidden,
    ApiNotFound,
    ApiUnauthorized,
    ApiUnavailable,
)
from hasteward.testing import FakeEntryPoint, Killed

WHERE = ("-e", "toy", "-n", "db", "-c", "box", "--backups-path", "/nowhere/store")
PASSWORD = "open sesame"
ANY_API, ANY_STORE = "any call of the API", "any call of the store"


@dataclass
class Done:
    code: int
    err: str


#: Maps the table's repository calls to the fake repository's method and call number.
STORE_CALLS = {
    ("backup", "open"): ("open", 1),
    ("backup", "save"): ("save.write", 2),
    ("backup", "manifest"): ("save.commit", 1),
    ("backup", "commit"): ("save.commit", 2),
    ("restore", "open"): ("open", 1),
    ("restore", "snapshots"): ("snapshots", 1),
    ("restore", "manifest"): ("read_small", 1),
    ("restore", "read"): ("read.chunk", 2),
}
#: The same mapping for the moments at which signals are sent.
MOMENTS = {
    ("backup", "open"): ("open", 1),
    ("backup", "dump"): ("save.write", 3),
    ("backup", "manifest"): ("save.commit", 1),
    ("backup", "commit"): ("save.committed", 2),
    ("restore", "open"): ("open", 1),
    ("restore", "load"): ("read.chunk", 2),
    ("restore", "read"): ("read.chunk", 2),
    ("restore", "swap"): ("exec toyswap", 1),
}
API_CALLS = {
    "cluster.get": ("get boxes",),
    "lease.get": ("get leases",),
    "lease.take": ("create leases", "replace leases"),
    "lease.release": ("replace leases",),
}


TROUBLES: dict[str, tuple[type[HastewardError], str]] = {
    "missing": (DependencyError, "restic.missing"),
    "replaced": (DependencyError, "restic.version"),
    "timeout": (DependencyError, "restic.stalled"),
    "500": (DependencyError, "restic.stalled"),
    "403": (PermissionDenied, "restic.denied"),
    "no repository": (RepositoryMissing, ""),
    "wrong password": (WrongPassword, ""),
    "locked": (RepositoryLocked, ""),
}


def trouble(name: str) -> HastewardError:
    """The error that the restic adapter raises for this repository fault."""
    kind, code = TROUBLES.get(name, (RunFailed, "restic.failed"))
    return kind(f"the repository failed: {name}", code=code)


def api_error(code: int) -> HastewardError:
    """Return the error that the Kubernetes adapter raises for this HTTP status."""
    match code:
        case 401:
            return ApiUnauthorized("401")
        case 403:
            return ApiForbidden("403")
        case 404:
            return ApiNotFound("404")
        case 409:
            return ApiConflict("409")
        case _:
            return ApiUnavailable(str(code))


@dataclass
class SweepWorld:
    """A fully faked environment for a run, with one injected fault at a time."""

    folder: Path
    server: Server = field(default_factory=Server)
    clock: SweepClock = field(default_factory=SweepClock)
    counts: dict[str, int] = field(default_factory=dict)
    #: call name, call number, and the effect
    strikes: list[tuple[str, int, Callable[[], None]]] = field(default_factory=list)
    dead: HastewardError | Killed | None = None
    #: the original bytes of corrupted snapshots
    kept: dict[str, bytes] = field(default_factory=dict)
    #: how often the fault fired
    struck: int = 0

    def __post_init__(self) -> None:
        self.kubernetes = WireKubernetes(self.server, on_call=self._on_api_call)
        self.kubernetes.on_exec = self._on_exec
        self.kubernetes.add(BOXES, {"metadata": {"namespace": "db", "name": "box"}})
        self.repository = SweepRepository(on_call=self._on_repository_call)

    # -- running

    def run(self, verb: str) -> Done:
        extra = {"backup": (), "restore": ("--yes",), "export": ("-o", str(self.target), "--force")}[verb]
        out, err = io.StringIO(), io.StringIO()
        self.counts.clear()
        world = World(
            entry_points=lambda: [FakeEntryPoint("toy", SweepToy())],
            kubernetes=lambda _access: self.kubernetes,
            repository=lambda _request, _secret: self.repository,
            namespace_of=lambda _access: "",
            clock=lambda: self.clock,
        )
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
            try:
                code = main([verb, *WHERE, *extra], world)
            except Killed:
                code = table.KILLED
        self.clock.sleep(1)
        return Done(code, err.getvalue())

    @property
    def target(self) -> Path:
        return self.folder / "export.sql.gz"

    def exported(self) -> bytes | None:
        return gzip.decompress(self.target.read_bytes()) if self.target.exists() else None

    # -- the fault

    def _on_api_call(self, name: str) -> None:
        if name == "exec":
            return  # reported separately, with its command
        self._count(name)
        self._count(ANY_API)
        self._fail_if_dead()

    def _fail_if_dead(self) -> None:
        if isinstance(self.dead, HastewardError):
            self.struck += 1
            raise self.dead

    def _on_exec(self, command: str) -> None:
        calls = [f"exec {program}" for program in PROGRAM.values() if program in command]
        self._count(calls[0] if calls else "exec")
        self._count(ANY_API)
        self._fail_if_dead()
        accident = self.kubernetes.accident
        if accident and accident.match in command:
            self.struck += 1
        if any(program in command for program in self.server.dies):
            self.struck += 1

    def _on_repository_call(self, name: str) -> None:
        self._count(name)
        self._count(ANY_STORE)

    def _count(self, name: str) -> None:
        if isinstance(self.dead, Killed):
            raise self.dead
        self.counts[name] = self.counts.get(name, 0) + 1
        for call, nth, act in self.strikes:
            if call == name and nth in {0, self.counts[name]}:
                self.struck += 1
                act()

    def _inject(self, call: str, nth: int, act: Callable[[], None]) -> None:
        """Run `act` at the `nth` call of this name, or at every call if `nth` is 0."""
        self.strikes.append((call, nth, act))

    def arm(self, point: table.Point) -> None:
        """Inject the point's fault."""
        verb = "restore" if point.verb == "export" else point.verb
        match point.injection:
            case table.Frame(stream, channel, damage, place):
                self.kubernetes.accident = Accident(PROGRAM[stream], channel, damage, place, len(BODY))
            case table.Dies(status, lie):
                self.server.dies["toydump"] = status
                if lie:
                    self.kubernetes.accident = Accident("toydump", "status", "false")
            case table.Api(call, code):
                self._arm_api(call, api_error(code))
            case table.Store(call, what) if what in {"flip", "short", "lost"}:
                self._corrupt_backup(what)
            case table.Store(call, what):
                self._inject(*STORE_CALLS[verb, call], _raising(trouble(what)))
            case table.Signal(process, name, moment):
                self._arm_signal(verb, process, name, moment)
            case table.Clock(seconds, moment, asleep):
                self._inject(f"exec {PROGRAM[moment]}", 1, lambda: self._jump(seconds, asleep=asleep))
            case table.Gone(what, moment):
                self._arm_gone(what, moment)

    def fail_call(self, k: int, code: int | str) -> None:
        """Fail the k-th API call with status `code`, or the k-th repository call if `code` is `store`."""
        if code == "store":
            self._inject(ANY_STORE, k, _raising(trouble("full")))
        else:
            self._inject(ANY_API, k, _raising(api_error(int(code))))

    def _arm_api(self, call: str, error: HastewardError) -> None:
        if call.startswith("exec."):
            self._inject(f"exec {PROGRAM[call.removeprefix('exec.')]}", 0, _raising(error))
            return
        if call == "lease.take":
            nth = 1
        elif call == "lease.release":
            # An existing Lease is also taken with a replace, so the release is the second one.
            nth = 2 if self._lease_exists else 1
        else:
            nth = 0
        for name in API_CALLS[call]:
            self._inject(name, nth, _raising(error))

    @property
    def _lease_exists(self) -> bool:
        return any(title == LEASES.title for title, _, _ in self.kubernetes.objects)

    def _arm_signal(self, verb: str, process: str, name: str, moment: str) -> None:
        number = signal.Signals[name]
        if process in {"producer", "consumer"}:
            self.server.dies[PROGRAM[moment]] = 128 + number
        elif process != "hasteward":
            self._inject(*MOMENTS[verb, moment], _raising(trouble(f"killed by {name}")))
        elif name == "SIGKILL":
            self._inject(*MOMENTS[verb, moment], self._die)
        else:
            self._inject(*MOMENTS[verb, moment], _raising(Stopped(number)))

    def _die(self) -> None:
        self.dead = Killed("killed")
        raise self.dead

    def _jump(self, seconds: int, *, asleep: bool) -> None:
        self.clock.wall += timedelta(seconds=seconds)
        if asleep:
            self.clock.woke_after += seconds

    def _arm_gone(self, what: str, moment: str) -> None:
        if moment == "open":
            self.dead = ApiUnavailable("connection refused")
            return
        channel = "stdin" if moment == "load" else "stdout"
        gone: dict[str, HastewardError] = {
            "pod": ApiNotFound("the pod does not exist"),
            "api": ApiUnavailable("connection refused"),
        }
        if what == "container":
            self.server.dies[PROGRAM[moment]] = 137
            return
        self.kubernetes.accident = Accident(PROGRAM[moment], channel, "abort", "middle", len(BODY))
        if what in gone:
            error = gone[what]

            def fail_later_calls() -> None:
                # The exec itself starts; every later call fails with this error.
                self.strikes.append(("exec toyswap", 0, _raising(error)))
                if what == "api":
                    self.strikes += [(name, 0, _raising(error)) for name in API_CALLS["lease.release"]]

            self._inject(f"exec {PROGRAM[moment]}", 1, fail_later_calls)

    def _corrupt_backup(self, damage: str) -> None:
        """Corrupt the stored bytes of the latest data snapshot."""
        backup = next(snapshot for snapshot in self.repository.listed if snapshot.tags.type == "backup")
        self.struck += 1
        stored = bytearray(self.repository.files[backup.id])
        if damage == "flip":
            stored[len(stored) // 2] ^= 1
        elif damage == "short":
            del stored[-1:]
        else:
            self._inject("read", 0, _raising(RunFailed("a pack is missing")))
        self.kept[backup.id] = self.repository.files[backup.id]
        self.repository.files[backup.id] = bytes(stored)

    def disarm(self) -> None:
        """Remove the fault, but not its effects."""
        self.strikes.clear()
        self.server.dies.clear()
        self.kubernetes.accident = None
        self.dead = None
        self.repository.files |= self.kept
        # Let an unreleased Lease expire; in all other cases it must be free at once.
        if self.holder:
            self.clock.sleep(600)

    @property
    def holder(self) -> str:
        """The holder of the cluster's Lease, or an empty string if the Lease is free."""
        leases = [body for (title, _, _), body in self.kubernetes.objects.items() if title == LEASES.title]
        return str(leases[0]["spec"]["holderIdentity"]) if leases else ""

    def prepare_restore(self) -> None:
        """Prepare for a restore: take a proven backup, then damage the live data."""
        self.target.unlink(missing_ok=True)
        assert self.run("backup").code == 0
        self.server.live = OLD

    def all_proven_backups(self) -> list[bytes]:
        """The stored bytes of every proven snapshot."""
        from hasteward.domain.snapshots.listing import entries

        proven = [entry for entry in entries(self.repository.listed) if entry.proven]
        return [self.repository.files[entry.snapshot.id] for entry in proven]


def _raising(error: BaseException) -> Callable[[], None]:
    def act() -> None:
        raise error

    return act
