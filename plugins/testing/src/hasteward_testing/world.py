"""A complete cluster on fakes of all ports, for conformance tests."""

from __future__ import annotations

import copy
import json
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.option import Value
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import TriageReport
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, data_path
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.pipelines.backup.run import BackupOptions, BackupResult, backup, save_proven
from hasteward.pipelines.repair.offline_triage import triage
from hasteward.pipelines.repair.rollback import UndoResult
from hasteward.pipelines.repair.run import RepairResult, repair
from hasteward.pipelines.restore.run import RestoreParameters, RestoreResult, restore
from hasteward.pipelines.snapshots.catalog import list_backups
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.plugins import Engine
from hasteward.ports.context import Depth, DumpProof, DumpSink, EngineContext, RestoreOptions, Run
from hasteward.ports.host import NoHost
from hasteward.ports.kubernetes import CONFIG_MAPS, LEASES, PODS, Json
from hasteward_commands.undo.pipeline import undo
from hasteward_commands.verify.pipeline.run import VerifyParameters, verify
from hasteward_commands.verify.pipeline.verdict import VerifyResult
from hasteward_kit.scratch.port import DrillOptions
from hasteward_kubernetes.helper_pods import is_helper
from hasteward_kubernetes.journal import journal_name
from hasteward_testing.clock import VirtualClock
from hasteward_testing.faults import no_fault
from hasteward_testing.host import FakeHost
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_testing.reporter import Approval, RecordingReporter
from hasteward_testing.repository import FakeRepository


def _no_residue() -> None:
    """Report that nothing temporary is left. This is the default of `World.residue`."""


def _no_database(_database: str, _table: str) -> None:
    """Report that the database does not exist. This is the default of `World.read`."""


def _unversioned(body: Json) -> Json:
    """Return a copy of a Kubernetes object without its resourceVersion, uid and condition times.

    These differ even after a change was undone, so they would spoil a comparison.
    """
    meta = {name: value for name, value in body["metadata"].items() if name not in {"resourceVersion", "uid"}}
    plain = copy.deepcopy(body) | {"metadata": meta}
    for condition in (plain.get("status") or {}).get("conditions") or ():
        condition.pop("lastTransitionTime", None)
    return plain


@dataclass(frozen=True, slots=True)
class Picture:
    """The complete state of a `World`, to be compared."""

    objects: str
    content: Any
    residue: Any
    snapshots: tuple[str, ...]


