"""An operator or a kubelet makes a move at one moment of a repair, or of its rollback. For every engine.

From there, what is printed after ``next:`` must lead to a healthy cluster with every acknowledged row live or
captured (`hasteward_lab.walker`), and no rollback may stop a member that serves. The command line runs in
this process, so that a move hits its moment exactly, on a lab as on a cluster in memory.
"""

from __future__ import annotations

import contextlib
import gc
import io
import json
import os
import shlex
import subprocess
from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from unittest.mock import patch

from pydantic import TypeAdapter
from toy_cli import Entry

from hasteward import ActState, Record, Reversal, testing
from hasteward.app.front import World
from hasteward.cli.main import main
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.ports.kubernetes import CONFIG_MAPS, LEASES
from hasteward.testing.faults import Killed
from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.walker import DeadEnd, Patient, Walk

_RECORDS = TypeAdapter(tuple[Record, ...])
#: healthy, or not yet
_ENDED = {0, 20}
_UNDOING = "undo: undoing: "


@dataclass(frozen=True)
class Case:
    """A broken cluster, and the `flags` of its repair. `serving` are the members that answer clients now.

    A move returns once it has taken effect, or False if it cannot happen now. It keeps `patient.acknowledged`
    true: it adds what clients write, and removes what the operator destroys before our fence holds.
    """

    patient: Patient
    flags: tuple[str, ...]
    moves: Mapping[str, Callable[[], bool | None]]
    serving: Callable[[], AbstractSet[str]]
    world: World = field(default_factory=World)


@dataclass(frozen=True)
class Point:
    """When a move happens. With the id of an act, `moment` is one of:

    - ``before ID``: the run goes on.
    - ``in ID``: the run was killed just after it had recorded that the act begins. `repair` resumes it.
    - ``undo ID``: the rollback has triaged and is about to undo the act. Ctrl-C at `interrupt` has caused it.
    """

    move: str
    moment: str
    interrupt: str = ""


Broken = Callable[[], contextlib.AbstractContextManager[Case]]


def in_memory(engine: Any, world: testing.World) -> tuple[Hasteward, World]:
    """`Patient.hasteward` and `Case.world` for a cluster in memory."""
    adapters = World(
        entry_points=lambda: [Entry(world.cluster.engine, ENGINE_GROUP, engine)],
        kubernetes=lambda _access: world.kubernetes,
        repository=lambda _request, _secret: world.repository,
        namespace_of=lambda _access: "",
        clock=lambda: world.clock,
    )
    environment = {"HOME": os.devnull, "HASTEWARD_BACKUPS_PATH": "/nowhere", "RESTIC_PASSWORD": "open sesame"}
    return Hasteward(Path(os.devnull), environment), adapters


def points(broken: Broken) -> list[Point]:
    """Every move at every moment of an undisturbed repair, and of its longest rollback."""
    with broken() as case:
        run = _Disturbed(case, Point("", ""))
        done = run.shell(run.repair)
    assert done.returncode in _ENDED, done.stdout
    assert run.moments, done.stdout
    moments = [*((moment, "") for moment in run.moments), *run.rollback]
    return [Point(move, *moment) for moment in moments for move in case.moves]


def play(broken: Broken, point: Point) -> Walk | None:
    """The walk from this point to a healthy cluster; None if the move cannot happen there. Raises DeadEnd."""
    with broken() as case:
        run = _Disturbed(case, point)
        done = run.shell(run.repair)
        said = done.stdout
        if (point.interrupt or point.moment) not in run.moments and done.returncode not in _ENDED:
            raise DeadEnd(f"{said}\nthe repair has failed before {point}")
        if not run.moved:
            return None
        walk = Walk(replace(case.patient, hasteward=run), transcript=[f"{point}\n$ {run.repair}\n{said}"])
        resume = f"next: hasteward repair {shlex.join(case.patient.where)}"
        walk.run(after=run.repair, said=resume if point.moment.startswith("in ") else said)
        if run.harm:
            raise DeadEnd("\n\n".join([*walk.transcript, *run.harm]))
        return walk


def unpause_after_kill(broken: Broken, moment: str) -> bool:
    """Kill the repair at `moment`, run ``repair --unpause``, and walk to a healthy cluster. Raises DeadEnd.

    Returns whether failover was on after ``--unpause``.
    """
    with broken() as case:
        run = _Disturbed(replace(case, moves={"nothing": lambda: True}), Point("nothing", moment))
        killed = run.shell(run.repair)
        assert run.moved, killed.stdout
        where = shlex.join(case.patient.where)
        unpaused = run.shell(f"hasteward repair {where} --unpause")
        triage = run.shell(f"hasteward triage {where}").stdout
        is_on = "failover is off" not in triage
        assert is_on or unpaused.returncode, unpaused.stdout
        walk = Walk(replace(case.patient, hasteward=run), transcript=[moment, unpaused.stdout, triage])
        walk.run(after=run.repair, said=f"next: hasteward repair {where}")
        if run.harm:
            raise DeadEnd("\n\n".join([*walk.transcript, *run.harm]))
        return is_on


