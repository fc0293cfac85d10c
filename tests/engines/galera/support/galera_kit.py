"""An in-memory Galera cluster that answers the engine's scripts and exposes its true state."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

import yaml
from made_engines import made_engine
from plans import Planner

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Diagnosis, TriageReport
from hasteward.pipelines.repair.run import RepairResult, repair
from hasteward.ports.context import Depth, EngineContext, Run
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS, SECRETS, Json, PodRef
from hasteward_galera.facts import shell, starting
from hasteward_galera.facts.events import EVENTS_QUERY
from hasteward_galera.facts.last_stop import WAITING_FILES
from hasteward_galera.plugin import plugin
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS, STORAGE_CLASSES, ZERO
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes, Result
from hasteward_testing.reporter import Approval, RecordingReporter
from hasteward_testing.repository import FakeRepository

CLUSTER = ClusterRef("galera", "db", "db")
PASSWORD = "root's \"pass\\word"
U = "67a44ea9-63a8-11ef-98a2-2b0c0aa0a627"
OTHER = "99999999-63a8-11ef-98a2-2b0c0aa0a627"
ENGINE = made_engine(
    plugin.info(), plugin, frozenset({"triage", "plan", "heal", "dump", "restore", "put_back"})
)


def node(number: int, start: int = 1) -> str:
    """Galera's node UUID for one start of a member's server."""
    return f"0000000{number}-0000-0000-0000-00000000000{start}"


def gvwstate(*nodes: str, kind: int = 3) -> str:
    """``gvwstate.dat`` as a server leaves it after a crash."""
    members = "".join(f"member: {one} 0\n" for one in nodes)
    return f"my_uuid: {nodes[0]}\n#vwbeg\nview_id: {kind} {nodes[0]} 5\nbootstrap: 0\n{members}#vwend\n"


def grastate(uuid: str = U, seqno: int = -1, safe: int = 0) -> str:
    return (
        f"# GALERA saved state\nversion: 2.1\nuuid:    {uuid}\nseqno:   {seqno}\nsafe_to_bootstrap: {safe}\n"
    )


def start_log(seqno: int, safe: int = 0, uuid: str = U) -> str:
    """What a starting server logs of its ``grastate.dat``."""
    return f"[Note] WSREP: Found saved state: {uuid}:{seqno}, safe_to_bootstrap: {safe}\n"


def members_page(uuid: str, nodes: Sequence[str], names: Sequence[str], deleted: str = "") -> bytes:
    """The root page of ``mysql.wsrep_cluster_members``. The row of member `deleted` is marked as such."""
    page = bytearray(bytes(99) + b"infimum\0" + bytes(5) + b"supremum")
    records = [99]
    for process, name in zip(nodes, names, strict=True):
        page += bytes([0x20 if name == deleted else 0]) + bytes(4)
        records.append(len(page))
        page += process.encode() + bytes(13) + uuid.encode() + name.ljust(32).encode()
    for record, following in zip(records, [*records[1:], 112], strict=True):
        page[record - 2 : record] = (following - record).to_bytes(2, signed=True)
    return bytes(page)


@dataclass
class Server:
    """One member. `runs` is whether its container runs; a stopped one exposes only its files."""

    number: int
    runs: bool = True
    uuid: str = U
    seqno: int = 100
    primary: bool = True
    state: str = "Synced"
    ready: bool = True
    #: its readiness probe has not succeeded yet
    unprobed: bool = False
    terminating: bool = False
    #: the node UUIDs and the names of the members of its component
    view: tuple[str, ...] = ()
    view_names: tuple[str, ...] = ()
    size: int | None = None
    start: int = 1
    version: str = "11.8.2-MariaDB-log"
    desync: int = 0
    queue: int = 0
    paused: float = 0.0
    throttling: bool = False
    upper: bool = True
    answers: bool = True
    #: its container has ended, but its pod does not say so yet
    ended: bool = False
    said: str = "ERROR 2002 (HY000): Can't connect to local server"
    grastate: str = field(default_factory=grastate)
    gvwstate: str = ""
    transfer: bool = False
    schemas: tuple[str, ...] = ("shop",)
    empty: bool = False
    #: None when the recovery fails
    recovered: tuple[str, int] | None = (U, 100)
    recovered_view: bool = True
    #: why a helper pod could not recover its position, as its own container tells
    obstacle: str = ""
    #: tables that InnoDB knows, and whose files are gone
    missing_tables: tuple[str, ...] = ()
    #: the file system refuses to read some of its files
    denied: bool = False
    #: volume size and free space, in KiB
    capacity: int = 1000
    free: int = 900
    #: space used by others on the same file system
    foreign: int = 0
    stale: bool = False
    #: the script of a state transfer runs in its container
    sending: bool = False
    #: what DNS answers for its name, if not its address; "" for nothing
    cached_address: str | None = None
    restarts: int = 0
    reason: str = "CrashLoopBackOff"
    pod: bool = True
    claim: bool = True
    scheduled: bool = True
    #: the logs of the previous and of the running server
    log: str = ""
    running_log: str = ""
    #: requested and actual size of its claim
    claim_size: tuple[str, str] = ("1Gi", "1Gi")
    #: other causes of failing writes
    faults: str = ""
    #: exit status of a recovery that fails
    recover_status: int = 1
    #: the status of each scheduled event of the schema shop; None if the query fails
    events: dict[str, str] | None = field(default_factory=dict)
    scheduler: str = "ON"
    replica_threads: int = 0

    @property
    def name(self) -> str:
        return f"db-{self.number}"

    @property
    def node(self) -> str:
        return node(self.number, self.start)


def three() -> dict[str, Server]:
    """Three healthy servers in one component."""
    nodes, names = tuple(node(n) for n in range(3)), tuple(f"db-{n}" for n in range(3))
    return {f"db-{n}": Server(n, view=nodes, view_names=names) for n in range(3)}


@dataclass
class World:
    """Three servers, their answers, and the operator's status."""

    servers: dict[str, Server] = field(default_factory=three)
    replicas: int = 3
    spec: dict[str, Any] = field(default_factory=dict)
    galera: dict[str, Any] = field(default_factory=dict)
    latch: str = "True"
    latched: datetime | None = None
    recovery: dict[str, Any] = field(default_factory=dict)
    ready_message: str = "Running"
    retention: str = "Retain"
    primary: str = "db-0"
    #: whether the storage class allows expansion; None if it cannot be read
    grows: bool | None = None
    new_claims: str = "1Gi"
    #: conditions of the MariaDB as status and reason, beside or instead of the usual ones; None removes one
    conditions: dict[str, tuple[str, str] | None] = field(default_factory=dict)
    argvs: list[list[str]] = field(default_factory=list)
    fed: list[bytes] = field(default_factory=list)
    folders: list[str] = field(default_factory=list)
    extra: list[Json] = field(default_factory=list)
    on_ask: Any = None
    #: handles the database's client programs, if set
    database: Any = None

    def stop(self, name: str, **changed: Any) -> Server:
        """Stop a member's container; `changed` overrides the state of its files."""
        server = self.servers[name]
        server.runs, server.gvwstate = False, gvwstate(*server.view) if server.view else ""
        for what, value in changed.items():
            setattr(server, what, value)
        return server

    def kill(self, *seqnos: int) -> None:
        """Kill all members of the component at once, at these seqnos."""
        for server, seqno in zip(self.servers.values(), seqnos, strict=True):
            self.stop(server.name, recovered=(U, seqno))

    def among(self, *names: str) -> None:
        """Put exactly these members into one component."""
        nodes = tuple(self.servers[name].node for name in names)
        for name in names:
            self.servers[name].view, self.servers[name].view_names = nodes, names

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        """What a container answers to one exec."""
        self.argvs.append(list(argv))
        self.fed.append(stdin)
        if argv[0] != "env":  # the database's own programs, and the search for orphans
            answer = self.database(pod, argv, stdin) if self.database is not None else None
            return answer if answer is not None else Result()
        text, words = argv[4], list(argv[6:])
        if text == starting.RESOLVE:
            server = self.servers[pod.name]
            address = f"10.0.0.{server.number}" if server.cached_address is None else server.cached_address
            return Result(f"{address}\n".encode(), exit_status=0 if address else 1)
        if text == starting.SENDING:
            return Result(b"" if self.servers[pod.name].sending else b"idle\n")
        if text == WAITING_FILES:
            server = self.servers[pod.name]
            page = base64.encodebytes(members_page(server.uuid, server.view, server.view_names)).decode()
            files = f"@@ grastate 0\n{server.grastate}\n@@ members 0\n{page}"
            return Result(f"{files}@@ obstacles 0\n{server.obstacle}\n".encode())
        if EVENTS_QUERY in words:
            return Result(self._events(self.servers[pod.name]).encode())
        if text == shell.STATUS:
            server = self.servers[pod.name]
            if self.on_ask is not None:
                self.on_ask(server)
            if server.ended:
                return Result(stderr=b"cannot exec in a stopped state", exit_status=128)
            return Result(self._status(server).encode())
        name = next(one for one in self.servers if f"-{one}-" in pod.name)
        self.folders.append(words[1] if text == shell.FILES else words[0])
        if text == shell.RECOVER and self.servers[name].denied:
            return Result(stderr=b"cp: cannot open '/data/ibdata1': Permission denied", exit_status=1)
        answer = self._files(self.servers[name]) if text == shell.FILES else self._recover(self.servers[name])
        return Result(answer.encode())

    def _status(self, server: Server) -> str:
        there = "there\n" if server.stale else ""
        if not server.answers:
            return f"@@ status 1\n{server.said}\n{self._disk(server)}@@ bootstrap 0\n{there}"
        size = server.size if server.size is not None else len(server.view)
        rows = {
            "wsrep_cluster_state_uuid": server.uuid,
            "wsrep_last_committed": server.seqno,
            "wsrep_cluster_status": "Primary" if server.primary else "non-Primary",
            "wsrep_local_state_comment": server.state,
            "wsrep_ready": "ON" if server.ready else "OFF",
            "wsrep_connected": "ON",
            "wsrep_cluster_size": size,
            "wsrep_gcomm_uuid": server.node,
            "wsrep_local_recv_queue": server.queue,
            "wsrep_flow_control_paused": server.paused,
            "wsrep_flow_control_requested": str(server.throttling).lower(),
        }
        lines = [f"hasteward_version\t{server.version}", f"hasteward_desync\t{server.desync}"]
        lines += ["wsrep_on_now\tON"]
        lines += [f"{name.upper() if server.upper else name}\t{value}" for name, value in rows.items()]
        lines += ["hasteward_end\tok", f"hasteward_schemas\t{len(server.schemas)}"]
        lines += self._view(server)
        lines += [f"hasteward_events\t{len(server.events or ())}"]
        text = "\n".join(lines)
        return f"@@ status 0\n{text}\n{self._disk(server)}@@ bootstrap 0\n{there}"

    @staticmethod
    def _events(server: Server) -> str:
        lines = [
            f"@@ status {int(server.events is None)}",
            f"server\t{server.scheduler}\t{server.replica_threads}",
        ]
        for name, status in (server.events or {}).items():
            texts = ("shop", name, "clerk@%", "utf8mb4", "utf8mb4_bin")
            lines.append("\t".join(["event", *(text.encode().hex() for text in texts), status]))
        return "\n".join(lines)

    def _view(self, server: Server) -> list[str]:
        if not server.view:
            return []
        names = server.view_names or tuple(f"db-{one[7]}" for one in server.view)
        members = [f"member\t{one}\t{name}" for one, name in zip(server.view, names, strict=True)]
        return [f"view\t{server.uuid}", *members]

    @staticmethod
    def _disk(server: Server) -> str:
        used = server.capacity - server.free
        data = f"@@ data 0\n{used - server.foreign}\t/var/lib/mysql\n"
        faults = f"@@ faults 0\n{server.faults}\n"
        return f"{data}@@ disk 0\n/dev/x {server.capacity} {used} {server.free} - /var/lib/mysql\n{faults}"

    def _files(self, server: Server) -> str:
        presence = "empty" if server.empty else "there"
        parts = [f"@@ presence 0\n{presence}\n"]
        for name, text in (("grastate", server.grastate), ("gvwstate", server.gvwstate)):
            parts.append(f"@@ {name} {0 if text and not server.empty else 3}\n{text}\n")
        parts.append(f"@@ schemas 0\n{''.join(f'{name}/' for name in server.schemas)}\n")
        transfer = "unfinished\n" if server.transfer else ""
        return "".join(parts) + f"@@ transfer 0\n{transfer}" + self._disk(server)

    def _recover(self, server: Server) -> str:
        if server.recovered is None:
            return f"@@ recover {server.recover_status}\n[ERROR] InnoDB: corrupted\n@@ view 1\n\n"
        uuid, seqno = server.recovered
        view = "\n".join(self._view(server)) if server.recovered_view else ""
        return (
            f"@@ recover 0\nWSREP: Recovered position: {uuid}:{seqno}\n@@ view {0 if view else 1}\n{view}\n"
            f"@@ missing 0\n{' '.join(server.missing_tables)}\n"
        )

    # -- the API -----------------------------------------------------------------------------------------

    def kubernetes(self) -> FakeKubernetes:
        """An API server that holds this world's objects."""
        api = FakeKubernetes(self, kubelet=True)
        api.add(MARIADBS, self._mariadb())
        api.add(STATEFUL_SETS, self._stateful_set())
        for server in self.servers.values():
            if server.pod:
                api.add(PODS, self._pod(server))
            if server.claim:
                body = _named(f"storage-{server.name}", f"claim-{server.name}")
                requested, capacity = server.claim_size
                body["spec"] = {"storageClassName": "fast", "resources": {"requests": {"storage": requested}}}
                body["status"] = {"phase": "Bound", "capacity": {"storage": capacity}}
                api.add(PERSISTENT_VOLUME_CLAIMS, body)
            api.logs[server.name, "mariadb", False] = server.running_log
            api.logs[server.name, "mariadb", True] = server.log
        if self.grows is not None:
            named = {"name": "fast", "namespace": ""}
            api.add(STORAGE_CLASSES, {"metadata": named, "allowVolumeExpansion": self.grows})
        for body in self.extra:
            api.add(PODS, body)
        data = {"password": base64.b64encode(PASSWORD.encode()).decode()}
        api.add(SECRETS, _named("db-root", "secret") | {"data": data})
        return api

    def _mariadb(self) -> Json:
        # The operator writes conditions in no particular order.
        rows = [
            ("Ready", "True" if self.latch == "True" else "False", "StatefulSetReady", self.ready_message),
            ("Updated", "True", "Updated", "Updated"),
            ("GaleraReady", self.latch, "GaleraReady", "Galera ready"),
            ("GaleraConfigured", "True", "GaleraConfigured", "Galera configured"),
        ]
        conditions = [dict(zip(("type", "status", "reason", "message"), row, strict=True)) for row in rows]
        if self.latched is not None:
            conditions[2]["lastTransitionTime"] = self.latched.strftime("%Y-%m-%dT%H:%M:%SZ")
        conditions = [row for row in conditions if row["type"] not in self.conditions]
        conditions += [
            {"type": kind, "status": told[0], "reason": told[1], "message": told[1]}
            for kind, told in self.conditions.items()
            if told is not None
        ]
        status: Json = {"conditions": conditions, "currentPrimary": self.primary, "replicas": 3}
        if self.recovery:
            status["galeraRecovery"] = self.recovery
        spec: Json = {
            "replicas": self.replicas,
            "image": "mariadb:11.8",
            "rootPasswordSecretKeyRef": {"name": "db-root", "key": "password"},
            "galera": {"enabled": True, **self.galera},
            **self.spec,
        }
        return _named("db", "mariadb") | {"spec": spec, "status": status}

    def _stateful_set(self) -> Json:
        policy = {"whenScaled": self.retention, "whenDeleted": "Retain"}
        spec: Json = {"replicas": self.replicas, "persistentVolumeClaimRetentionPolicy": policy}
        size = {"resources": {"requests": {"storage": self.new_claims}}}
        spec["volumeClaimTemplates"] = [{"metadata": {"name": "storage"}, "spec": size}]
        spec |= {"template": {"spec": {}}, "podManagementPolicy": "Parallel"}
        return _named("db", "sts") | {"spec": spec, "status": {"readyReplicas": 3}}

    @staticmethod
    def _pod(server: Server) -> Json:
        state: Json = {"running": {}} if server.runs else {"waiting": {"reason": server.reason}}
        # the statuses are sorted by name, so the agent comes first
        rows = [
            {"name": "agent", "state": {"running": {}}, "ready": True, "restartCount": 0},
            {
                "name": "mariadb",
                "state": state,
                "ready": server.runs and server.ready and not server.unprobed,
                "restartCount": server.restarts,
            },
        ]
        scheduled = {"type": "PodScheduled", "status": "True" if server.scheduled else "False"}
        claim = {"persistentVolumeClaim": {"claimName": f"storage-{server.name}"}}
        body = _named(server.name, f"pod-{server.name}")
        if server.terminating:
            body["metadata"]["deletionTimestamp"] = "2026-01-02T03:04:05Z"
        spec: Json = {
            "containers": [{"name": "mariadb"}, {"name": "agent"}],
            "volumes": [{"name": "storage", **claim}],
        }
        if server.scheduled:
            spec["nodeName"] = f"node-{server.number}"
        phase = "Running" if server.scheduled else "Pending"
        status = {"phase": phase, "containerStatuses": rows, "conditions": [scheduled]}
        status["podIP"] = f"10.0.0.{server.number}"
        return body | {"spec": spec, "status": status}


