"""An in-memory Raft cluster that answers the engine's scripts and exposes its true state."""

from __future__ import annotations

import base64
import hashlib
import io
import json
import shlex
import tarfile
import zlib
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from made_engines import made_engine

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.run import RepairResult, repair
from hasteward.ports.context import EngineContext, Run, Tuning
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS, SECRETS, PodRef, Resource
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes, Result
from hasteward_testing.reporter import Approval, RecordingReporter
from hasteward_testing.repository import FakeRepository
from hasteward_vault.facts import shell
from hasteward_vault.facts.archive import Archive, ArchiveError
from hasteward_vault.facts.bolt import BLOCK
from hasteward_vault.plugin import plugin
from hasteward_vault.resources import STATEFUL_SETS

from tests.engines.vault.support.vault_files import BLANK, log, store

CREATE_POD = "^kubectl patch statefulset .* --dry-run=client .* kubectl create "
CLUSTER = ClusterRef("vault", "vault", "bao")
TOKEN = "s.canary0123456789"
START = datetime(2026, 11, 25, 3, 0, tzinfo=UTC)
ENGINE = made_engine(plugin.info(), plugin, frozenset({"triage", "plan", "heal", "dump", "restore"}))
_LABELS = {
    "app.kubernetes.io/name": "openbao",
    "app.kubernetes.io/instance": "bao",
    "component": "server",
}


