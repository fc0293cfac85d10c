"""The cluster of `vault_kit` as a case of `worst_moment`, with the moves of Raft and the StatefulSet."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from functools import partial

from worst_moment import Case, in_memory

from hasteward import testing
from hasteward.ports.kubernetes import PODS
from hasteward_lab.walker import Patient
from hasteward_vault.plugin import plugin
from hasteward_vault.resources import STATEFUL_SETS

from tests.engines.vault.support.vault_kit import CLUSTER, CREATE_POD, World


def _stuck(truth: World) -> None:
    truth.servers["bao-2"].follows = ""


def _no_peer(truth: World) -> None:
    _stuck(truth)
    truth.voters.remove("bao-2")


#: what is wrong, and the flags of the repair of bao-2
REPAIRS: dict[str, tuple[Callable[[World], None], tuple[str, ...]]] = {
    "restart": (_stuck, ()),
    "reseed": (_no_peer, ()),
    "reseed a healthy member": (lambda _truth: None, ("-i", "2", "--force")),
    "bootstrap": (lambda truth: truth.lose("bao-0", "bao-1"), ("-i", "2", "--force")),
}


class Busy:
    """Its one row is on every server that is initialized."""

    def __init__(self, repair: str) -> None:
        self.truth = World()
        harm, self.flags = REPAIRS[repair]
        harm(self.truth)
        self.servers, self.api = self.truth.servers, self.truth.kubernetes()

    @contextlib.contextmanager
    def case(self) -> Iterator[Case]:
        world = testing.World(CLUSTER, self.api, content=lambda: None, damage=lambda: None)
        tool, adapters = in_memory(plugin, world)
        tool.environment["HASTEWARD_HEAL_TIMEOUT"] = "5"
        patient = Patient(
            tool,
            ("-e", "vault", "-c", "bao", "-n", "vault"),
            {"row"},
            held=lambda: {name: {"row"} if one.initialized else None for name, one in self.servers.items()},
            captured=lambda _ordinal: set(),
            by_hand={
                "operator unseal$": self.unseal,
                CREATE_POD: partial(self.truth.create_out_of_turn, self.api),
            },
            patience=6,
            clock=world.clock,
            # Without the survivor's pod, a run can neither go on nor remove raft/peers.json.
            fails_until=CREATE_POD,
        )
        moves: dict[str, Callable[[], bool | None]] = {
            "evict the target": self.evict,
            "elect another": partial(self.elect, "bao-1"),
            "elect the target": partial(self.elect, "bao-2"),
            "restart all, sealed": self.seal,
            "scale down": self.scale_down,
        }
        yield Case(patient, ("--yes", *self.flags), moves, self.serving, adapters)

    def serving(self) -> set[str]:
        return {name for name, server in self.servers.items() if server.follows and not server.sealed}

    def evict(self) -> None:
        led = self.servers["bao-2"].active
        self.api.delete(PODS, "vault", "bao-2")
        if led:
            self.elect("bao-0")

    def elect(self, name: str) -> bool:
        """Lost members have got their volumes back for it."""
        if name not in self.truth.voters:
            return False
        for voter in self.truth.voters:
            server = self.servers[voter]
            server.initialized, server.sealed = True, False
            server.active, server.follows, server.marks = voter == name, name, name
        return True

    def seal(self) -> bool:
        if not self.serving():
            return False
        for server in self.servers.values():
            server.sealed, server.active, server.follows = True, False, ""
        return True

    def unseal(self, _command: str) -> None:
        self.servers["bao-2"].sealed = False
        self.elect("bao-0")

    def scale_down(self) -> bool:
        if not self.servers["bao-0"].active:
            return False
        self.api.patch(STATEFUL_SETS, "vault", "bao", {"spec": {"replicas": 2}})
        self.api.remove(PODS, "vault", "bao-2")
        del self.servers["bao-2"]
        self.truth.contact["bao-2"] = "2h0m0s"
        return True


def broken(repair: str) -> contextlib.AbstractContextManager[Case]:
    return Busy(repair).case()
