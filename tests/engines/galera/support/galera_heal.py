"""An in-memory Galera cluster with its operator, StatefulSet controller and kubelet.

`Truth` holds the true state: which members are in the component with the data, and what their volumes
contain. Time is virtual: as it passes, missing pods are recreated while the StatefulSet exists, and a
starting server joins, bootstraps or crashes depending on its volumes.
"""

from __future__ import annotations

import copy
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from hasteward import (
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    PutBack,
    SectionWriter,
    hookimpl,
    testing,
)
from hasteward.domain.cluster import ClusterRef
from hasteward.ports.kubernetes import PODS, Json, PodRef, Resource
from hasteward.streams.proof import Algorithm
from hasteward_galera.facts import volumes
from hasteward_galera.plugin import GaleraEngine
from hasteward_galera.resources import MARIADBS, POD_NAME_LABEL, SERVICES, STATEFUL_SETS
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes, Result

from tests.engines.galera.support.galera_kit import CLUSTER, OTHER, U, World, gvwstate, node

Key = tuple[str, str, str]
_MARIADB: Key = (MARIADBS.title, "db", "db")
_SET: Key = (STATEFUL_SETS.title, "db", "db")
SERVICE: Key = (SERVICES.title, "db", "db-primary")
SHOP = frozenset({"tea", "cup"})


