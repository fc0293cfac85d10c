"""From every state of a member's volume, ``next:`` leads to a healthy cluster or to a decision. In memory."""

from __future__ import annotations

import contextlib
import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass, field

import pytest
from way_out import Way, in_this_process

from hasteward import testing
from hasteward.ports.kubernetes import PODS
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS
from hasteward_lab.walker import Patient
from hasteward_testing.kubernetes import Result

from tests.engines.galera.support.galera_busy import Busy
from tests.engines.galera.support.galera_heal import Ticking, WithADump
from tests.engines.galera.support.galera_kit import CLUSTER, ZERO, Server, U, grastate
from tests.engines.galera.support.galera_start import DEAD

_DAMAGE = "[ERROR] InnoDB: Header page consists of zero bytes"
_CLEAN = {"grastate": grastate(U, 100), "gvwstate": ""}
#: what each state changes of a stopped member
STATES: dict[str, dict[str, object]] = {
    "empty": {"empty": True, "grastate": "", "gvwstate": ""},
    "damaged": {"recovered": None, "log": _DAMAGE},
    "damaged after a clean stop": {"recovered": None, "log": _DAMAGE, **_CLEAN},
    "without its tables": {"missing_tables": ("shop/item",)},
    "without InnoDB": {"recovered": (ZERO, -1), "grastate": "", "gvwstate": ""},
    "half copied": {"transfer": True, "grastate": grastate(ZERO), "gvwstate": "", "recovered": None},
    "only configuration": {"schemas": (), "recovered": (ZERO, -1), **_CLEAN},
    "unreadable": {"denied": True},
    "unreadable after a clean stop": {"denied": True, **_CLEAN},
    "full": {"free": 0, "log": "[ERROR] InnoDB: No space left on device"},
}
_WITHOUT_ROWS = {"empty", "without its tables", "half copied", "only configuration"}
#: the states that need a person, while the others serve and while they are down
DECIDED = {
    "serving": {"damaged", "damaged after a clean stop", "without InnoDB", "only configuration"}
    | {"unreadable after a clean stop"},
    "down": set(STATES) - {"empty", "half copied", "full"},
}


@dataclass
class Harmed(Busy):
    """A member in `broken` does not start until its volume is emptied, fixed or enlarged."""

    full: set[str] = field(default_factory=set)

    def _join(self, name: str) -> None:
        if name not in self.broken:
            super()._join(name)

    def _clear(self, name: str, words: list[str]) -> Result:
        self.fix_volume(name)
        self.servers[name].grastate = ""
        return super()._clear(name, words)

    def _serve(self, name: str, uuid: str, seqno: int) -> None:
        self.servers[name].missing_tables = ()
        super()._serve(name, uuid, seqno)

    def _disk(self, server: Server) -> str:  # type: ignore[override]
        used, free = (1_000_000, 0) if server.free == 0 else (100_000, 900_000)
        return f"@@ data 0\n{used}\t/data\n@@ disk 0\n/dev/x 1000000 {used} {free} - /data\n"

    def fix_volume(self, name: str) -> None:
        server = self.servers[name]
        server.denied, server.free, server.log = False, 900, ""
        self.api.logs[name, "mariadb", True] = ""
        self.broken.discard(name)

    def by_hand(self, name: str, line: str) -> None:
        """Do what a line of kubectl commands asks for."""
        for command in line.split(" && "):
            _, verb, kind, *_, last = shlex.split(command)
            if verb == "delete" and kind == "pvc":
                self._clear(name, ["/data", ""])
            elif verb == "delete":
                self.api.remove(PODS, "db", name)
            elif kind == "pvc":  # it is fixed or enlarged
                self.fix_volume(name)
            else:
                self.api.patch(MARIADBS if kind == "mariadb" else STATEFUL_SETS, "db", "db", json.loads(last))
        self.tick()


@contextlib.contextmanager
def broken(state: str, name: str, cluster: str) -> Iterator[Patient]:
    """In a cluster that is down, db-1 has a row that the others lack, and the operator is stuck."""
    truth = Harmed(grows=True)
    if cluster == "serving":
        truth.main.discard(name)
        truth.among(*sorted(truth.main))
    else:
        DEAD["waiting"](truth)
    truth.stop(name, restarts=5, **STATES[state])
    if cluster == "serving" or state not in {"empty", "half copied"}:  # these two ask for a transfer
        truth.broken.add(name)
    if state in _WITHOUT_ROWS:
        truth.rows[name] = frozenset()
    api = truth.kubernetes()
    world = testing.World(
        CLUSTER, api, content=truth.content, damage=lambda: None, residue=truth.residue, clock=Ticking(truth)
    )
    acknowledged = set[str]().union(*truth.rows.values())

    def captured(_ordinal: int) -> set[str]:
        tars = (
            world.repository.files[one.id] for one in world.repository.listed if one.path.endswith(".tar")
        )
        return {row.decode() for tar in tars for row in re.findall(rb"'(\w+)'", tar)}

    def kubectl(line: str) -> None:
        if "delete pvc" in line:
            acknowledged.discard("pot")
        truth.by_hand(name, line)

    yield in_this_process(
        WithADump(),
        world,
        ("-e", "galera", "-c", "db", "-n", "db"),
        acknowledged=acknowledged,
        held=lambda: truth.rows,
        captured=captured,
        by_hand={"^kubectl": kubectl},
        patience=6,
    )


@pytest.mark.parametrize("state", STATES)
@pytest.mark.parametrize(
    ("cluster", "name"),
    [
        ("serving", "db-0"),
        ("down", "db-1"),
        pytest.param("serving", "db-2", marks=pytest.mark.long),
        pytest.param("down", "db-0", marks=pytest.mark.long),
    ],
)
def test_every_choice_leads_to_a_healthy_cluster(state: str, cluster: str, name: str) -> None:
    """db-0 is the operator's primary. In an outage, only the repair can stop the servers and read them."""
    ways: list[Way] = []
    while not ways or len(ways) < len(ways[0].decision):
        with broken(state, name, cluster) as patient:
            ways.append(Way(patient, choice=len(ways), decides=True, allows_refusals=cluster == "down"))
            ways[-1].run()

    assert bool(ways[0].decision) is (state in DECIDED[cluster]), "\n".join(ways[0].transcript)


def test_a_repair_that_is_repeated_behind_its_fence_names_the_choices_about_an_unreadable_volume() -> None:
    with broken("unreadable", "db-1", "down") as patient:
        for flags in ("", "", " --promote 0 --force --yes"):
            said = patient.hasteward.shell(f"hasteward repair {shlex.join(patient.where)}{flags}").stdout

            assert "--force does not override this" in said
            assert said.count("next: kubectl delete pvc storage-db-1 galera-db-1 ") == 1, said
