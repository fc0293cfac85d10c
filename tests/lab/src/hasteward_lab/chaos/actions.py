"""The actions of `hasteward lab break`: help text, arguments, undo and implementation.

The command's help is built from this module, so it must stay cheap to import.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, fields
from typing import TYPE_CHECKING, Any, get_args

from hasteward_lab.faults import Fault, Kind, Stream

if TYPE_CHECKING:
    from hasteward_lab.lab import Lab

Call = Callable[["Lab", dict[str, Any]], Any]


@dataclass(frozen=True)
class Argument:
    """One argument of an action: positional, or an option when its name begins with `--`."""

    name: str
    text: str
    kind: Callable[[str], Any] = str
    default: Any = None
    many: bool = False
    choices: tuple[str, ...] = ()

    @property
    def flag(self) -> bool:
        """Whether the argument is a switch without a value."""
        return self.kind is bool


@dataclass(frozen=True)
class Action:
    """An action that injects a fault or undoes one."""

    name: str
    text: str
    call: Call
    arguments: tuple[Argument, ...] = ()
    undo: str = ""


POD = Argument("pod", "the pod")
_FAULT_FIELDS = {field.name: field for field in fields(Fault) if field.name not in {"kind", "stream"}}
_FAULT_HELP = {
    "command": "only execs whose command contains this",
    "user": "only calls of this user",
    "verb": "only this verb (get, list, watch, create, update, patch, delete)",
    "resource": "only this resource (pods, clusters ...); without --subresource not its subresources",
    "subresource": "only this subresource (exec, log, status ...; * for all)",
    "name": "only the object of this name",
    "nth": "only the k-th matching call, from 1 (default: every)",
    "after": "let so many bytes of the stream pass first",
    "code": "the status code of the answer (401, 403, 409, 429, 500, 503 ...)",
    "seconds": "for how long",
    "damage": "what becomes of the frame (cut, abort, stall, flip, duplicate, missing, early, late, false)",
    "place": "which frame of the stream (first, middle, last; default: middle)",
}


def _fault_argument(name: str) -> Argument:
    """Return the command-line option for a field of `Fault`."""
    default = _FAULT_FIELDS[name].default
    kind: Callable[[str], Any] = type(default) if type(default) in {int, float} else str
    # `--name` is taken: it selects the lab.
    option = f"--call-{name}" if name == "name" else f"--{name.replace('_', '-')}"
    return Argument(option, _FAULT_HELP.get(name, name), kind)


def _fault_arguments() -> tuple[Argument, ...]:
    options = tuple(_fault_argument(name) for name in _FAULT_FIELDS)
    return (*options, Argument("--stream", "which stream of an exec", choices=get_args(Stream)))


def _add_fault(lab: Lab, given: dict[str, Any]) -> None:
    """Inject the fault that the parsed arguments describe; options that are None keep their defaults."""
    given = {name.removeprefix("call_"): value for name, value in given.items() if value is not None}
    lab.add_fault(given.pop("kind"), **given)


def _add_status_fault(lab: Lab, given: dict[str, Any]) -> None:
    """Make API calls fail with a status code. For 403, access reviews deny the calls too."""
    _add_fault(lab, {**given, "kind": "forbid" if given["code"] == 403 else "http"})


def _lab_method(name: str) -> Call:
    """Return an action's implementation that passes its arguments to the method `name` of the lab."""
    return lambda lab, given: getattr(lab, name)(**given)


def _chaos_method(name: str) -> Call:
    """Return an action's implementation that passes its arguments to the method `name` of `lab.chaos`."""
    return lambda lab, given: getattr(lab.chaos, name)(**given)


def _heal(lab: Lab, given: dict[str, Any]) -> None:
    lab.chaos.heal(*given["names"])


_CORRUPT = (
    POD,
    Argument("path", "the file; relative to PGDATA, e.g. global/pg_control"),
    Argument("--offset", "first byte to overwrite; negative from the end (default: 0)", int, 0),
    Argument("--length", "how many bytes; 0 means all the rest (default: 0)", int, 0),
    Argument(
        "--how",
        "how to damage it (default: zero)",
        str,
        "zero",
        choices=("zero", "ones", "flip", "truncate"),
    ),
)
_DEGRADE = (
    POD,
    Argument("--latency", "seconds each way", float, 0.0),
    Argument("--loss", "fraction of the packets lost, e.g. 0.1", float, 0.0),
)
_PARTITION = (
    Argument("source", "a pod, or `api`"),
    Argument("target", "a pod, or `api`"),
    Argument("--one-way", "lose only what goes from the first to the second", bool),
)
_NAMES = Argument("names", "none: everything; one pod: its; two: what is between them", many=True)
_KIND = Argument("kind", "see `hasteward_lab.faults`", choices=get_args(Kind))