def _named(name: str, uid: str) -> Json:
    return {"metadata": {"name": name, "namespace": "db", "uid": uid}}


@dataclass
class Stage:
    """A world, and hasteward set up to run against it."""

    world: World = field(default_factory=World)
    reporter: RecordingReporter = field(default_factory=RecordingReporter)
    approval: Approval = field(default_factory=Approval)
    planned: Planner = field(default_factory=lambda: Planner(plugin))

    def context(self, depth: Depth = Depth.PLAIN) -> EngineContext:
        clock = VirtualClock()
        self.api = self.world.kubernetes()
        self.api.clock = clock
        return EngineContext(
            self.api, clock, self.reporter, Run("a" * 16, clock.now()), self.approval, depth=depth
        )

    def plan(self, **request: Any) -> RepairResult:
        """A dry run of a repair; its acts are then in `planned`."""
        self.approval.answer = False
        return repair(
            self.planned.engine, self.context(), CLUSTER, FakeRepository(), RepairRequest(**request)
        )

    def triage(self, *, deep: bool = False) -> TriageReport:
        return plugin.triage(self.context(Depth.DEEP if deep else Depth.PLAIN), CLUSTER)


def ids(report: TriageReport) -> list[str]:
    """The findings, by name."""
    return [found.id for found in report.diagnoses]


def found(report: TriageReport, name: str) -> Diagnosis:
    """The finding with this ID."""
    return next(one for one in report.diagnoses if one.id == name)


__all__ = [
    "CLUSTER",
    "ENGINE",
    "OTHER",
    "PASSWORD",
    "ZERO",
    "Server",
    "Stage",
    "U",
    "World",
    "found",
    "grastate",
    "gvwstate",
    "ids",
    "node",
    "three",
]


def granted(*files: str) -> set[tuple[str, str]]:
    """The (verb, resource) pairs that the shipped roles allow."""
    deploy = Path(__file__).parents[4] / "deploy"
    rules = [rule for name in files for rule in yaml.safe_load((deploy / name).read_text())["rules"]]
    return {(verb, resource) for rule in rules for verb in rule["verbs"] for resource in rule["resources"]}
