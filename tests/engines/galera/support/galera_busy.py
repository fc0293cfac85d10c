"""The cluster of `galera_start` under an operator that recovers it, and the moves that others can make."""

from __future__ import annotations

import contextlib
import copy
import json
import re
import shlex
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from worst_moment import Case, in_memory

from hasteward import testing
from hasteward.ports.kubernetes import PODS, Json, PodRef
from hasteward_galera.facts import shell
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS
from hasteward_lab.walker import Patient
from hasteward_testing.kubernetes import Result

from tests.engines.galera.support.galera_heal import SICK, Ticking, WithADump
from tests.engines.galera.support.galera_kit import CLUSTER, ZERO, U
from tests.engines.galera.support.galera_start import DEAD, Dead

MARIADB, SET = (MARIADBS.title, "db", "db"), (STATEFUL_SETS.title, "db", "db")


@dataclass
class Busy(Dead):
    """As the real operator, it ends a pass although suspended, and leaves Ready alone while it recovers."""

    #: ticks until the pass that is under way times out, and scales the StatefulSet up
    pass_left: int = 0
    #: Whether its recovery gets to a start. It does once we have handed the cluster back.
    recovers: bool = False
    #: servers that were started while there was no Primary component
    starts: int = 0

    @property
    def mariadb(self) -> Json:
        return self.api.objects[MARIADB]

    def _wanted(self) -> int:
        return super()._wanted() if SET in self.api.objects else len(self.servers)

    def _create_pod(self, name: str) -> None:
        if SET in self.api.objects:
            super()._create_pod(name)

    def _start(self, name: str) -> None:
        super()._start(name)
        self.starts += not self.main

    def _join(self, name: str) -> None:
        if not self.serves(name):
            super()._join(name)

    def _serve(self, name: str, uuid: str, seqno: int) -> None:
        super()._serve(name, uuid, seqno)
        self.servers[name].grastate = f"uuid:    {uuid}\nseqno:   -1\nsafe_to_bootstrap: 0\n"

    def _stop_servers(self) -> None:
        """Servers that are stopped together keep their common view."""
        gone = {name for name in self.main if not self.has_pod(name)}
        for name in gone:
            self.servers[name].recovered = (self.servers[name].uuid, self.servers[name].seqno)
        self.main -= gone
        self.among(*sorted(self.main))
        super()._stop_servers()

    def serves(self, name: str) -> bool:
        return self.has_pod(name) and self.servers[name].runs and self.servers[name].primary

    def _operate(self) -> None:
        if self.pass_left:
            self.pass_left -= 1
            if not self.pass_left:
                self.scale(3)
        elif self.mariadb["spec"].get("suspend"):
            self.recovers = True
            super()._operate()
        else:
            self._reconcile()

    def _reconcile(self) -> None:
        if self.main:
            super()._operate()
        self._put(STATEFUL_SETS, self._stateful_set())
        for name in self.servers:
            self._create_pod(name)
        if self.recovers and not any(map(self.serves, self.servers)) and all(map(self.has_pod, self.servers)):
            self.bootstrap(max(self.servers, key=self._rank))

    def _rank(self, name: str) -> tuple[bool, int, str]:
        server = self.servers[name]
        return "safe_to_bootstrap: 1" in server.grastate, (server.recovered or (ZERO, -1))[1], name

    def bootstrap(self, name: str) -> None:
        """The others are overwritten as they join."""
        self._serve(name, *(self.servers[name].recovered or (U, 1)))
        body = copy.deepcopy(self.mariadb)
        next(row for row in body["status"]["conditions"] if row["type"] == "GaleraReady")["status"] = "True"
        self._put(MARIADBS, body)

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        return Result() if shell.EXECUTE in argv else super().__call__(pod, argv, stdin)

    # -- moves; each returns False if it cannot happen now --

    def scale(self, replicas: int) -> bool:
        if there := SET in self.api.objects:
            self.api.objects[SET]["spec"]["replicas"] = replicas
        return there

    def evict(self, name: str) -> bool:
        if there := (PODS.title, "db", name) in self.api.objects:
            self.api.remove(PODS, "db", name)
        return there

    def times_out(self) -> bool:
        under_way, self.pass_left = bool(self.pass_left), min(1, self.pass_left)
        return under_way

    def fail_over(self) -> bool:
        self.mariadb["status"] |= {"currentPrimary": "db-1", "currentPrimaryPodIndex": 1}
        self.mariadb["spec"]["galera"]["primary"]["podIndex"] = 1
        return True

    def resume(self) -> bool:
        """As a GitOps controller does."""
        return bool(self.mariadb["spec"].pop("suspend", None))

    def start_by_hand(self, *names: str) -> bool:
        """A person removes the gate from these members' pods, and starts the cluster from the first."""
        if any(map(self.serves, self.servers)) or not self.scale(3):
            return False
        for name in names:
            self.evict(name)
            self.servers[name].grastate = ""
            self.api.add(PODS, self._pod(self.servers[name]))
        for files in self.config.values():
            files.clear()
        self._serve(names[0], U, 100)
        self.tick()
        return True

    def crash(self) -> bool:
        if served := bool(self.main):
            self.main = set(filter(self.serves, self.servers))
            self.fall()
        return served