@dataclass
class Truth(World):
    """The true state, independent of the API objects."""

    #: who is in the component with the data
    main: set[str] = field(default_factory=lambda: {"db-0", "db-1", "db-2"})
    rows: dict[str, frozenset[str]] = field(
        default_factory=lambda: dict.fromkeys(("db-0", "db-1", "db-2"), SHOP)
    )
    #: members whose server cannot start with its current data
    broken: set[str] = field(default_factory=set)
    config: dict[str, dict[str, str]] = field(default_factory=lambda: {f"db-{n}": {} for n in range(3)})
    aside: dict[str, dict[str, frozenset[str]]] = field(
        default_factory=lambda: {f"db-{n}": {} for n in range(3)}
    )
    #: whether the old data fits beside the new
    roomy: bool = False
    #: KiB that a transfer has brought
    received: int = 0
    #: how many polls the operator takes to notice that it is suspended
    busy: int = 2
    fails_over: bool = True
    #: the operator's name for that setting
    failover_field: str = "autoFailover"
    ran: list[str] = field(default_factory=list)
    sources: dict[str, str] = field(default_factory=dict)
    api: FakeKubernetes = field(default_factory=FakeKubernetes)

    # -- the objects -------------------------------------------------------------------------------------

    def kubernetes(self) -> FakeKubernetes:
        """An API server with this cluster's objects, which notifies the operator of every change."""
        self.api = Attentive(self, kubelet=True)
        told = super().kubernetes()
        self.api.objects, self.api.logs = told.objects, told.logs
        self.api.version = 1000
        self.api.truth = self
        meta = self.api.objects[_MARIADB]["metadata"]
        meta["annotations"] = {"team": "shop"}
        status = self.api.objects[_MARIADB]["status"]
        status["currentPrimaryPodIndex"] = int(self.primary[-1])
        spec = self.api.objects[_MARIADB]["spec"]
        spec["galera"]["primary"] = {"podIndex": int(self.primary[-1]), self.failover_field: self.fails_over}
        self.api.objects[_SET] |= {"apiVersion": "apps/v1", "kind": "StatefulSet"}
        self.api.add(SERVICES, {"metadata": {"name": SERVICE[2], "namespace": "db"}, "spec": {}})
        self._select(self.primary)
        self.tick()
        return self.api

    def endpoint(self) -> str:
        """The member that clients of the primary Service reach, or ""."""
        spec = self.api.objects[SERVICE]["spec"]
        server = self.servers[spec["selector"][POD_NAME_LABEL]]
        is_published = spec.get("publishNotReadyAddresses") or not server.unprobed
        return server.name if server.name in self.main and is_published else ""

    def _select(self, member: str) -> None:
        """Point the primary Service at a member. As the operator does, leave its other fields alone."""
        if service := self.api.objects.get(SERVICE):
            self._put(SERVICES, service | {"spec": service["spec"] | {"selector": {POD_NAME_LABEL: member}}})

    def has_pod(self, name: str) -> bool:
        """Whether it has a pod that is not kept from starting."""
        pod = self.api.objects.get((PODS.title, "db", name))
        return pod is not None and "schedulingGates" not in pod["spec"]

    def _create_pod(self, name: str) -> None:
        """Create the pod if it is missing. With a scheduling gate it gets no node."""
        if (PODS.title, "db", name) in self.api.objects:
            return
        gates = self.api.objects[_SET]["spec"]["template"]["spec"].get("schedulingGates")
        if not gates:
            self._start(name)
            return
        pod = self._pod(replace(self.servers[name], scheduled=False, runs=False))
        self.api.add(PODS, pod | {"spec": pod["spec"] | {"schedulingGates": gates}})

    # -- operator and kubelet --

    def tick(self) -> None:
        """Let the operator, the controller and the kubelet take one step."""
        self._stop_servers()
        self._operate()
        if _SET in self.api.objects:
            for name in self.servers:
                self._create_pod(name)
        for name, server in self.servers.items():
            if self.has_pod(name):
                self._put(PODS, self._pod(server))
        if _SET in self.api.objects:
            ready = sum(server.runs for server in self.servers.values())
            self._put(STATEFUL_SETS, self.api.objects[_SET] | {"status": {"readyReplicas": ready}})

    def _put(self, resource: Resource, body: Json) -> None:
        key = (resource.title, "db", body["metadata"]["name"])
        old = self.api.objects.get(key)
        kept = old["metadata"] if old else body["metadata"]
        if old is None or old != body | {"metadata": kept}:
            self.api.add(resource, copy.deepcopy(body | {"metadata": kept}))

    def _stop_servers(self) -> None:
        """Cleanly stop every server whose pod is gone, and update the others' views."""
        for name, server in self.servers.items():
            if server.runs and not self.has_pod(name):
                server.runs, server.gvwstate = False, ""
                server.recovered = (server.uuid, server.seqno)
                self.main.discard(name)
                self.among(*sorted(self.main))

    def _operate(self) -> None:
        body = copy.deepcopy(self.api.objects[_MARIADB])
        spec, status = body["spec"], body["status"]
        rows = {row["type"]: row for row in status["conditions"]}
        if spec.get("suspend"):
            self.busy -= 1
            if self.busy <= 0:
                rows["Ready"] |= {"status": "False", "reason": "Suspended", "message": "Suspended"}
        else:
            rows["Ready"] |= {"status": "True", "reason": "StatefulSetReady", "message": "Running"}
            status["currentPrimaryPodIndex"] = spec["galera"]["primary"]["podIndex"]
            status["currentPrimary"] = f"db-{status['currentPrimaryPodIndex']}"
            self._select(status["currentPrimary"])
            if _SET not in self.api.objects:
                self.ran.append("the operator made a new StatefulSet")
                self.api.add(STATEFUL_SETS, self._stateful_set())
        self._put(MARIADBS, body)

    def _start(self, name: str) -> None:
        """Create a pod and start its server from the content of its volumes."""
        self.api.add(PODS, self._pod(self.servers[name]))
        server = self.servers[name]
        server.start += 1
        server.throttling, server.queue = False, 0
        if volumes.BOOTSTRAP_FILE in self.config[name]:
            if server.empty:
                self.found_a_cluster(name)
            elif len(server.view) == 1:  # the last member of its cluster bootstraps it again
                server.runs = True
            return
        if name in self.broken and not server.empty:
            server.gvwstate = gvwstate(*server.view)
            return
        self.rows[name] = self.rows[min(self.main)]
        self.sources[name] = self.config[name].get(volumes.DONOR_FILE, "anybody")
        self.broken.discard(name)
        self.main.add(name)
        server.runs, server.primary, server.empty, server.stale = True, True, False, False
        server.uuid, server.seqno, server.schemas, server.restarts = U, 100, ("shop",), 0
        self.among(*sorted(self.main))

    def found_a_cluster(self, name: str) -> None:
        """Make a member bootstrap a second, empty cluster."""
        server = self.servers[name]
        self.main.discard(name)
        self.among(*sorted(self.main))
        self.among(name)
        server.runs, server.uuid, server.seqno, server.schemas = True, OTHER, 1, ()
        server.empty, self.rows[name] = False, frozenset()

    # -- what runs in pods -------------------------------------------------------------------------------

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        self._stop_servers()
        scripts: dict[str, Callable[[str, list[str]], Result]] = {
            volumes.CLEAR: self._clear,
            volumes.CONFIGURE: self._configure,
            volumes.SAVE_STATE: self._save_state,
            volumes.TIDY: self._tidy,
            volumes.SIZE: lambda _name, _words: Result(b"64\n"),
            volumes.TAR: lambda name, _words: Result(repr(sorted(self.rows[name])).encode() + bytes(1024)),
        }
        if argv[0] != "env" or argv[4] not in scripts:
            return super().__call__(pod, argv, stdin)
        name = next(one for one in self.servers if one in pod.name)
        self.ran.append(next(key for key in vars(volumes) if getattr(volumes, key) is argv[4]))
        # Only `capture` reads beside a pod whose server is down, and then proves that none has run.
        is_capture = pod.name.startswith("hasteward-capture-") and not self.servers[name].runs
        assert pod.name == name or is_capture or not self.has_pod(name), "its server may be using the files"
        return scripts[argv[4]](name, list(argv[6:]))

    def _clear(self, name: str, words: list[str]) -> Result:
        assert words[0] == "/data"
        if words[1] and not self.servers[name].empty:
            self.aside[name][words[1]] = self.rows[name]
        self.rows[name], self.servers[name].empty = frozenset(), True
        return Result()

    def _configure(self, name: str, words: list[str]) -> Result:
        assert words[0] == "/config"
        self.config[name].pop(volumes.BOOTSTRAP_FILE, None)
        self.config[name][words[1]] = words[2]
        self.servers[name].stale = False
        return Result()

    def _save_state(self, name: str, words: list[str]) -> Result:
        self.servers[name].grastate = f"{words[1]}\n"
        return Result()

    def _tidy(self, name: str, words: list[str]) -> Result:
        self.aside[name].pop(words[1], None)
        self.config[name].pop(words[3], None)
        return Result()

    def _disk(self, server: Any) -> str:  # type: ignore[override]
        free = (900_000 if self.roomy else 200_000) - self.received
        return f"@@ disk 0\n/dev/x 1000000 100000 {free} 10% /var/lib/mysql\n"

    def content(self) -> Any:
        """What a client reads."""
        return sorted(self.rows[min(self.main)])

    def residue(self) -> Any:
        """The extra files on the volumes, apart from the operator's."""
        files = {name: sorted(set(held) - {volumes.BOOTSTRAP_FILE}) for name, held in self.config.items()}
        return {name: (files[name], sorted(self.aside[name])) for name in self.servers}


