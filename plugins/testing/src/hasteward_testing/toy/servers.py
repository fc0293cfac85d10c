"""The servers of the toy database. Each stores rows, one per line; replicas copy the primary."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field

from hasteward.ports.kubernetes import PodRef
from hasteward_testing.faults import no_fault
from hasteward_testing.streams import Result

#: the last line of a complete dump
END = b"-- the end\n"
ROWS = b"row\n" * 10 + END

Files = dict[str, bytes]


@dataclass(slots=True)
class ToyServers:
    """The servers, and the `files` of each pod: ``live`` is the data; other names belong to a restore or a
    repair.

    A `stopped` server does not answer, but its files can be read. A `hanging` one answers nothing until it
    was fenced. A `stubborn` one stops or hangs again after it was started. `on_run` is called with the name
    of every program before it runs, and may raise. `restores` is the record of restores.

    `ToyLogs` sets `on_commit`, which gets the live data before and after a change, and `print_log`.
    """

    files: dict[str, Files]
    stopped: set[str] = field(default_factory=set)
    hanging: set[str] = field(default_factory=set)
    stubborn: set[str] = field(default_factory=set)
    identity: str = "t1"
    fenced: Callable[[], Collection[str]] = tuple
    on_run: Callable[[str], None] = no_fault
    restores: str = ""
    on_commit: Callable[[bytes, bytes], None] | None = None
    print_log: Callable[[str], bytes] | None = None

    @property
    def primary(self) -> Files:
        """The files of the first member, which is the primary."""
        return next(iter(self.files.values()))

    @property
    def live(self) -> bytes:
        """The data that clients read."""
        return self.primary.get("live", b"")

    @live.setter
    def live(self, data: bytes) -> None:
        """Replace the data on the primary, and on every replica that was in sync with it."""
        before = self.live
        for files in self.files.values():
            if files.get("live", b"") == before:
                files["live"] = data
        if self.on_commit:
            self.on_commit(before, data)

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        """Simulate one of the toy database's programs in a pod, and return its output and exit status."""
        program, *arguments = argv
        self.on_run(program)
        if pod.name in self.hanging:
            if pod.name not in self.fenced():
                return _failed("it does not answer")
            self.hanging -= {pod.name} - self.stubborn  # The fence ends the hang, unless it is stubborn.
        files = self.files.setdefault(pod.name, {})
        if program == "toydump" and pod.name in self.stopped:
            return _failed("the server is down")
        if program == "toystart":
            self.stopped -= {pod.name} - self.stubborn
            return Result()
        if program == "toyrecord":
            (self.restores,) = arguments
            return Result()
        if program == "toydump" and arguments:
            lines = files["live"].splitlines(keepends=True)
            # The arguments are the tables to leave out.
            return Result(b"".join(line for line in lines if line.decode().split()[0] not in arguments))
        if program == "toylog" and self.print_log:
            return (
                _failed("the server is down")
                if pod.name in self.stopped
                else Result(self.print_log(pod.name))
            )
        output = self._read_only_outputs(pod.name, files).get(program)
        if output is not None:
            return Result(output)
        return _change_files(self, files, program, arguments, stdin)

    def _read_only_outputs(self, name: str, files: Files) -> dict[str, bytes]:
        """Return what each read-only program would print in the pod `name`, by program."""
        live = files.get("live", b"")
        return {
            "toylook": (b"down\n" if name in self.stopped else b"up\n") + live,
            "toywho": f"{self.identity} {len(live)}".encode(),
            "toydump": live,
            "toytar": live,
            "toyrestores": self.restores.encode(),
            "toylist": "\n".join(sorted(files)).encode(),
        }


def _change_files(
    servers: ToyServers, files: Files, program: str, arguments: list[str], stdin: bytes
) -> Result:
    """Simulate a program that changes the `files` of one pod. An unknown program or source file fails."""
    match program, arguments:
        case "env", _:  # the kit tests whether a scratch pod can reach anything; it cannot
            pass
        case "toyload", [target]:
            files[target] = stdin
        case "toydrop", [target]:
            files.pop(target, None)
        case "toymove", [source, target] if source in files:
            files[target] = files.pop(source)
        case "toyswap", [source, kept] if source in files:
            old = files["live"]
            new = files.pop(source)
            files[kept] = old
            if files is servers.primary:
                servers.live = new
            files["live"] = new
        case "toyadd", [source, kept] if source in files:
            files[kept] = files["live"]
            servers.live = files.pop(source) + files["live"]
        case "toywipe", kept:
            _wipe(files, keep_as=kept)
        case "toyclone", [source]:
            files["live"] = servers.files[source]["live"]
        case _:
            return _failed("no such thing")
    return Result()


def _wipe(files: Files, keep_as: list[str]) -> None:
    """Empty the live data, after copying it to each file in `keep_as`."""
    if files["live"]:  # A repeated wipe must not overwrite the kept data.
        for name in keep_as:
            files[name] = files["live"]
    files["live"] = b""


def _failed(why: str) -> Result:
    return Result(stderr=why.encode(), exit_status=1)