def _job_fails(truth: Busy) -> None:
    """The files of db-2 give no position, and have the last row. The operator waits for its Job."""
    DEAD["killed"](truth)
    truth.servers["db-2"].recovered, truth.rows["db-2"] = None, truth.rows["db-1"] | {"jug"}


#: the state, and the flags of its repair
REPAIRS: dict[str, tuple[Callable[[Busy], None], tuple[str, ...]]] = {
    "job fails": (_job_fails, ("--promote", "1", "--force")),
    "two histories": (DEAD["two histories"], ("--promote", "2", "--force")),
    "waiting": (DEAD["waiting"], ()),
    "split, other side": (SICK["diverged"], ("--promote", "2", "--force")),
    "split": (SICK["diverged"], ("-i", "2", "--force")),
    "healthy primary": (lambda _truth: None, ("-i", "0", "--force")),
}


def make(repair: str) -> tuple[Busy, testing.World]:
    truth = Busy()
    REPAIRS[repair][0](truth)
    truth.pass_left = 0 if truth.main else 40
    api = truth.kubernetes()
    if repair == "job fails":
        truth.scale(0)
        truth.tick()
    world = testing.World(
        CLUSTER, api, content=truth.content, damage=lambda: None, residue=truth.residue, clock=Ticking(truth)
    )
    return truth, world


@contextlib.contextmanager
def broken(repair: str) -> Iterator[Case]:
    truth, world = make(repair)
    tool, adapters = in_memory(WithADump(), world)
    acknowledged = set[str]().union(*truth.rows.values())

    def captured(_ordinal: int = 0) -> set[str]:
        files = (
            world.repository.files[one.id] for one in world.repository.listed if one.path.endswith(".tar")
        )
        return {row.decode() for file in files for row in re.findall(rb"'(\w+)'", file)}

    def move(act: Callable[[], bool], *, destroys: bool) -> bool:
        fenced = not any(map(truth.has_pod, truth.servers))
        if not act():
            return False
        for _ in range(3):
            truth.tick()
        if destroys or not fenced:
            acknowledged.intersection_update(captured().union(*truth.rows.values()))
        return True

    of_operator = {
        "time out": truth.times_out,
        "scale down": partial(truth.scale, 0),
        "scale up": partial(truth.scale, 3),
        "fail over": truth.fail_over,
        "evict db-1": partial(truth.evict, "db-1"),
        "evict db-2": partial(truth.evict, "db-2"),
        "crash": truth.crash,
    }
    of_people = {
        "resume": truth.resume,
        "start db-0": partial(truth.start_by_hand, "db-0"),
        "start all": partial(truth.start_by_hand, "db-0", "db-1", "db-2"),
    }
    moves = {
        name: partial(move, act, destroys=name in of_people)
        for name, act in (of_operator | of_people).items()
    }

    def kubectl(command: str) -> None:
        resource = MARIADBS if " mariadb " in command else STATEFUL_SETS
        truth.api.patch(resource, "db", "db", json.loads(shlex.split(command)[-1]))

    where = ("-e", "galera", "-c", "db", "-n", "db")
    patient = Patient(
        tool,
        where,
        acknowledged,
        lambda: truth.rows,
        captured,
        {"kubectl patch": kubectl},
        patience=6,
        clock=world.clock,
    )
    yield Case(
        patient,
        ("--yes", *REPAIRS[repair][1]),
        moves,
        lambda: set(filter(truth.serves, truth.servers)),
        adapters,
    )