def archive(index: int = 50, term: int = 3, state: bytes = b"\x07" * 4000, **changed: bytes) -> bytes:
    """A Raft snapshot as it is stored; `changed` replaces members (`meta_json`, `SHA256SUMS` ...)."""
    meta = json.dumps(
        {
            "Version": 1,
            "ID": "bolt-snapshot",
            "Index": index,
            "Term": term,
            "Configuration": {"Servers": [{"Suffrage": 0, "ID": "bao-0", "Address": "bao-0.x:8201"}]},
            "Size": len(state),
        }
    ).encode()
    sums = "".join(
        f"{hashlib.sha256(content).hexdigest()}  {name}\n"
        for name, content in (("meta.json", meta), ("state.bin", state))
    ).encode()
    members = {"meta.json": meta, "state.bin": state, "SHA256SUMS": sums, "SHA256SUMS.sealed": b"sealed" * 30}
    for name, content in changed.items():
        members[name.replace("_", ".")] = content
    target = io.BytesIO()
    with tarfile.open(fileobj=target, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for name, content in members.items():
            info = tarfile.TarInfo(name)
            info.size, info.mode = len(content), 0o600
            tar.addfile(info, io.BytesIO(content))
    raw = target.getvalue()
    return raw[: len(raw.rstrip(b"\0")) + -len(raw.rstrip(b"\0")) % 512 + 1024]


@dataclass
class Server:
    """One server; `follows` is the name of the one it takes for its leader."""

    name: str
    follows: str = "bao-0"
    active: bool = False
    sealed: bool = False
    initialized: bool = True
    version: str = "2.7.2"
    cluster_id: str = "c-1"
    committed: int = 50
    applied: int = 50
    active_since: str = "2026-11-25T01:00:00Z"
    storage: str = "raft"
    #: free MiB on a file system of 1000 MiB, which may be shared
    free: int = 900
    #: the size of vault.db; None if it is missing
    stored: int | None = 2**20
    address: str = "https://127.0.0.1:8200"
    #: the leader according to its Raft configuration; empty if none
    marks: str = "bao-0"
    running: bool = True
    #: term and index of its last log entry
    term: int = 3
    index: int = 50
    restarts: int = 0
    #: what is on its volume in place of the sound Raft files, by path; None for a file that cannot be read
    files: dict[str, bytes | None] | None = None
    #: its files were deleted, and it still has them open
    deleted: bool = False
    hangs: bool = False
    #: Raft runs although it is sealed, as while it joins
    joins: bool = False
    #: during how many more captures it writes to its files
    writes: int = 0
    #: like Vault, it has noticed its removal from the cluster
    removed: bool = False


@dataclass
class World:
    """Three servers, a token, and what they answer."""

    servers: dict[str, Server] = field(
        default_factory=lambda: {
            f"bao-{number}": Server(f"bao-{number}", active=number == 0) for number in range(3)
        }
    )
    voters: list[str] = field(default_factory=lambda: ["bao-0", "bao-1", "bao-2"])
    others: list[str] = field(default_factory=list)
    contact: dict[str, str] = field(default_factory=dict)
    key_term: int = 1
    snapshot: bytes = field(default_factory=archive)
    save_status: int = 0
    allowed: set[str] = field(
        default_factory=lambda: {"configuration", "autopilot", "keys", "save", "restore", "remove"}
    )
    replicas: int = 3
    installed: list[tuple[bytes, bool]] = field(default_factory=list)
    refuses: str = ""
    #: an error that the CLI reports after the server has accepted the snapshot
    unanswered: str = ""
    kept: dict[str, bytes] = field(default_factory=dict)
    temporary: int = 1000
    calls: list[str] = field(default_factory=list)
    after_save: Any = None
    comes_back_sealed: bool = False
    joins_with_vote: bool = True
    #: raft/peers.json of a server, which it reads when it is unsealed
    told: dict[str, str] = field(default_factory=dict)
    policy: str = "OrderedReady"
    #: the deleted pods that the StatefulSet has not created again
    held_back: set[str] = field(default_factory=set)
    #: the servers whose containers were restarted in their pods
    stopped: list[str] = field(default_factory=list)
    #: the answer of a container in which the server cannot be stopped
    unstoppable: Result | None = None

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        """What a container answers to one exec."""
        # A helper pod is called hasteward-MEMBER-RUN.
        server = self.servers.get(pod.name) or self.servers["-".join(pod.name.split("-")[1:3])]
        if argv[0] != "env":  # the search for orphans
            return Result()
        text, words = argv[4], list(argv[6:])
        names = {
            shell.STATUS: self._status,
            shell.RAFT: self._raft,
            shell.SAVE: self._save,
            shell.KEEP: self._keep,
            shell.FORGET: self._forget,
            shell.REMOVE_PEER: self._remove_peer,
            shell.CAPTURE: self._capture,
            shell.RESTORE: self._restore,
            shell.TEMPORARY: self._temporary,
            shell.STORED: self._stored,
            shell.CAPABILITIES: self._may,
            shell.BLOCKS: self._blocks,
            shell.LIST_FILES: self._list_files,
            shell.WRITE_PEERS_JSON: self._alone,
            shell.REMOVE_PEERS_JSON: self._not_alone,
            shell.STOP_SERVER: self._stop_server,
        }
        self.calls.append(next(method.__name__ for script, method in names.items() if script == text))
        return names[text](server, words, stdin)

    def _status(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        body: dict[str, Any] = {
            "type": "shamir",
            "initialized": server.initialized,
            "sealed": server.sealed,
            "t": 3,
            "n": 5,
            "version": server.version,
            "storage_type": server.storage,
        }
        if server.removed:
            body["removed_from_cluster"] = True
        if not server.sealed and server.initialized:
            body |= {
                "cluster_id": server.cluster_id,
                "is_self": server.active,
                "active_time": server.active_since if server.active else "0001-01-01T00:00:00Z",
                "leader_address": f"https://{server.follows}:8200",
                "leader_cluster_address": f"https://{server.follows}.bao-internal:8201"
                if server.follows
                else "",
                "raft_committed_index": server.committed,
                "raft_applied_index": server.applied,
            }
        code = 2 if server.sealed else 0
        status = "1\ncontext deadline exceeded" if server.hangs else f"{code}\n{json.dumps(body)}"
        text = f"@@ address 0\n{server.address}\n@@ status {status}\n{_df(server, words[0])}"
        if server.deleted:
            text += f"@@ deleted 0\nlrwx------ 1 bao bao 64 Nov 25 03:00 7 -> {words[0]}/vault.db (deleted)\n"
        text += "@@ kept 0\n"
        if server is self.servers["bao-0"]:
            text += "".join(f"-rw------- 1 bao bao 8192 Nov 25 03:00 {path}\n" for path in self.kept)
        return Result(text.encode())

    def _answer(self, name: str, right: str, body: dict[str, Any]) -> str:
        if right in self.allowed:
            return f"@@ {name} 0\n{json.dumps({'data': body})}\n"
        said = "Error reading: Error making API request.\n\nCode: 403. Errors:\n\n* permission denied"
        return f"@@ {name} 2\n{said}\n"

    def _raft(self, server: Server, _words: list[str], _stdin: bytes) -> Result:
        rows = [
            {
                "node_id": name,
                "address": f"{name}.bao-internal:8201",
                "leader": name == server.marks,
                "voter": name in self.voters,
            }
            for name in (*self.voters, *self.others)
        ]
        watched = {
            name: {
                "id": name,
                "healthy": name not in self.contact,
                "node_status": "alive",
                "last_contact": self.contact.get(name, "20ms"),
                "last_term": 3,
                "last_index": 50,
                "version": "2.7.2",
            }
            for name in (*self.voters, *self.others)
        }
        text = self._answer("peers", "configuration", {"config": {"servers": rows}})
        text += self._answer("autopilot", "autopilot", {"servers": watched})
        text += '@@ token 0\n    "creation_ttl": 0,\n    "ttl": 0,\n'
        return Result((text + self._answer("keys", "keys", {"term": self.key_term})).encode())

    def _save(self, _server: Server, _words: list[str], _stdin: bytes) -> Result:
        if "save" not in self.allowed:
            return Result(b"", b"Error taking the snapshot: * permission denied", 2)
        if self.after_save is not None:
            self.after_save()
        return Result(self.snapshot, exit_status=self.save_status)

    def _keep(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        self.kept[words[-1]] = self.snapshot
        del server
        return Result(b"-rw------- 1 openbao\n")

    def _forget(self, _server: Server, words: list[str], _stdin: bytes) -> Result:
        self.kept.pop(words[-1], None)
        return Result()

    def _restore(self, _server: Server, words: list[str], stdin: bytes) -> Result:
        if "restore" not in self.allowed:
            return _not_installed(403, "permission denied")
        # Like the server, refuse an incomplete archive without changing anything.
        found = Archive()
        try:
            unpacked = zlib.decompressobj(wbits=31).decompress(stdin)
            found.feed(unpacked)
            found.conclude()
        except (zlib.error, ArchiveError) as error:
            return _not_installed(500, str(error))
        if self.refuses:
            return _not_installed(400, self.refuses)
        self.installed.append((unpacked, words[-1] == "-force"))
        self.snapshot = unpacked
        if self.unanswered:
            return Result(b"", f"Error installing the snapshot: {self.unanswered}".encode(), 2)
        return Result()

    def _remove_peer(self, _server: Server, words: list[str], _stdin: bytes) -> Result:
        if "remove" not in self.allowed:
            return Result(b"", b"Error removing the peer: * permission denied", 2)
        self.voters = [name for name in self.voters if name != words[-1]]
        self.others = [name for name in self.others if name != words[-1]]
        return Result(b"Peer removed successfully!\n")

    def files(self, server: Server) -> dict[str, bytes | None]:
        """The files on a server's volume, by path."""
        if server.files is not None:
            return server.files
        if not server.initialized:
            return dict(BLANK)
        peers = dict.fromkeys(self.voters, True) | dict.fromkeys(self.others, False)
        return {"vault.db": store(peers, server.term, 1), "raft/raft.db": log(server.term, server.index)}

    def _capture(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        asks_to_join = server.running and self.files(server).get("vault.db") == BLANK["vault.db"]
        if asks_to_join and not server.hangs and not words[1]:
            return Result(b"part", b"", shell.WRITTEN_MEANWHILE)
        if server.writes:
            server.writes -= 1
            return Result(b"part", b"", shell.WRITTEN_MEANWHILE)
        if None in self.files(server).values():
            return Result(b"", b"tar: Permission denied", 2)
        return Result(f"vault.db of {server.name}".encode() + bytes(1024))

    def _list_files(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        paths = [*self.files(server), *(["raft/peers.json"] if server.name in self.told else [])]
        top = "\n".join(sorted({path.partition("/")[0] for path in paths}))
        below = "\n".join(path.removeprefix("raft/") for path in paths if path.startswith("raft/"))
        ports = [8200, 8201] if server.joins or not server.sealed else [8200]
        sockets = "".join(f"   0: 00000000:{port:04X} 00000000:0000 0A 0\n" for port in ports)
        return Result(
            f"@@ sockets 0\n{sockets}{_df(server, words[0])}@@ data 0\n{top}\n@@ raft 0\n{below}\n".encode()
        )

    def _blocks(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        path, first, count = words[0], int(words[1]), int(words[2])
        content = self.files(server)[path.removeprefix("/openbao/data/")]
        if content is None:
            return Result(b"", b"dd: Permission denied", 1)
        return Result(content[first * BLOCK : (first + count) * BLOCK])

    def _alone(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        if self.told.setdefault(server.name, words[1]) != words[1]:
            return Result(b"", b"there is a raft/peers.json already", 73)
        return Result()

    def _not_alone(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        if server.name not in self.told:
            return Result(b"gone\n")
        if self.told[server.name] != words[1]:
            return Result(b"", b"raft/peers.json is not the one of this repair", 73)
        del self.told[server.name]
        return Result(b"removed\n")

    def _stop_server(self, server: Server, _words: list[str], _stdin: bytes) -> Result:
        if self.unstoppable is not None or server.name not in self.told:
            return self.unstoppable or Result()
        self.stopped.append(server.name)
        self.restart(server)
        return Result(exit_status=137)

    def restart(self, server: Server) -> None:
        """Start a server's container again in its pod."""
        server.sealed = self.comes_back_sealed
        if not server.sealed:
            self._starts_alone(server.name)

    def lose(self, *names: str) -> None:
        """Wipe these servers, which leaves the cluster without a leader."""
        for name in names:
            self.servers[name].initialized, self.servers[name].sealed = False, True
        for server in self.servers.values():
            server.active, server.follows, server.marks = False, "", ""

    def _starts_alone(self, name: str) -> None:
        """Start a server from its peers.json as the only peer; empty servers join it."""
        self.voters, self.others = [row["id"] for row in json.loads(self.told.pop(name))], []
        self.servers[name].active = True
        for server in self.servers.values():
            if server.name == name or not server.initialized:
                server.initialized, server.sealed, server.marks, server.follows = True, False, name, name
                self.voters = list(dict.fromkeys([*self.voters, server.name]))
                server.committed = server.applied = self.servers[name].index

    def deleted(self, api: FakeKubernetes, what: str, name: str) -> None:
        """Notice a deletion, as the StatefulSet would."""
        if what == "pods" and name in self.servers:
            self.held_back.add(name)
            self.reconcile(api)

    def reconcile(self, api: FakeKubernetes) -> None:
        """Recreate the deleted pods as far as the StatefulSet's policy allows."""
        may_create = True
        for name in self.servers:
            if name in self.held_back and may_create:
                self.create_pod(api, name)
            has_pod = (PODS.title, "vault", name) in api.objects
            may_create &= (has_pod and self.is_ready(name)) or self.policy == "Parallel"

    def is_ready(self, pod: str) -> bool:
        """The charts' readiness probe."""
        server = self.servers.get(pod)
        return server is not None and server.running and not server.sealed

    def create_pod(self, api: FakeKubernetes, name: str) -> None:
        """Create a member's pod, on its old claim or a new one."""
        self.held_back.discard(name)
        server = self.servers[name]
        claim = (PERSISTENT_VOLUME_CLAIMS.title, "vault", f"data-{name}")
        if claim not in api.objects:
            api.add(PERSISTENT_VOLUME_CLAIMS, _claim(name, f"claim-{name}-new"))
            (self.voters if self.joins_with_vote else self.others).append(name)
            server.cluster_id, server.committed, server.applied = "c-1", 50, 50
            server.removed = False
        server.sealed, server.active, server.initialized = self.comes_back_sealed, False, True
        if name in self.told:
            self._starts_alone(name)
        server.follows = next((s.name for s in self.servers.values() if s.active), "")
        api.add(PODS, self._pod(server, f"pod-{name}-new"))

    def create_out_of_turn(self, api: FakeKubernetes, command: str) -> None:
        """Do what a printed command that matches `CREATE_POD` does."""
        words = shlex.split(command)
        patch = json.loads(words[words.index("-p") + 1])
        self.create_pod(api, patch["spec"]["template"]["metadata"]["name"])

    def _may(self, _server: Server, _words: list[str], _stdin: bytes) -> Result:
        rights = {"read": "save", "update": "restore"}
        said = ", ".join(word for word, right in rights.items() if right in self.allowed) or "deny"
        return Result(f"@@ snapshot 0\n{said}\n".encode())

    def _stored(self, server: Server, words: list[str], _stdin: bytes) -> Result:
        if server.stored is None:
            return Result(b"@@ stored 0\n", b"ls: No such file or directory", 2)
        row = f"-rw------- 1 100 1000 {server.stored} Nov 25 03:00 {words[0]}/vault.db"
        return Result(f"@@ stored 0\n{row}\n".encode())

    def _temporary(self, _server: Server, _words: list[str], _stdin: bytes) -> Result:
        if not self.temporary:
            return Result(b"", b"/tmp cannot be written to", 1)
        text = f"@@ disk 0\nFilesystem 1024-blocks Used Available Capacity\nx 9 0 {self.temporary} 1% /tmp\n"
        return Result(text.encode())

    def kubernetes(self) -> FakeKubernetes:
        """An API server that holds this world's objects."""
        api = _Cluster(program=self, kubelet=True)
        api.world = self
        api.add(STATEFUL_SETS, self._stateful_set())
        for server in self.servers.values():
            api.add(PODS, self._pod(server, f"pod-{server.name}"))
            api.add(PERSISTENT_VOLUME_CLAIMS, _claim(server.name, f"claim-{server.name}"))
        data = {"token": base64.b64encode(TOKEN.encode() + b"\n").decode()}
        api.add(SECRETS, {"metadata": {"name": "hasteward-vault", "namespace": "vault"}, "data": data})
        return api

    @staticmethod
    def _pod(server: Server, uid: str) -> dict[str, Any]:
        state: dict[str, Any] = {"running": {}} if server.running else {"waiting": {"reason": "Crash"}}
        rows = [{"name": "openbao", "state": state, "restartCount": server.restarts}]
        body = _named(server.name, uid)
        body["metadata"]["labels"] = dict(_LABELS)
        body["spec"] = {"nodeName": "node", "containers": [{"name": "openbao", "image": "openbao"}]}
        return body | {"status": {"phase": "Running", "podIP": "10.0.0.1", "containerStatuses": rows}}

    def _stateful_set(self) -> dict[str, Any]:
        mounts = [{"name": "data", "mountPath": "/openbao/data"}]
        containers = [{"name": "mesh"}, {"name": "openbao", "volumeMounts": mounts}]
        spec = {
            "replicas": self.replicas,
            "podManagementPolicy": self.policy,
            "serviceName": "bao-internal",
            "selector": {"matchLabels": dict(_LABELS)},
            "template": {"spec": {"containers": containers}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}}],
        }
        return {"metadata": {"name": "bao", "namespace": "vault", "labels": dict(_LABELS)}, "spec": spec}


def _df(server: Server, folder: str) -> str:
    size, free = 1000 * 1024, server.free * 1024
    used = size - free
    return (
        "@@ disk 0\nFilesystem 1024-blocks Used Available Capacity Mounted on\n"
        f"/dev/x {size} {used} {free} {100 * used // size}% {folder}\n"
    )


def _not_installed(status: int, why: str) -> Result:
    said = f"Error installing the snapshot: Error making API request.\n\nCode: {status}. Errors:\n\n* {why}"
    return Result(b"", said.encode(), 2)


def _named(name: str, uid: str) -> dict[str, Any]:
    return {"metadata": {"name": name, "namespace": "vault", "uid": uid}}


def _claim(member: str, uid: str) -> dict[str, Any]:
    return _named(f"data-{member}", uid) | {"spec": {"volumeName": f"pv-{uid}"}}


@dataclass(slots=True)
class _Cluster(FakeKubernetes):
    """An API server with a StatefulSet controller behind it."""

    world: Any = None

    def list(self, resource: Resource, namespace: str, *, labels: str = "") -> Any:
        self.world.reconcile(self)
        bodies = FakeKubernetes.list(self, resource, namespace, labels=labels)
        for pod in bodies if resource == PODS else ():
            ready = {"type": "Ready", "status": str(self.world.is_ready(pod["metadata"]["name"]))}
            status = pod.setdefault("status", {})
            status["conditions"] = [*status.get("conditions", ()), ready]
        return bodies

    def delete(self, resource: Resource, namespace: str, name: str, *, grace: int | None = None) -> None:
        FakeKubernetes.delete(self, resource, namespace, name, grace=grace)
        self.world.deleted(self, resource.plural, name)


@dataclass
class Stage:
    """A world with everything a hook is given."""

    world: World = field(default_factory=World)
    options: dict[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.api = self.world.kubernetes()
        self.reporter = RecordingReporter()
        self.approval = Approval()
        self.context = EngineContext(
            kubernetes=self.api,
            clock=VirtualClock(START),
            reporter=self.reporter,
            run=Run("r1", START),
            approve=self.approval,
            options=self.options,
            tuning=Tuning(heal_seconds=20),
        )

    def again(self) -> Stage:
        """A later run on the very same API server."""
        later = self.fresh()
        later.api = self.api
        later.context = replace(later.context, kubernetes=self.api)
        return later

    def fresh(self) -> Stage:
        """A later run on the same world, with a new API server."""
        later = Stage(self.world, self.options)
        later.context = replace(later.context, run=Run("r2", START))
        return later


def run(stage: Stage, store: FakeRepository | None = None, **request: Any) -> RepairResult:
    """Run a repair, with escrow if a store is given."""
    wanted = RepairRequest(escrow=store is not None, **request)
    return repair(ENGINE, stage.context, CLUSTER, store, wanted)