@dataclass(slots=True)
class World:
    """A cluster with its API server, its database and a repository.

    `content` returns what a client of the database would read. `damage` changes it, so that a restore has an
    effect. `residue` returns temporary things beside the data that must not stay, such as a partial load or a
    temporary role. These three do not go through the fakes. `options` are the values of the engine's own
    options. With `host`, the cluster runs on a host without Kubernetes (``--via``), and `kubernetes` is an
    empty ``FakeKubernetes()`` that must not be used. `drill` says where `verify` runs the scratch server.
    `read` returns the content of a database, or of a table of it if one is named; None if it does not exist.

    The defaults of the engine's options are not filled in: `options` needs every one that a hook reads.

    ``hasteward.app.front.World`` is another class: the adapters of a real run.
    """

    cluster: ClusterRef
    kubernetes: FakeKubernetes
    content: Callable[[], Any]
    damage: Callable[[], None]
    residue: Callable[[], Any] = _no_residue
    repository: FakeRepository = field(default_factory=FakeRepository)
    clock: VirtualClock = field(default_factory=VirtualClock)
    reporter: RecordingReporter = field(default_factory=RecordingReporter)
    approval: Approval = field(default_factory=Approval)
    options: dict[str, Value] = field(default_factory=dict)
    runs: int = 0
    host: FakeHost | None = None
    drill: DrillOptions = field(default_factory=lambda: DrillOptions(namespace="drills"))
    read: Callable[[str, str], Any] = _no_database
    _last_run: Run | None = field(default=None, init=False, repr=False, compare=False)
    _repeats_run: bool = field(default=False, init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        """Give the fake API server this world's clock, so that all fakes share one."""
        self.kubernetes.clock = self.clock

    @property
    def on_call(self) -> Callable[[str], None]:
        """Called with the name of every call to the API server, the host, a stream or the repository."""
        return self.kubernetes.on_call

    @on_call.setter
    def on_call(self, callback: Callable[[str], None]) -> None:
        self.kubernetes.on_call = callback
        self.repository.on_call = callback
        if self.host is not None:
            self.host.on_call = callback

    @property
    def streams(self) -> FakeKubernetes | FakeHost:
        """The fake that runs the cluster's commands, with its `faults` and the number of `execs`."""
        return self.kubernetes if self.host is None else self.host

    def context(self) -> EngineContext:
        """Create the context of a new run, which has its own id and starts one virtual second later."""
        if self._last_run is None or not self._repeats_run:
            self.runs += 1
            self.clock.sleep(1)
            self._last_run = Run(f"{self.runs:016x}", self.clock.now())
        self._repeats_run = False
        return EngineContext(
            self.kubernetes,
            self.clock,
            self.reporter,
            self._last_run,
            self.approval,
            options=self.options,
            host=self.host or NoHost(),
            via=None if self.host is None else self.host.place,
        )

    def repeat_run(self) -> None:
        """Give the next run the id and the start of the last one, because a plan may contain both."""
        self._repeats_run = True

    def next_run(self) -> None:
        """Prepare the next run: remove all faults, and let the Lease of a dead run expire."""
        self.on_call = no_fault
        self.streams.faults.clear()
        self.clock.die()
        self.clock.sleep(600)

    def triage(self, engine: Engine, depth: Depth = Depth.PLAIN) -> TriageReport:
        """Run ``hasteward triage``. `depth` corresponds to ``--deep`` and ``--deep=stop``."""
        return triage(engine, replace(self.context(), depth=depth), self.cluster)

    def backup(self, engine: Engine, selection: Selection = WHOLE) -> BackupResult:
        """Run ``hasteward backup``."""
        options = BackupOptions(selection=selection)
        return backup(engine, self.context(), self.cluster, self.repository, options)

    def back_up_as(self, other: ClusterRef) -> None:
        """Store a copy of the newest backup as if it came from the cluster `other`, without an identity."""
        context = self.context()
        snapshot = self.proven()[0].snapshot
        stored = self.manifest()

        def produce(sink: DumpSink) -> DumpProof:
            sink.write(self.repository.files[snapshot.id])
            return DumpProof(stored.member, stored.server_version, stored.sections, dict(stored.catalog))

        tags = replace(snapshot.tags, engine=other.engine, namespace=other.namespace, cluster=other.name)
        path = data_path(other, snapshot.path.rpartition("/")[2])
        save_proven(context, self.repository, path, replace(tags, run=context.run.id, identity=""), produce)

    def manifest(self) -> Manifest:
        """Return the manifest of the newest backup."""
        return manifest_of(self.repository, self.proven()[0])

    def restore(self, engine: Engine, options: RestoreOptions | None = None) -> RestoreResult:
        """Run ``hasteward restore`` with the latest backup."""
        request = RestoreParameters(options=options or RestoreOptions(), agreed=True)
        return restore(engine, self.context(), self.cluster, self.repository, request)

    def verify(self, engine: Engine) -> VerifyResult:
        """Run ``hasteward verify`` with the latest backup."""
        request = VerifyParameters(options=self.drill)
        return verify(engine, self.context(), self.cluster, self.repository, request)

    def repair(self, engine: Engine, request: RepairRequest) -> RepairResult:
        """Run ``hasteward repair``."""
        return repair(engine, self.context(), self.cluster, self.repository, request)

    def undo(self, engine: Engine) -> UndoResult:
        """Run ``hasteward undo``."""
        return undo(engine, self.context(), self.cluster)

    @property
    def unfinished(self) -> bool:
        """Whether a repair has left its journal."""
        if self.host is not None:
            return bool(self.host.journals)
        key = (CONFIG_MAPS.title, self.cluster.namespace, journal_name(self.cluster))
        return key in self.kubernetes.objects

    @property
    def helpers(self) -> list[str]:
        """The names of the existing helper pods."""
        return sorted(
            name
            for (kind, _, name), body in self.kubernetes.objects.items()
            if kind == PODS.title and is_helper(body)
        )

    def proven(self) -> list[SnapshotEntry]:
        """Return the snapshots that are proven to be complete, newest first."""
        return [entry for entry in list_backups(self.repository, SnapshotFilter()) if entry.proven]

    def essence(self) -> Picture:
        """Return the state that an unsuccessful run must leave as it was.

        That is everything except the snapshots, the Lease, helper pods and the versions of objects.
        """
        return replace(self.picture(lease=False, versions=False, helpers=False), snapshots=())

    def picture(self, *, lease: bool = True, versions: bool = True, helpers: bool = True) -> Picture:
        """Return a copy of the current state, for a test to compare before and after a run.

        ``lease=False`` leaves out the Lease, which stays after every run but triage. ``versions=False``
        leaves out resourceVersions, UIDs and the times of conditions, which differ even after a change was
        undone. ``helpers=False`` leaves out helper pods, which end by themselves and are deleted by the next
        run.
        """
        objects: list[list[Any]] = []
        for key, body in sorted(self.kubernetes.objects.items()):
            kind, _, name = key
            if not lease and kind == LEASES.title:
                continue
            if not helpers and name in self.helpers:
                continue
            objects.append([list(key), body if versions else _unversioned(body)])
        if self.host is not None:
            objects += [[name, text.decode()] for name, text in sorted(self.host.journals.items())]
        return Picture(
            objects=json.dumps(objects, sort_keys=True, indent=1),
            content=copy.deepcopy(self.content()),
            residue=copy.deepcopy(self.residue()),
            snapshots=tuple(sorted(snapshot.id for snapshot in self.repository.listed)),
        )