class Attentive(FakeKubernetes):
    """An API server whose operator reacts to every change at once."""

    truth: Truth

    def create(self, resource: Resource, namespace: str, body: Any) -> Json:
        found = super().create(resource, namespace, body)
        self.truth.tick()
        return found

    def patch(self, resource: Resource, namespace: str, name: str, body: Any) -> Json:
        found = super().patch(resource, namespace, name, body)
        self.truth.tick()
        return found


class Ticking(VirtualClock):
    """A virtual clock that ticks the cluster on every sleep."""

    def __init__(self, truth: Truth) -> None:
        super().__init__()
        self._truth = truth

    def sleep(self, seconds: float) -> None:
        """Advance the time and tick the cluster."""
        super().sleep(seconds)
        self._truth.tick()


# -- faults --


def crashes(truth: Truth, name: str = "db-2") -> None:
    """A member crashes on damaged files; the others have all of its data."""
    truth.main.discard(name)
    view = truth.servers[name].view
    truth.among(*sorted(truth.main))
    truth.stop(name, restarts=9, recovered=(U, 90), view=view)
    truth.broken.add(name)


def stalls(world: World, name: str = "db-0") -> None:
    """A member is Synced but applies nothing, so flow control pauses all commits."""
    server = world.servers[name]
    server.throttling, server.queue, server.seqno = True, 30, 70


