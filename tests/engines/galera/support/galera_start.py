"""The cluster of `galera_heal` without a Primary component; its files decide which member bootstraps."""

from __future__ import annotations

import copy
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from hasteward import testing
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward_galera.facts import shell, starting
from hasteward_galera.facts.volumes import BOOTSTRAP_FILE
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS
from hasteward_testing.kubernetes import Result

from tests.engines.galera.support.galera_heal import SHOP, Ticking, Truth
from tests.engines.galera.support.galera_kit import CLUSTER, OTHER, ZERO, Server, U, gvwstate, node

_MARIADB, _SET = (MARIADBS.title, "db", "db"), (STATEFUL_SETS.title, "db", "db")
_STATE = re.compile(r"uuid: +(\S+)\nseqno: +(\S+)\nsafe_to_bootstrap: (\d)")


@dataclass
class Dead(Truth):
    """All servers are down. A server that starts without a Primary component exits again."""

    #: backup copies of the files that the repair changes
    kept: dict[str, dict[str, str]] = field(default_factory=lambda: {f"db-{n}": {} for n in range(3)})
    #: a server without a Primary component waits for one, instead of ending
    waits: bool = False
    #: members whose containers exit when queried; their pod status lags behind
    ending: set[str] = field(default_factory=set)
    #: the kubelet keeps restarting servers, even while their files are read
    restarting: bool = False
    #: whether the cluster has gone down again after its start
    fell: bool = False
    #: members that cannot start, whatever their files say
    damaged: set[str] = field(default_factory=set)

    @property
    def is_latched(self) -> bool:
        """Whether GaleraReady is False."""
        rows = self.api.objects[_MARIADB]["status"]["conditions"]
        return next(row["status"] for row in rows if row["type"] == "GaleraReady") == "False"

    def tick(self) -> None:
        """Also scales pods down, and lets a resumed operator stop a cluster with GaleraReady=False."""
        wanted = self._wanted()
        for name, server in self.servers.items():
            if server.number >= wanted and (PODS.title, "db", name) in self.api.objects:
                self.api.remove(PODS, "db", name)
        self._stop_servers()
        self._operate()
        for name, server in self.servers.items():
            if server.number < wanted:
                self._create_pod(name)
        for name in sorted(self.servers):
            if self.has_pod(name) and name not in self.main:
                self._join(name)
        for name, server in self.servers.items():
            if self.has_pod(name):
                self._put(PODS, self._pod(server))

    def _wanted(self) -> int:
        return self.api.objects[_SET]["spec"]["replicas"] if _SET in self.api.objects else 0

    def fall(self) -> None:
        """Crash all servers at once."""
        self.fell = True
        for name in self.main:
            server = self.servers[name]
            server.runs, server.restarts = False, 4
            server.recovered, server.gvwstate = (server.uuid, server.seqno), gvwstate(*server.view)
            server.grastate = f"uuid:    {server.uuid}\nseqno:   -1\nsafe_to_bootstrap: 0\n"
        self.main.clear()
        self.tick()

    def _stop_servers(self) -> None:
        """A server that was only waiting leaves its files unchanged."""
        for name, server in self.servers.items():
            if name not in self.main and not self.has_pod(name):
                server.runs = False
        super()._stop_servers()

    def _operate(self) -> None:
        body = copy.deepcopy(self.api.objects[_MARIADB])
        if self.main or body["spec"].get("suspend"):
            if self.main and self.is_latched and not body["spec"].get("suspend"):
                self.ran.append("the operator stopped all members")
            super()._operate()
            return
        rows = {row["type"]: row for row in body["status"]["conditions"]}
        rows["Ready"] |= {"status": "False", "reason": "Failed", "message": self.ready_message}
        self._put(MARIADBS, body)

    def _start(self, name: str) -> None:
        """A member bootstraps only with both the bootstrap file and safe_to_bootstrap."""
        self.api.add(PODS, self._pod(self.servers[name]))
        self.ending.discard(name)
        server = self.servers[name]
        found = _STATE.search(server.grastate)
        if name in self.damaged:
            return
        if BOOTSTRAP_FILE not in self.config[name] or found is None or found[3] != "1":
            if self.waits:
                _wait(server)
            return
        assert not self.main, "a second cluster"
        uuid, seqno = found[1], int(found[2])
        if uuid == ZERO:
            uuid, seqno = OTHER, 1
        else:
            assert (uuid, seqno) == server.recovered, "it begins with a position that it does not have"
        self._serve(name, uuid, seqno)

    def _join(self, name: str) -> None:
        """With a position under the same UUID it keeps its own rows, even diverged ones; otherwise it gets an
        SST.
        """
        if not self.main or not self.servers[name].scheduled:
            return
        first = self.servers[min(self.main)]
        found = _STATE.search(self.servers[name].grastate)
        keeps = found is not None and found[1] == first.uuid and int(found[2]) >= 0
        self.sources[name] = "IST" if keeps else "SST"
        self.rows[name] = self.rows[first.name] | (self.rows[name] if keeps else frozenset())
        self._serve(name, first.uuid, first.seqno)

    def _serve(self, name: str, uuid: str, seqno: int) -> None:
        server = self.servers[name]
        self.main.add(name)
        server.start += 1
        server.runs = server.primary = server.answers = server.ready = True
        server.uuid, server.seqno, server.restarts, server.transfer = uuid, seqno, 0, False
        server.empty, server.schemas = False, ("shop",)
        self.among(*sorted(self.main))

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        scripts: dict[str, Callable[[str, list[str]], None]] = {
            starting.PREPARE: self._prepare,
            starting.RESTORE: self._restore,
            starting.SETTLE: self._settle,
        }
        if pod.name in self.ending:
            self.servers[pod.name].runs = False
            return Result(stderr=b"cannot exec in a stopped state", exit_status=128)
        if argv[0] != "env" or argv[4] not in scripts:
            if self.restarting and argv[0] == "env" and argv[4] == shell.FILES:
                self._restart(next(one for one in self.servers if f"-{one}-" in pod.name))
            return super().__call__(pod, argv, stdin)
        name = next(one for one in self.servers if one in pod.name)
        self.ran.append(f"{next(key for key in vars(starting) if getattr(starting, key) is argv[4])} {name}")
        idle = not self.has_pod(name) or not self.servers[name].scheduled
        assert pod.name == name or idle, "its server may be using the files"
        scripts[argv[4]](name, list(argv[6:]))
        return Result()

    def _restart(self, name: str) -> None:
        if self.has_pod(name):
            self.servers[name].restarts += 1
            self._put(PODS, self._pod(self.servers[name]))

    def _prepare(self, name: str, words: list[str]) -> None:
        server, kept = self.servers[name], self.kept[name]
        kept.setdefault("grastate", server.grastate)
        kept.setdefault("gvwstate", server.gvwstate)
        kept.setdefault("bootstrap", self.config[name].get(BOOTSTRAP_FILE, ""))
        server.grastate, server.gvwstate = words[3] + "\n", ""
        self.config[name].pop(BOOTSTRAP_FILE, None)
        if words[4]:
            self.config[name][BOOTSTRAP_FILE] = words[4]

    def _restore(self, name: str, words: list[str]) -> None:
        del words
        server, kept = self.servers[name], self.kept[name]
        if not kept:
            return
        server.grastate, server.gvwstate = kept["grastate"], kept["gvwstate"]
        self.config[name].pop(BOOTSTRAP_FILE, None)
        if kept["bootstrap"]:
            self.config[name][BOOTSTRAP_FILE] = kept["bootstrap"]
        kept.clear()

    def _settle(self, name: str, words: list[str]) -> None:
        del words
        self.config[name].pop(BOOTSTRAP_FILE, None)
        self.servers[name].stale = False
        self.kept[name].clear()

    def content(self) -> Any:
        """What a client reads, or would read from the member with the latest data."""
        return sorted(self.rows[min(self.main)] if self.main else max(self.rows.values(), key=len))

    def residue(self) -> Any:
        """The temporary files of the bootstrap."""
        return {name: (sorted(self.config[name]), sorted(self.kept[name])) for name in self.servers}