ACTIONS = (
    Action("kill", "kill -9 the container; the kubelet restarts it", _lab_method("kill"), (POD,)),
    Action("stop", "hold the container down", _lab_method("stop"), (POD,), "start"),
    Action(
        "shut-down",
        "end the server politely and hold its container down",
        _lab_method("shut_down"),
        (POD,),
        "start",
    ),
    Action("start", "let a held container start again", _lab_method("start"), (POD,)),
    Action(
        "freeze", "stop all processes of a pod, as a hung node does", _chaos_method("freeze"), (POD,), "thaw"
    ),
    Action("thaw", "let a frozen pod go on", _chaos_method("thaw"), (POD,)),
    Action(
        "partition",
        "lose packets between two pods, or a pod and the API",
        _chaos_method("partition"),
        _PARTITION,
        "heal",
    ),
    Action("isolate", "pull a pod's network plug", _chaos_method("isolate"), (POD,), "heal"),
    Action("degrade", "make a pod's link slow or lossy", _chaos_method("degrade"), _DEGRADE, "heal"),
    Action("heal", "end partitions, pulled plugs and bad links", _heal, (_NAMES,)),
    Action(
        "fill",
        "fill a pod's volume, for a real ENOSPC",
        lambda lab, given: lab.fill(given["pod"], given["leave"]),
        (POD, Argument("--leave", "bytes to leave free (default: 0)", int, 0)),
        "empty",
    ),
    Action("empty", "take away what fill put there", lambda lab, given: lab.fill(given["pod"], -1), (POD,)),
    Action(
        "corrupt", "overwrite bytes of a file in a pod's volume", _chaos_method("corrupt"), _CORRUPT, "mend"
    ),
    Action(
        "lose",
        "delete files of a pod's volume, e.g. 'pg_wal/*.history', or ./ for all of PGDATA",
        _chaos_method("lose"),
        (POD, Argument("pattern", "path with a pattern in its last part")),
        "mend",
    ),
    Action("mend", "put back what corrupt and lose took", _chaos_method("mend"), (POD,)),
    Action(
        "lose-pvc", "delete a pod's claim with the pod: the data is gone", _chaos_method("lose_pvc"), (POD,)
    ),
    Action(
        "delete",
        "delete a pod through the API; the operator recreates it",
        lambda lab, given: lab.delete_pod(given["pod"], grace=given["grace"]),
        (POD, Argument("--grace", "seconds it is given to end (default: 1)", int, 1)),
    ),
    Action(
        "unschedulable",
        "let pods whose name begins with this find no node",
        lambda lab, given: lab.add_fault("unschedulable", name=given["pod"]),
        (POD,),
        "clear-faults",
    ),
    Action(
        "operator-down",
        "take the database operator down: nothing heals",
        lambda lab, _given: lab.operator_down(),
        undo="operator-up",
    ),
    Action(
        "operator-idle",
        "let the database operator reconcile nothing, while its webhooks answer",
        lambda lab, _given: lab.operator_idle(),
        undo="operator-up",
    ),
    Action("operator-up", "let the database operator run again", lambda lab, _given: lab.operator_up()),
    Action("promote", "switch over to a pod as `kubectl cnpg promote` does", _lab_method("promote"), (POD,)),
    Action("fence", "fence an instance, or all with *", _lab_method("fence"), (POD,), "unfence"),
    Action("unfence", "end the fence of an instance, or all with *", _lab_method("unfence"), (POD,)),
    Action(
        "api",
        "answer calls of the API with a status code, all or the k-th",
        _add_status_fault,
        (
            Argument("code", _FAULT_HELP["code"], int),
            *(_fault_argument(name) for name in _FAULT_FIELDS if name not in {"code", "after"}),
        ),
        "clear-faults",
    ),
    Action(
        "fault",
        "put any fault in force, exec and watch faults too",
        _add_fault,
        (_KIND, *_fault_arguments()),
        "clear-faults",
    ),
    Action("clear-faults", "end all faults of the API", lambda lab, _given: lab.clear_faults()),
)


def action(name: str) -> Action:
    """Return the action with this name, or raise KeyError."""
    return {candidate.name: candidate for candidate in ACTIONS}[name]