def _roomy(truth: Truth) -> None:
    crashes(truth)
    truth.roomy = True


def _first(truth: Truth) -> None:
    """The primary, ordinal 0, crashes and the operator does not fail over."""
    crashes(truth, "db-0")
    truth.fails_over = False


def _suspended(truth: Truth) -> None:
    crashes(truth)
    truth.spec, truth.busy = {"suspend": True}, 0


def _latched(truth: Truth) -> None:
    crashes(truth)
    truth.latch = "False"


def _apart(truth: Truth) -> None:
    """db-1 runs but is non-Primary."""
    truth.main.discard("db-1")
    truth.among("db-0", "db-2")
    truth.servers["db-1"].primary = False
    truth.servers["db-1"].view = tuple(node(n) for n in range(3))


def _second(truth: Truth) -> None:
    """db-2 was recreated with a stale 1-bootstrap.cnf."""
    truth.config["db-2"][volumes.BOOTSTRAP_FILE] = ""
    truth.servers["db-2"].stale = True
    truth.found_a_cluster("db-2")


def _refuses(truth: Truth) -> None:
    """db-2's data is intact, but a stale 1-bootstrap.cnf makes it try to bootstrap, which it refuses."""
    crashes(truth)
    truth.broken.clear()
    truth.config["db-2"][volumes.BOOTSTRAP_FILE] = ""
    truth.servers["db-2"].log = "It may not be safe to bootstrap the cluster from this node\n"


def _diverged(truth: Truth) -> None:
    """db-2 formed its own component and took a write."""
    truth.main.discard("db-2")
    truth.among("db-0", "db-1")
    truth.among("db-2")
    truth.servers["db-2"].seqno = 101
    truth.rows["db-2"] = SHOP | {"pot"}


SICK: dict[str, Callable[[Truth], None]] = {
    "crashing": crashes,
    "crashing, with room": _roomy,
    "the primary, number 0": _first,
    "suspended by somebody": _suspended,
    "latched": _latched,
    "apart": _apart,
    "the primary stalls": stalls,
    "a second cluster": _second,
    "refuses to bootstrap": _refuses,
    "diverged": _diverged,
}


def make(
    state: str = testing.HEALTHY, kind: type[testing.World] = testing.World
) -> tuple[Truth, testing.World]:
    """Build a world in the given state; returns it with its true state."""
    truth = Truth()
    if state != testing.HEALTHY:
        SICK[state](truth)
    api = truth.kubernetes()
    world = kind(
        cluster=CLUSTER,
        kubernetes=api,
        content=truth.content,
        damage=lambda: None,
        residue=truth.residue,
        clock=Ticking(truth),
    )
    return truth, world


class WithADump(GaleraEngine):
    """The engine with stubs for dump and undo, which have their own tests with SQL."""

    @hookimpl
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        return PutBack()

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        del cluster, options
        writer = SectionWriter(context, sink, Algorithm.SHA256)
        writer.text("line", "", b"rows")
        return DumpProof("db-1", "11.8", writer.sections)