def _killed(truth: Dead) -> None:
    """db-1 has one more row than the others; the operator's recovery is stuck."""
    truth.kill(100, 101, 100)
    truth.main.clear()
    truth.rows["db-1"] = SHOP | {"pot"}
    truth.latch, truth.ready_message = "False", "recovery status not completed"
    for server in truth.servers.values():
        server.restarts = 4


def _wait(server: Server) -> None:
    """Make a server wait for a Primary component, without a socket."""
    server.runs, server.answers, server.ready, server.primary = True, False, False, False


def _waiting(truth: Dead) -> None:
    """All were killed and started again, and wait for each other."""
    _killed(truth)
    truth.waits = True
    for server in truth.servers.values():
        _wait(server)


def _restarting(truth: Dead) -> None:
    """Each server waits half a minute for the others, exits, and is restarted."""
    _killed(truth)
    truth.restarting = True


def _aborted(truth: Dead) -> None:
    """mariadb-operator #1108: the SST to two members was broken off."""
    _killed(truth)
    for name in ("db-0", "db-2"):
        truth.stop(name, transfer=True, grastate=f"uuid:    {ZERO}\nseqno:   -1\nsafe_to_bootstrap: 0\n")
        truth.servers[name].gvwstate, truth.rows[name] = "", frozenset({"half a cup"})


