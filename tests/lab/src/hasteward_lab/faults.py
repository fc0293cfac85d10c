"""Injectable API faults: which calls they match, how often they fire, and their effect."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import asdict, dataclass, fields
from typing import Any, Literal, get_args

from hasteward_lab.damage import DAMAGES, PLACES

Kind = Literal[
    "cut",
    "stall",
    "false-success",
    "no-status",
    "flip",
    "orphan",
    "frames",
    "exit",
    "http",
    "delay",
    "forbid",
    "watch-drop",
    "watch-blackhole",
    "unschedulable",
]
Stream = Literal["stdout", "stdin", "stderr", "status", "close"]
STREAM_KINDS: tuple[Kind, ...] = (
    "cut",
    "stall",
    "false-success",
    "no-status",
    "flip",
    "orphan",
    "frames",
    "exit",
)
WATCH_KINDS: tuple[Kind, ...] = ("watch-drop", "watch-blackhole")


@dataclass(frozen=True)
class Call:
    """One call as the API server sees it."""

    user: str
    verb: str
    resource: str
    subresource: str = ""
    namespace: str = ""
    name: str = ""
    command: str = ""


@dataclass(frozen=True)
class Fault:
    """An injected fault.

    Empty matchers match everything. As in a Role, a `resource` without a `subresource` does not match its
    subresources; `*` matches all of them. `nth` counts the matching calls from 1; 0 hits all.

    - `cut`: the TCP connection is reset after `after` bytes of `stream` of an exec.
    - `stall`: no byte of `stream` moves any more after `after` bytes; the connection stays.
    - `false-success`: after `after` bytes of `stream` the server says Success and closes with 1000, and the
      process stays, waiting on its open stdin (containerd killed); below v5 as `cut`.
    - `no-status`: all data comes, then `seconds` of silence and close 1000 without a status.
    - `flip`: one bit of the byte at offset `after` of `stream` is wrong.
    - `orphan`: as `cut`, and the process stays for ever, waiting on its open stdin (kubelet killed).
    - `frames`: the `place` frame of `stream` (or its close) suffers `damage` (see `hasteward_lab.damage`);
      output is buffered until the process exits. On stdin, the byte at `after` is sent twice (`duplicate`)
      or lost (`missing`), or is followed by a disconnect (`cut`) or a Success status (`false`).
    - `exit`: the program that starts with `command` is replaced by one that writes `after` bytes and
      exits with `code`; with `damage` set to `false`, the server reports Success anyway.
    - `http`: the call is answered with `code` (an exec: instead of the upgrade).
    - `delay`: the call waits `seconds` first.
    - `forbid`: the call gets 403, and access reviews deny it too.
    - `watch-drop`: a watch loses its connection after `after` events and `seconds`; with `nth` 0 the
      watches that are already open as well.
    - `watch-blackhole`: no event comes any more after `after` of them, for `seconds` (0: for ever).
    - `unschedulable`: pods whose name begins with `name` find no node.
    """

    kind: Kind
    command: str = ""
    user: str = ""
    verb: str = ""
    resource: str = ""
    subresource: str = ""
    name: str = ""
    nth: int = 0
    after: int = 0
    stream: Stream = "stdout"
    code: int = 500
    seconds: float = 0.0
    damage: str = ""
    place: str = "middle"

    def __post_init__(self) -> None:
        if self.kind not in get_args(Kind):
            raise ValueError(f"unknown kind of fault: {self.kind!r}")
        if self.stream not in get_args(Stream):
            raise ValueError(f"unknown stream: {self.stream!r}")
        if self.damage and self.damage not in DAMAGES:
            raise ValueError(f"unknown damage: {self.damage!r}")
        if self.place not in PLACES:
            raise ValueError(f"unknown place: {self.place!r}")

    @classmethod
    def from_json(cls, data: dict[str, Any]) -> Fault:
        """Read a fault from JSON; raise ValueError for unknown fields."""
        unknown = set(data) - {field.name for field in fields(cls)}
        if unknown:
            raise ValueError(f"unknown fields: {', '.join(sorted(unknown))}")
        return cls(**data)

    def to_json(self) -> dict[str, Any]:
        """Return the fault as a JSON object."""
        return asdict(self)

    def matches(self, call: Call) -> bool:
        """Return whether the fault applies to this call. An empty matcher matches everything."""
        if (self.kind in STREAM_KINDS or self.command) and call.subresource != "exec":
            return False
        pairs = (
            (self.user, call.user),
            (self.verb, call.verb),
            (self.resource, call.resource),
            (self.name, call.name),
        )
        if self.kind in WATCH_KINDS and call.verb != "watch":
            return False
        if not self._matches_subresource(call.subresource):
            return False
        return self.command in call.command and all(wanted in {"", got} for wanted, got in pairs)

    def _matches_subresource(self, subresource: str) -> bool:
        """Return whether the fault applies to a call's subresource ("" for the resource itself).

        As in a Role, naming only a resource excludes its subresources. Exec faults are the exception: they
        imply the subresource `exec`.
        """
        if self.subresource:
            return self.subresource in {"*", subresource}
        if not subresource or not self.resource:
            return True
        return self.kind in STREAM_KINDS or bool(self.command)


class FaultTable:
    """The active faults, and how many calls each has matched."""

    def __init__(self) -> None:
        self._faults: list[Fault] = []
        self._match_counts: list[int] = []
        self._listeners: list[Callable[[Fault], None]] = []

    def add(self, fault: Fault) -> None:
        """Activate a fault."""
        self._faults.append(fault)
        self._match_counts.append(0)
        for listener in list(self._listeners):
            listener(fault)

    def tell(self, listener: Callable[[Fault], None]) -> None:
        """Register a listener for faults that are added later."""
        self._listeners.append(listener)

    def forget(self, listener: Callable[[Fault], None]) -> None:
        """Unregister a listener."""
        if listener in self._listeners:
            self._listeners.remove(listener)

    def unschedulable(self, pod: str) -> bool:
        """Return whether a fault makes this pod unschedulable."""
        return any(fault.kind == "unschedulable" and pod.startswith(fault.name) for fault in self._faults)

    def clear(self) -> None:
        """Remove all faults; streams that already stall stay stalled."""
        self._faults.clear()
        self._match_counts.clear()

    def listing(self) -> list[dict[str, Any]]:
        """Return the active faults as JSON objects, with their match counts in `met`."""
        pairs = zip(self._faults, self._match_counts, strict=True)
        return [{**fault.to_json(), "met": met} for fault, met in pairs]

    def take(self, call: Call, *kinds: Kind) -> Fault | None:
        """Count the call on every matching fault, and return the first one that fires."""
        fired: Fault | None = None
        for index, fault in enumerate(self._faults):
            if fault.kind not in kinds or not fault.matches(call):
                continue
            self._match_counts[index] += 1
            if fired is None and fault.nth in {0, self._match_counts[index]}:
                fired = fault
        return fired

    def forbids(self, call: Call) -> bool:
        """Return whether a `forbid` fault matches the call, without counting the match."""
        return any(fault.kind == "forbid" and fault.matches(call) for fault in self._faults)
