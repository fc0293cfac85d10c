"""The cluster of `vault_kit` with damaged volumes. Its servers react as OpenBao does in the lab."""

from __future__ import annotations

import json
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial

from way_out import in_this_process

from hasteward import testing
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS
from hasteward_lab.walker import Patient
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_files import BLANK, log, store
from tests.engines.vault.support.vault_kit import CLUSTER, CREATE_POD, Server, World, _claim

_STORE = store(dict.fromkeys(("bao-0", "bao-1", "bao-2"), True), 3, 50)
_LOG = log(3, 50)
#: what is on the volume when the server starts again
FILES: dict[str, dict[str, bytes | None]] = {
    "empty": {},
    "only configuration": {"node-id": b"bao", "raft/peers.info": b"text"},
    "store deleted": {"raft/raft.db": _LOG},
    "log deleted": {"vault.db": _STORE},
    "half copied": {"vault.db": _STORE[:8192], "raft/raft.db": _LOG},
    "overwritten": {"vault.db": _STORE, "raft/raft.db": b"garbage" * 9000},
    "unreadable": {"vault.db": None, "raft/raft.db": _LOG},
}
STATES = (*FILES, "full", "deleted while it runs")
_CRASHING = [FILES[state] for state in ("half copied", "overwritten", "unreadable")]


@dataclass
class DamagedWorld(World):
    """A cluster that elects its leader itself. `wiped` are the members whose PVC was deleted."""

    wiped: list[str] = field(default_factory=list)
    has_retry_join: bool = True

    def __post_init__(self) -> None:
        self.api = self.kubernetes()

    def harm(self, states: Mapping[str, str]) -> None:
        """Put the volumes of these members into one of the `STATES`."""
        for name, state in states.items():
            server = self.servers[name]
            if state == "deleted while it runs":
                server.deleted = True
                continue
            if state == "full":
                server.free = 0
            else:
                server.files = dict(FILES[state])
            self._start(server)
        self._settle()

    def has_data(self, server: Server) -> bool:
        return server.files is None or server.files.get("vault.db") == _STORE

    def _start(self, server: Server) -> None:
        if server.deleted:
            server.deleted, server.files = False, {}
        server.running = server.free > 0 and server.files not in _CRASHING
        server.restarts += 1 if server.running else 4
        server.sealed, server.active, server.hangs = True, False, False
        if server.running and server.files is not None:
            server.files = BLANK | server.files
        server.initialized = self.has_data(server)

    def _settle(self) -> None:
        working = [name for name in self.voters if not self.servers[name].sealed]
        leaders = sorted(working, key=lambda name: not self.servers[name].active)
        leader = leaders[0] if len(working) > len(self.voters) // 2 else ""
        self.contact = {name: "2m0s" for name in self.voters if name not in working}
        for name, server in self.servers.items():
            server.active, server.marks = name == leader, leader
            server.follows = leader if name in working else ""
            server.initialized |= bool(leader) and self.has_retry_join  # it has asked to join
            if name in self.held_back:
                continue
            uid = self.api.objects[PODS.title, "vault", name]["metadata"]["uid"]
            self.api.add(PODS, self._pod(server, uid))

    def restart(self, server: Server) -> None:
        self._start(server)
        self._settle()

    def create_pod(self, api: FakeKubernetes, name: str) -> None:
        self.held_back.discard(name)
        server = self.servers[name]
        if (PERSISTENT_VOLUME_CLAIMS.title, "vault", f"data-{name}") not in api.objects:
            api.add(PERSISTENT_VOLUME_CLAIMS, _claim(name, f"claim-{api.version}"))
            self.wiped.append(name)
            server.files, server.free, server.removed = {}, 900, False
        server.restarts = 0
        self._start(server)
        api.add(PODS, self._pod(server, f"pod-{api.version}"))
        self._settle()

    def _unseal(self, command: str) -> None:
        server = self.servers[shlex.split(command)[3]]
        assert server.running
        assert server.initialized
        assert not server.removed
        assert server.name not in self.held_back
        if server.name in self.told:
            self.voters = [row["id"] for row in json.loads(self.told.pop(server.name))]
        if self.has_data(server):
            server.sealed = False
        elif self.files(server)["raft/raft.db"] == _LOG:
            server.hangs = True
        else:
            assert any(other.active for other in self.servers.values()), "an empty server needs a leader"
            server.files, server.sealed = None, False
            self.voters = list(dict.fromkeys([*self.voters, server.name]))
        self._settle()

    def evict(self, *names: str) -> None:
        """Delete these pods at the same time."""
        for name in names:
            self.api.remove(PODS, "vault", name)
            self.held_back.add(name)
            self.servers[name].sealed = True
        self._settle()
        self.reconcile(self.api)

    def _join(self, command: str) -> None:
        leader = next(server.name for server in self.servers.values() if server.active)
        assert command.endswith(f" https://{leader}:8200")
        self.servers[shlex.split(command)[2]].initialized = True

    def _enlarge(self, command: str) -> None:
        server = self.servers[shlex.split(command)[3].removeprefix("data-")]
        server.free = 900
        self._start(server)
        self._settle()

    def _step_down(self, command: str) -> None:
        leader = self.servers[shlex.split(command)[3]]
        leader.active = False
        next(server for server in self.servers.values() if server is not leader).active = True
        self._settle()

    def patient(self) -> Patient:
        """Its one row is on every server that has data."""
        self.stage = testing.World(CLUSTER, self.api, content=lambda: None, damage=lambda: None)
        patient = in_this_process(
            plugin,
            self.stage,
            ("-e", "vault", "-c", "bao", "-n", "vault"),
            acknowledged={"row"},
            held=lambda: {
                name: {"row"} if self.has_data(one) else None for name, one in self.servers.items()
            },
            captured=lambda _ordinal: set(),
            by_hand={
                "operator unseal$": self._unseal,
                "operator raft join ": self._join,
                CREATE_POD: partial(self.create_out_of_turn, self.api),
                "kill -QUIT": lambda command: self.restart(self.servers[command.split()[2]]),
                "operator step-down$": self._step_down,
                "^kubectl patch pvc": self._enlarge,
                "^kubectl delete pod": lambda command: self.api.delete(PODS, "vault", command.split()[3]),
            },
            patience=2,
        )
        patient.hasteward.environment["HASTEWARD_HEAL_TIMEOUT"] = "1"
        return patient

    def captured(self) -> set[str]:
        """The members whose files are in the repository."""
        paths = [snapshot.path for snapshot in self.stage.repository.listed]
        return {f"bao-{path.split('/')[-1][0]}" for path in paths if path.endswith("-raft-data.tar")}