def _two_histories(truth: Dead) -> None:
    """db-2 was started alone under the same UUID, and took a write."""
    _killed(truth)
    alone = (node(2, 7),)
    truth.stop("db-2", recovered=(U, 90), view=alone, view_names=("db-2",), gvwstate=gvwstate(*alone))
    truth.rows["db-2"] = SHOP | {"vase"}


def _stale_files(truth: Dead) -> None:
    """mariadb-operator #1626: 1-bootstrap.cnf and safe_to_bootstrap are still on members that are behind."""
    _killed(truth)
    for name in ("db-0", "db-2"):
        truth.config[name][BOOTSTRAP_FILE] = "left"
        truth.servers[name].grastate = f"uuid:    {U}\nseqno:   -1\nsafe_to_bootstrap: 1\n"


def _no_node(truth: Dead) -> None:
    """mariadb-operator #1082: a pod finds no node, and the operator waits for it."""
    _killed(truth)
    truth.servers["db-2"].scheduled = False


def _latched(truth: Dead) -> None:
    """mariadb-operator #1863: the cluster is healthy, but a resumed operator would stop all members."""
    truth.latch, truth.spec = "False", {"suspend": True}


def _forced(truth: Dead) -> None:
    """Settings from an earlier recovery are still present."""
    truth.galera = {"recovery": {"enabled": True, "forceClusterBootstrapInPod": "db-2"}}
    truth.config["db-1"][BOOTSTRAP_FILE], truth.servers["db-1"].stale = "left", True


DEAD: dict[str, Callable[[Dead], None]] = {
    "killed": _killed,
    "aborted transfers": _aborted,
    "two histories": _two_histories,
    "stale files": _stale_files,
    "no node": _no_node,
    "waiting": _waiting,
    "restarting": _restarting,
    "latched": _latched,
    "forced": _forced,
}


def make(state: str = testing.HEALTHY) -> tuple[Dead, testing.World]:
    """A world in a state, and its truth."""
    truth = Dead()
    if state != testing.HEALTHY:
        DEAD[state](truth)
    world = testing.World(
        cluster=CLUSTER,
        kubernetes=truth.kubernetes(),
        content=truth.content,
        damage=lambda: None,
        residue=truth.residue,
        clock=Ticking(truth),
    )
    return truth, world
