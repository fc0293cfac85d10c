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
from hasteward_lab.conformance.commandline import Hasteward
from hasteward_lab.conformance.printed_commands import check_printed_commands
from hasteward_lab.walker import DeadEnd, Patient, Walk
from hasteward_testing.faults import Killed

_RECORDS = TypeAdapter(tuple[Record, ...])
#: the exit statuses of a repair that has not failed: the cluster is healthy, or not yet healthy
_NORMAL_EXITS = {0, 20}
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


#: sets up a fresh broken cluster for each run
Broken = Callable[[], contextlib.AbstractContextManager[Case]]


def in_memory(engine: Any, world: testing.World) -> tuple[Hasteward, World]:
    """Return `Patient.hasteward` and `Case.world` for a cluster in memory."""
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
    """Return a point for every move at every moment of an undisturbed repair and of its longest rollback."""
    with broken() as case:
        run = DisturbedCli(case, Point("", ""))
        result = run.shell(run.repair)
    assert result.returncode in _NORMAL_EXITS, result.stdout
    assert run.moments, result.stdout
    repair_moments = [(moment, "") for moment in run.moments]
    all_points = []
    for moment, interrupt in repair_moments + run.rollback:
        for move in case.moves:
            all_points.append(Point(move, moment, interrupt))
    return all_points


def play(broken: Broken, point: Point) -> Walk | None:
    """Disturb a repair at `point`, and return the walk from there to a healthy cluster, or raise DeadEnd.

    Return None if the move cannot happen at that moment.
    """
    with broken() as case:
        run = DisturbedCli(case, point)
        result = run.shell(run.repair)
        output = result.stdout
        first_disturbance = point.interrupt or point.moment
        if first_disturbance not in run.moments and result.returncode not in _NORMAL_EXITS:
            raise DeadEnd(f"{output}\nthe repair has failed before {point}")
        if not run.moved:
            return None
        advice = output
        if point.moment.startswith("in "):
            # A killed run gives no advice, so the user repairs again.
            advice = f"next: hasteward repair {shlex.join(case.patient.where)}"
        return _follow_advice(case, run, advice, transcript=[f"{point}\n$ {run.repair}\n{output}"])


def unpause_after_kill(broken: Broken, moment: str) -> bool:
    """Kill the repair at `moment`, run ``repair --unpause``, and walk to a healthy cluster. Raises DeadEnd.

    Returns whether failover was on after ``--unpause``.
    """
    with broken() as case:
        run = DisturbedCli(replace(case, moves={"nothing": lambda: True}), Point("nothing", moment))
        killed = run.shell(run.repair)
        assert run.moved, killed.stdout
        where = shlex.join(case.patient.where)
        unpaused = run.shell(f"hasteward repair {where} --unpause")
        triage = run.shell(f"hasteward triage {where}").stdout
        is_failover_on = "failover is off" not in triage
        assert is_failover_on or unpaused.returncode, unpaused.stdout
        advice = f"next: hasteward repair {where}"
        _follow_advice(case, run, advice, transcript=[moment, unpaused.stdout, triage])
        return is_failover_on


def _follow_advice(case: Case, run: DisturbedCli, advice: str, *, transcript: list[str]) -> Walk:
    """Return the walk to a healthy cluster. Raise DeadEnd if there is none, or if a command has done harm."""
    walk = Walk(replace(case.patient, hasteward=run), transcript=transcript)
    walk.run(after=run.repair, said=advice)
    if run.harm:
        raise DeadEnd("\n\n".join(walk.transcript + run.harm))
    return walk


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
        first_transcript = next(iter(failures.values()))
        raise DeadEnd("\n".join([first_transcript, "", *lines]))