def sweep(broken: Broken, chosen: Sequence[Point]) -> None:
    """Play the points. Raises DeadEnd with the first transcript, and a line for each point that fails."""
    failures: dict[Point, str] = {}
    for point in chosen:
        try:
            play(broken, point)
        except DeadEnd as error:
            failures[point] = str(error)
        gc.collect()  # each `main` freezes the garbage before it, which adds up to gigabytes in a sweep
    if failures:
        lines = [f"{point}: {text.splitlines()[-1]}" for point, text in failures.items()]
        raise DeadEnd("\n".join([next(iter(failures.values())), "", *lines]))


class _Disturbed(Hasteward):
    """The command line. It learns the moments from the journal that it writes, and from what it prints."""

    def __init__(self, case: Case, point: Point) -> None:
        tool = case.patient.hasteward
        super().__init__(tool.folder, tool.environment, tool.patience)
        self.repair = shlex.join(("hasteward", "repair", *case.patient.where, *case.flags))
        self.moments: list[str] = []
        self.rollback: list[tuple[str, str]] = []
        self.harm: list[str] = []
        self.moved = self.dead = False
        self._case, self._point = case, point
        self._ids: dict[str, str] = {}
        self._serving: AbstractSet[str] = set()
        self._broken_move: Exception | None = None

    def __call__(self, *argv: str, **environment: str) -> subprocess.CompletedProcess[str]:
        own = self._case.world
        api: Any = lambda access: _Api(own.kubernetes(access), self)  # noqa: E731  for its type
        out, err, status = io.StringIO(), _Lines(self._printed), -9
        with (
            patch.dict(os.environ, self.environment | environment, clear=True),
            contextlib.redirect_stdout(out),
            contextlib.redirect_stderr(err),
            contextlib.suppress(Killed),
        ):
            status = main(argv, replace(own, kubernetes=api))
        gc.unfreeze()  # `main` expects its process to end
        self.dead = False
        if self._broken_move:
            raise self._broken_move
        self._check_serving()
        if "internal error" in err.getvalue():
            self.harm.append("a command has ended with an internal error")
        return subprocess.CompletedProcess(argv, status, out.getvalue(), err.getvalue())

    def shell(self, command: str) -> subprocess.CompletedProcess[str]:
        program, *argv = shlex.split(command, comments=True)
        if program == "hasteward":
            done = self(*argv)
            return subprocess.CompletedProcess(command, done.returncode, done.stderr + done.stdout)
        if "KUBECONFIG" not in self.environment:
            return subprocess.CompletedProcess(command, 127, "in memory, this needs `Patient.by_hand`\n")
        return super().shell(command)

    def journaled(self, records: tuple[Record, ...]) -> None:
        """The journal was written. The acts of a second treatment are called ``ID'``."""
        self._check_serving()
        entries = {one.act.id + "'" * at: one for at, record in enumerate(records) for one in record.entries}
        self._ids = {entry.act.text: name for name, entry in entries.items() if entry.begun}
        name = next((name for name, entry in entries.items() if not entry.over), "")
        if not name or any(entry.state is ActState.UNDONE for entry in entries.values()):
            return
        moment = f"{'in' if entries[name].begun else 'before'} {name}"
        if not any(record.point_of_no_return for record in records):
            undone = [one for one in self._ids.values() if entries[one].act.reversal is Reversal.REVERSIBLE]
            self.rollback = max([(f"undo {one}", moment) for one in reversed(undone)], self.rollback, key=len)
        self._reach(moment)

    def _printed(self, line: str) -> None:
        if line.startswith(_UNDOING):
            self._reach(f"undo {self._ids.get(line.removeprefix(_UNDOING))}")
            self._serving = set() if self.dead else self._case.serving()

    def _reach(self, moment: str) -> None:
        if moment in self.moments:
            return
        self.moments.append(moment)
        if moment == self._point.moment:
            try:
                self.moved = self._case.moves[self._point.move]() is not False
            except Exception as error:  # noqa: BLE001  `main` would report it as its own
                self._broken_move = error
            self.dead = not self.moved or moment.startswith("in ")

    def interrupt(self) -> None:
        """Press Ctrl-C, once, if its moment has come."""
        if self._point.interrupt in self.moments:
            self._point = replace(self._point, interrupt="")
            raise KeyboardInterrupt

    def _check_serving(self) -> None:
        before, self._serving = self._serving, set()
        if before and (stopped := before - self._case.serving()):
            self.harm.append(f"a rollback has stopped {', '.join(sorted(stopped))}, which served")


@dataclass
class _Api:
    """Passes calls on. A killed run may still release its Lease, so that nobody waits for it to expire."""

    api: Any
    run: _Disturbed

    def __getattr__(self, verb: str) -> Any:
        method = getattr(self.api, verb)

        def call(*args: Any, **kwargs: Any) -> Any:
            if LEASES not in args:
                if self.run.dead:
                    raise Killed
                self.run.interrupt()
            answer = method(*args, **kwargs)
            if verb in {"create", "replace"} and CONFIG_MAPS in args and "journal" in answer["data"]:
                document = json.loads(answer["data"]["journal"])
                self.run.journaled(_RECORDS.validate_python(document["treatments"]))
            return answer

        return call


class _Lines(io.StringIO):
    def __init__(self, printed: Callable[[str], None]) -> None:
        super().__init__()
        self._printed = printed

    def write(self, text: str) -> int:
        for line in text.splitlines():
            self._printed(line)
        return super().write(text)
