"""The table of faults for backup, restore and export.

`tests/core/pipelines/test_fault_sweep.py` runs it on fakes, `tests/scenarios/test_fault_sweep.py` on the lab.
Each point names a fault and the acceptable exit codes; the drivers assert the invariants that all share.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import product

KILLED = -9
#: exit codes
FAILED = 1
DEPENDENCY = 4
NO_REPOSITORY = 10
LOCKED = 11
WRONG_PASSWORD = 12
REFUSED = 21
UNPROVEN = 22
STOPPED = 130


@dataclass(frozen=True, slots=True)
class Frame:
    """Damage to the frames of the exec named `stream`: see `hasteward_lab.damage`."""

    stream: str
    channel: str
    damage: str
    place: str = "middle"


@dataclass(frozen=True, slots=True)
class Dies:
    """The dump program writes something and ends with `status`; with `lie` the server calls it Success."""

    status: int
    lie: bool = False


@dataclass(frozen=True, slots=True)
class Api:
    """A call of the API is answered with `code`."""

    call: str
    code: int


@dataclass(frozen=True, slots=True)
class Store:
    """A repository call fails with `trouble`."""

    call: str
    trouble: str


@dataclass(frozen=True, slots=True)
class Signal:
    """`process` gets `signal` at `moment`."""

    process: str
    signal: str
    moment: str


@dataclass(frozen=True, slots=True)
class Clock:
    """At `moment` the wall clock jumps by `seconds`; `asleep` simulates a suspend of that length."""

    seconds: int
    moment: str
    asleep: bool = False


@dataclass(frozen=True, slots=True)
class Gone:
    """`what` goes away at `moment`."""

    what: str
    moment: str


Injection = Frame | Dies | Api | Store | Signal | Clock | Gone


@dataclass(frozen=True, slots=True)
class Point:
    """One fault: the command, the injection, and the acceptable exit codes."""

    verb: str
    injection: Injection
    exits: frozenset[int]

    @property
    def id(self) -> str:
        """``verb/what/details``."""
        values = [getattr(self.injection, name) for name in self.injection.__slots__]
        words = (str(value).lower().replace(" ", "-") for value in values)
        return "/".join([self.verb, type(self.injection).__name__.lower(), *words])


ALL_PLACES = ("first", "middle", "last")
CUTS = ("cut", "abort")
LOSSES = (*CUTS, "stall")


def _points(verb: str, injections: Iterable[Injection], *exits: int) -> Iterator[Point]:
    return (Point(verb, injection, frozenset(exits)) for injection in injections)


def _frames(stream: str, channel: str, damages: Iterable[str], places: Iterable[str]) -> list[Injection]:
    return [Frame(stream, channel, damage, place) for damage, place in product(damages, places)]


def _exec_faults(verb: str, stream: str) -> Iterator[Point]:
    """Faults in the stderr, status and close frames, which every exec has."""
    for channel in ("stderr", "status"):
        yield from _points(verb, _frames(stream, channel, CUTS, ["middle"]), DEPENDENCY)
        yield from _points(verb, _frames(stream, channel, ("stall",), ["middle"]), UNPROVEN)
    # Damage to stderr loses no data.
    yield from _points(
        verb, _frames(stream, "stderr", ("flip", "duplicate", "missing", "early", "late"), ["middle"]), 0
    )
    yield from _points(verb, _frames(stream, "stderr", ("false",), ["middle"]), UNPROVEN)
    # A status that is unreadable, or comes after the close frame, is a connection that ended without one.
    yield from _points(verb, _frames(stream, "status", ("flip",), ALL_PLACES), DEPENDENCY, UNPROVEN)
    yield from _points(verb, _frames(stream, "status", ("missing", "late"), ["middle"]), DEPENDENCY)
    yield from _points(verb, _frames(stream, "status", ("early",), ["middle"]), UNPROVEN)
    yield from _points(verb, _frames(stream, "status", ("duplicate", "false"), ["middle"]), 0)
    # The close frame comes after all data and the status.
    close_damages = (*LOSSES, "flip", "duplicate", "missing", "late", "false")
    yield from _points(verb, _frames(stream, "close", close_damages, ["middle"]), 0)
    yield from _points(verb, _frames(stream, "close", ("early",), ["middle"]), DEPENDENCY)


def _dump_faults() -> Iterator[Point]:
    yield from _points("backup", _frames("dump", "stdout", CUTS, ALL_PLACES), DEPENDENCY)
    damages = ("stall", "flip", "duplicate", "missing", "false", "late")
    yield from _points("backup", _frames("dump", "stdout", damages, ALL_PLACES), UNPROVEN)
    yield from _points("backup", _frames("dump", "stdout", ("early",), ALL_PLACES[1:]), UNPROVEN)
    yield from _exec_faults("backup", "dump")
    codes = (1, 2, 3, 64, 100, 126, 127, 129, 130, 134, 137, 139, 141, 143)
    yield from _points("backup", [Dies(code) for code in codes], FAILED)
    yield from _points("backup", [Dies(code, lie=True) for code in (1, 137)], FAILED)


def _load_faults() -> Iterator[Point]:
    yield from _points("restore", _frames("load", "stdin", CUTS, ALL_PLACES), DEPENDENCY)
    yield from _points("restore", _frames("load", "stdout", CUTS, ["middle"]), DEPENDENCY)
    damages = ("stall", "flip", "duplicate", "missing", "false")
    yield from _points("restore", _frames("load", "stdin", damages, ALL_PLACES), FAILED, UNPROVEN)
    stdout_damages = ("stall", "flip", "duplicate", "missing", "late", "false")
    yield from _points("restore", _frames("load", "stdout", stdout_damages, ["middle"]), UNPROVEN)
    yield from _exec_faults("restore", "load")
    # If the swap's answer is lost, the new or the old data is live; the engine may find out which.
    for channel in ("stdout", "status"):
        injections = _frames("swap", channel, (*LOSSES, "flip", "missing"), ["middle"])
        yield from _points("restore", injections, 0, FAILED, DEPENDENCY, UNPROVEN)


def _api_faults() -> Iterator[Point]:
    reads = ("cluster.get", "lease.get")
    codes = (401, 403, 409, 429, 500, 503)
    for verb, streams in (("backup", ("dump",)), ("restore", ("load", "swap"))):
        yield from _points(verb, [Api(*pair) for pair in product(reads, codes)], FAILED, DEPENDENCY, REFUSED)
        for code in codes:
            # the real client sends a throttled write again; the fake one does not
            take_exits = {409: (REFUSED,), 429: (0, DEPENDENCY)}.get(code, (DEPENDENCY,))
            yield from _points(verb, [Api("lease.take", code)], *take_exits)
            # Releasing the Lease comes after the work; a failure only makes the next run wait.
            yield from _points(verb, [Api("lease.release", code)], 0)
            for stream in streams:
                yield from _points(verb, [Api(f"exec.{stream}", code)], FAILED, DEPENDENCY)


_OPEN = {
    "missing": (DEPENDENCY,),
    "replaced": (DEPENDENCY,),
    "killed": (FAILED,),
    "timeout": (DEPENDENCY,),
    "500": (DEPENDENCY,),
    "403": (DEPENDENCY,),
    "no repository": (NO_REPOSITORY,),
    "wrong password": (WRONG_PASSWORD,),
}
_READING = {"killed": (FAILED,), "timeout": (DEPENDENCY,), "500": (DEPENDENCY,), "403": (DEPENDENCY,)}
_SAVING = _READING | {"full": (FAILED, DEPENDENCY)}
_CORRUPTED = {
    "flip": (FAILED, UNPROVEN),
    "short": (FAILED, UNPROVEN),
    "lost": (FAILED, UNPROVEN),
}
#: The repository calls of each command, and their possible faults.
STORE_TROUBLES = {
    "backup": {
        "open": _OPEN,
        "save": _SAVING | {"locked": (LOCKED,)},
        "manifest": _SAVING,
        "commit": _SAVING,
    },
    "restore": {"open": _OPEN, "snapshots": _READING, "manifest": _READING, "read": _READING | _CORRUPTED},
    "export": {"open": _OPEN, "snapshots": _READING, "manifest": _READING, "read": _READING | _CORRUPTED},
}


def _repository_faults() -> Iterator[Point]:
    for verb, calls in STORE_TROUBLES.items():
        for call, troubles in calls.items():
            for trouble, exits in troubles.items():
                yield from _points(verb, [Store(call, trouble)], *exits)


#: The processes that are running at each moment of a command.
RUNNING_PROCESSES = {
    ("backup", "open"): ("hasteward",),
    ("backup", "dump"): ("hasteward", "restic", "helper", "producer"),
    ("backup", "manifest"): ("hasteward", "restic", "helper"),
    ("backup", "commit"): ("hasteward", "restic"),
    ("restore", "open"): ("hasteward",),
    ("restore", "load"): ("hasteward", "restic", "consumer"),
    ("restore", "swap"): ("hasteward",),
    ("export", "open"): ("hasteward",),
    ("export", "read"): ("hasteward", "restic"),
}


def _signal_faults() -> Iterator[Point]:
    for (verb, moment), processes in RUNNING_PROCESSES.items():
        for process, name in product(processes, ("SIGINT", "SIGTERM", "SIGKILL")):
            if process == "hasteward":
                exits: tuple[int, ...] = (KILLED if name == "SIGKILL" else STOPPED,)
            else:
                exits = (FAILED, DEPENDENCY, UNPROVEN)
            yield from _points(verb, [Signal(process, name, moment)], *exits)


def _clock_faults() -> Iterator[Point]:
    day, hour = 86400, 3600
    for verb, moment in (("backup", "dump"), ("restore", "load")):
        jumps: list[Injection] = [Clock(seconds, moment) for seconds in (day, -day, hour, -hour)]
        yield from _points(verb, jumps, 0)
    # If another run took the Lease meanwhile, a backup may still finish, but a restore must not swap.
    yield from _points("backup", [Clock(120, "dump", asleep=True)], 0)
    yield from _points("restore", [Clock(120, "load", asleep=True)], REFUSED)


def _outages() -> Iterator[Point]:
    for verb, moment in (("backup", "dump"), ("restore", "load")):
        for what in ("pod", "container", "kubelet", "api"):
            yield from _points(verb, [Gone(what, moment)], FAILED, DEPENDENCY, UNPROVEN)
        yield from _points(verb, [Gone("api", "open")], DEPENDENCY)


POINTS: tuple[Point, ...] = (
    *_dump_faults(),
    *_load_faults(),
    *_api_faults(),
    *_repository_faults(),
    *_signal_faults(),
    *_clock_faults(),
    *_outages(),
)