class DisturbedCli(Hasteward):
    """A command line that makes a point's move. The journal and the output tell it the current moment."""

    def __init__(self, case: Case, point: Point) -> None:
        tool = case.patient.hasteward
        super().__init__(tool.folder, tool.environment, tool.patience)
        self.repair = shlex.join(("hasteward", "repair", *case.patient.where, *case.flags))
        #: the moments that were reached, in order
        self.moments: list[str] = []
        #: `Point.moment` and `Point.interrupt` for each act of the longest possible rollback
        self.rollback: list[tuple[str, str]] = []
        self.harm: list[str] = []
        self.moved = False
        self.dead = False
        self._case = case
        self._point = point
        self._act_ids_by_text: dict[str, str] = {}
        self._serving: AbstractSet[str] = set()
        self._move_error: Exception | None = None

    def __call__(self, *argv: str, **environment: str) -> subprocess.CompletedProcess[str]:
        world = self._case.world

        def connect(access: Any) -> Any:
            return _ObservedApi(world.kubernetes(access), self)

        out = io.StringIO()
        err = _ObservedOutput(self._on_line)
        status = -9  # SIGKILL, unless `main` returns
        with (
            patch.dict(os.environ, self.environment | environment, clear=True),
            contextlib.redirect_stdout(out),
            contextlib.redirect_stderr(err),
            contextlib.suppress(Killed),
        ):
            status = main(argv, replace(world, kubernetes=connect))
        gc.unfreeze()  # `main` expects its process to end
        self.dead = False
        if self._move_error:
            raise self._move_error
        self._check_serving()
        if "internal error" in err.getvalue():
            self.harm.append("a command has ended with an internal error")
        check_printed_commands(f"{out.getvalue()}\n{err.getvalue()}", world.plugins)
        return subprocess.CompletedProcess(argv, status, out.getvalue(), err.getvalue())

    def shell(self, command: str) -> subprocess.CompletedProcess[str]:
        program, *argv = shlex.split(command, comments=True)
        if program == "hasteward":
            result = self(*argv)
            return subprocess.CompletedProcess(command, result.returncode, result.stderr + result.stdout)
        if "KUBECONFIG" not in self.environment:
            return subprocess.CompletedProcess(command, 127, "in memory, this needs `Patient.by_hand`\n")
        return super().shell(command)

    def on_journal_written(self, records: tuple[Record, ...]) -> None:
        """Derive the current moment from the journal. The acts of a second treatment are called ``ID'``."""
        self._check_serving()
        entries = {}
        for index, record in enumerate(records):
            for entry in record.entries:
                entries[entry.act.id + "'" * index] = entry
        self._act_ids_by_text = {entry.act.text: act_id for act_id, entry in entries.items() if entry.begun}
        open_ids = [act_id for act_id, entry in entries.items() if not entry.over]
        is_rolling_back = any(entry.state is ActState.UNDONE for entry in entries.values())
        if not open_ids or is_rolling_back:
            return
        current_id = open_ids[0]
        moment = f"in {current_id}" if entries[current_id].begun else f"before {current_id}"
        if not any(record.point_of_no_return for record in records):
            rollback = [
                (f"undo {act_id}", moment)
                for act_id in reversed(self._act_ids_by_text.values())
                if entries[act_id].act.reversal is Reversal.REVERSIBLE
            ]
            if len(rollback) >= len(self.rollback):
                self.rollback = rollback
        self._reach(moment)

    def _on_line(self, line: str) -> None:
        if line.startswith(_UNDOING):
            act_id = self._act_ids_by_text.get(line.removeprefix(_UNDOING))
            self._reach(f"undo {act_id}")
            self._serving = set() if self.dead else self._case.serving()

    def _reach(self, moment: str) -> None:
        """Record a moment, and make the move when the point's moment is first reached."""
        if moment in self.moments:
            return
        self.moments.append(moment)
        if moment == self._point.moment:
            try:
                self.moved = self._case.moves[self._point.move]() is not False
            except Exception as error:  # noqa: BLE001  `main` would report it as its own
                self._move_error = error
            self.dead = not self.moved or moment.startswith("in ")

    def interrupt(self) -> None:
        """Press Ctrl-C, once, if its moment has come."""
        if self._point.interrupt in self.moments:
            self._point = replace(self._point, interrupt="")
            raise KeyboardInterrupt

    def _check_serving(self) -> None:
        """Record harm if a member has stopped serving since the rollback began to undo its last act."""
        served_before = self._serving
        self._serving = set()
        if not served_before:
            return
        stopped = served_before - self._case.serving()
        if stopped:
            self.harm.append(f"a rollback has stopped {', '.join(sorted(stopped))}, which served")


@dataclass
class _ObservedApi:
    """Forwards API calls, kills or interrupts the run at them, and reports writes of the journal.

    A killed run may still release its Lease, so that nobody waits for the Lease to expire.
    """

    api: Any
    run: DisturbedCli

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
                self.run.on_journal_written(_RECORDS.validate_python(document["treatments"]))
            return answer

        return call


class _ObservedOutput(io.StringIO):
    def __init__(self, on_line: Callable[[str], None]) -> None:
        super().__init__()
        self._on_line = on_line

    def write(self, text: str) -> int:
        for line in text.splitlines():
            self._on_line(line)
        return super().write(text)
