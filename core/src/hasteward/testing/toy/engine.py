"""The hooks of the toy engine. It passes the conformance tests."""

from __future__ import annotations

import fnmatch
from collections.abc import Callable, Collection, Mapping
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from datetime import UTC, datetime

from hasteward.domain.capability import Capability, DumpLayout, EngineInfo, Feature, Right, Unsupported
from hasteward.domain.check import Check
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError, InvalidInput, Refused, RunFailed
from hasteward.domain.events import Event, Warned
from hasteward.domain.identity import Identity
from hasteward.domain.kept import KeptData, require_listed
from hasteward.domain.manifest import Manifest
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.reading import Known, Reading
from hasteward.domain.repair import RepairPlan, Target, Treatment
from hasteward.domain.report import Diagnosis, Health, Remediation, TriageReport
from hasteward.domain.selection import Selection
from hasteward.hookspecs import EngineSpec, hookimpl
from hasteward.kit.clusters import list_clusters
from hasteward.kit.drill import ServerKind, in_a_pod
from hasteward.kit.helperpod import Helper, helper_pod
from hasteward.kit.scratch import ScratchLocation
from hasteward.kit.sections import SectionWriter
from hasteward.kit.steps import walk
from hasteward.kit.streaming import upload
from hasteward.ports.comparison import CompareOptions, RowComparison
from hasteward.ports.context import (
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    ExportOptions,
    HealRequest,
    NativeOutcome,
    PutBack,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
)
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.drill import DrillOptions, ScratchServer
from hasteward.ports.host import Place
from hasteward.ports.kubernetes import PODS, Resource
from hasteward.ports.recovery import LoggedChange, PlannedRecovery, RecoveryOptions
from hasteward.streams.proof import Algorithm
from hasteward.testing.toy.compare import MemorySink, compare_dumps
from hasteward.testing.toy.drill import ToyScratch
from hasteward.testing.toy.heal import FILES, FILES_FORMAT, acts, fence, handlers, tell
from hasteward.testing.toy.kept import approved, list_kept, read_restores, undoable
from hasteward.testing.toy.parts import COPY, DATABASE, copies, one_table, require_known, tables_of
from hasteward.testing.toy.recover import replayed
from hasteward.testing.toy.servers import END, ROWS
from hasteward.testing.toy.triage import collect, fences, judge, pod

#: the custom resources that declare a cluster and request a backup
BOXES = Resource("toys.example.com", "v1", "boxes")
BACKUPS = Resource("toys.example.com", "v1", "backups")
HEAD = b"-- head\n"
_RIGHTS = (Right("get", BOXES.group, BOXES.plural), Right("create", "", "pods", "exec"))


def _place(context: EngineContext, cluster: ClusterRef, number: int | None = None) -> Place:
    """The member's pod, by default the primary's; or the host with ``--via``."""
    return context.via or pod(cluster, f"{cluster.name}-{number or 1}")


class ToyEngine(EngineSpec):
    """Supports every capability, except for those in `lacks`.

    With `keeps_old`, a repair keeps the old data of a member until all members are healthy. With `sealed`, a
    backup can be restored, but not compared, as if the unseal keys were missing.

    The attributes are for tests: set them to change what the engine answers, or to let it fail.
    """

    #: raised, or called, by `triage` and `checks`, and by the other hooks after their plan was approved
    trouble: BaseException | Callable[[], None] | None = None
    #: findings that every triage adds, and events that every dump emits, such as a `Gap`
    diagnoses: tuple[Diagnosis, ...] = ()
    events: tuple[Event, ...] = ()
    #: what a restore and its undo replace
    gives_up: tuple[str, ...] = ("what is live in box",)
    #: answers of `discover` and `checks`; None for the real ones
    clusters: Reading[tuple[FoundCluster, ...]] | None = None
    checked: tuple[Check, ...] | None = None
    #: the rows after each commit, for `recover`
    log: Mapping[datetime, bytes] = {datetime(2020, 1, 1, tzinfo=UTC): ROWS}
    #: as in `EngineInfo`
    ignores: frozenset[str] = frozenset()
    features: frozenset[Feature] = frozenset(Feature)
    captures: DumpLayout | None = DumpLayout(FILES, FILES_FORMAT)

    def __init__(
        self, lacks: Collection[Capability] = (), *, keeps_old: bool = False, sealed: bool = False
    ) -> None:
        self.lacks = frozenset(lacks)
        self.keeps_old = keeps_old
        self.sealed = sealed
        #: the context and the options of every dump and restore so far
        self.contexts: list[EngineContext] = []
        self.given: list[DumpOptions | RestoreOptions] = []

    def _meet_trouble(self) -> None:
        if isinstance(self.trouble, BaseException):
            raise self.trouble
        if self.trouble is not None:
            self.trouble()

    @hookimpl
    def info(self) -> EngineInfo:
        """Its name is ``toy``."""
        return EngineInfo(
            name="toy",
            title="a toy",
            dump_file="toy.txt",
            dump_format="toy-1",
            capabilities=dict.fromkeys(self.lacks, Unsupported("not written yet")),
            rights=dict.fromkeys(Capability, _RIGHTS),
            via=True,
            capture=self.captures,
            ignores=self.ignores,
            features=self.features,
        )

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """The clusters that a custom resource declares."""
        if self.clusters is not None:
            return of_namespace(self.clusters, namespace)
        return list_clusters(context, BOXES, namespace, lambda body: FoundCluster.of("toy", BOXES, body))

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """One check that always succeeds."""
        self._meet_trouble()
        if self.checked is not None:
            return self.checked
        return (Check("servers", f"{len(collect(context, cluster))} members are there"),)

    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
        """The servers of a cluster share a unique number."""
        number, size = tell(context, _place(context, cluster), "toywho").split()
        return Identity({"toy-id": number}, Known(size != "0", "toywho"))

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Compare every member with the primary."""
        self._meet_trouble()
        report = judge(cluster, collect(context, cluster), fences(context, cluster)[1])
        return replace(report, diagnoses=(*self.diagnoses, *report.diagnoses))

    @hookimpl
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        """Copy the data of each target from the primary, or only start its server."""
        if any(one.remediation is Remediation.PROMOTE for one in targets):
            raise Refused("the first member is always the primary")
        (source,) = report.primaries
        return RepairPlan(
            tuple(Treatment(one, acts(one, source, keeps_old=self.keeps_old)) for one in targets)
        )

    @hookimpl
    def plan_stop(self, context: EngineContext, cluster: ClusterRef, report: TriageReport) -> RepairPlan:
        """Fence the members that do not answer, so that their files can be read."""
        silent = [one for one in report.assessments if one.health is Health.UNDETERMINABLE]
        if any(one.member in report.primaries for one in silent):
            raise Refused("the primary does not answer either")
        targets = [Target(one.member, one.ordinal or 0, Remediation.NONE, "it hangs") for one in silent]
        treatments = tuple(Treatment(one, (fence(one.member),)) for one in targets)
        return RepairPlan(treatments, notes=("it may take a minute",))

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        """Walk the journal."""
        walk(context, order, handlers(cluster, order))

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """A header and the rows."""
        self.contexts.append(context)
        self.given.append(options)
        place = _place(context, cluster, options.instance)
        without = _left_out(context, place, options.selection)
        plan = Plan(f"back up {cluster}", (Step(f"dump {place}"),), notes=("the server stays online",))
        if not context.approve(plan):
            return DumpProof(str(place), "1", (), planned_only=True)
        for event in self.events:
            context.reporter.emit(event)
        proof = _dumped(context, sink, place, without) if without else self.dumped(context, sink, place)
        self._meet_trouble()
        return proof

    def dumped(self, context: EngineContext, sink: DumpSink, place: Place) -> DumpProof:
        """Write the dump of one server."""
        return _dumped(context, sink, place, [])

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Load the data beside the live data, then swap them."""
        self.contexts.append(context)
        self.given.append(options)
        place = _place(context, cluster)
        if options.rename:
            return _restore_beside(context, place, source, options)
        steps = (Step("load it beside", Reversal.REVERSIBLE), Step("swap it", Reversal.REVERSIBLE))
        restores, run = read_restores(context, place), context.run
        if not approved(context, place, Plan(f"restore {cluster}", steps, self.gives_up), restores):
            return RestoreOutcome(planned_only=True)
        tell(context, place, "toyrecord", restores.begun(run.id, run.job).text)
        self._meet_trouble()
        for section, pieces in source.read(["body:box"]):
            digest = Algorithm(section.algorithm)
            upload(context, place, ["toyload", "new"], pieces, what="the load", algorithm=digest)
        context.check_lease()
        kept = f"kept.{run.id}.restore"
        tell(context, place, "toyrecord", restores.swapped(run.id, run.job).text)
        tell(context, place, "toyswap", "new", kept)
        if not options.keep_old:
            tell(context, place, "toydrop", kept)
        stays = (kept,) if options.keep_old else ()
        return RestoreOutcome(("box",), stays, ("the digest was compared in the pod",))

    @hookimpl
    def export(
        self, context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions
    ) -> bool:
        """The rows of the database, or of one table."""
        if options:
            require_known(options.databases)
            rows, table = _rows(source), options.table
            sink.write(one_table(rows, table, table) if table else rows)
        return bool(options)

    @hookimpl
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare two dumps in memory."""
        if options.against is not None:
            return compare_dumps(_rows(source), _rows(options.against), options)
        live = MemorySink()
        self.dump(context, cluster, live, DumpOptions())
        return compare_dumps(_rows(source), live.data, options)

    @hookimpl
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        """Swap the kept data back, or set a copy aside."""
        place = _place(context, cluster)
        if "new" in tell(context, place, "toylist").split():
            return self.clear(context, place)
        kept, restores = undoable(context, place), read_restores(context, place)
        chosen = run or restores.to_undo()
        if chosen not in kept:
            return PutBack()
        steps = (Step("swap it back", Reversal.REVERSIBLE),)
        plan = Plan(f"undo the restore of run {chosen} in {cluster}", steps, self.gives_up)
        if not approved(context, place, plan, restores):
            return PutBack(chosen, planned_only=True)
        self._meet_trouble()
        context.check_lease()
        stays = f"kept.{context.run.id}.undo"
        if kept[chosen].startswith(COPY):
            tell(context, place, "toymove", kept[chosen], stays)
        else:
            self.swap(context, place, kept[chosen], stays)
        tell(context, place, "toyrecord", restores.swapped(context.run.id, context.run.job, undo=True).text)
        return PutBack(chosen, ("box is what it was before",), (stays,))

    @hookimpl
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """The files beside the live one."""
        return list_kept(context, _place(context, cluster))

    @hookimpl
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Drop them, if they are still what the plan has named."""
        require_listed(chosen, self.kept(context, cluster))
        for data in chosen:
            context.check_lease()
            tell(context, _place(context, cluster), "toydrop", data.name)

    def swap(self, context: EngineContext, place: Place, chosen: str, stays: str) -> None:
        """Swap the data in one step."""
        tell(context, place, "toyswap", chosen, stays)

    def clear(self, context: EngineContext, place: Place) -> PutBack:
        """Remove the data of a restore that died before the swap."""
        if not context.approve(Plan("clear up", (Step("drop what was loaded", Reversal.FORWARD_ONLY),))):
            return PutBack("unknown", planned_only=True)
        tell(context, place, "toydrop", "new")
        return PutBack("unknown", ("what was loaded is dropped",))

    @hookimpl
    def extract(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, sink: DumpSink
    ) -> DumpProof:
        """Load the files into a scratch server, and dump that."""
        if not context.approve(Plan("make a dump of the files", (Step("in a pod of its own"),))):
            return DumpProof("scratch", "1", (), planned_only=True)
        self._meet_trouble()
        doing = "making a dump of the files"
        helper = Helper(f"scratch-{context.run.id}", "toy:1", (), purpose=doing, cluster=cluster)
        with helper_pod(context, cluster.namespace, helper) as scratch:
            for section, pieces in source.read([one.key for one in source.manifest.sections]):
                digest = Algorithm(section.algorithm)
                upload(context, scratch, ["toyload", "live"], pieces, what="the files", algorithm=digest)
            return self.dumped(context, sink, scratch)

    @hookimpl
    def recover(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> PlannedRecovery:
        """Replay the `log`."""
        server, restores = (
            replayed(context, self.log, options.target),
            read_restores(context, _place(context, cluster)),
        )
        gives_up = self.gives_up if options.restore and not options.restore.only_adds else ()
        plan = Plan("", (Step("replay the log in a scratch server"),), gives_up, after=restores.last)
        return PlannedRecovery(plan, lambda: nullcontext(server))

    @hookimpl
    def changes(
        self, context: EngineContext, cluster: ClusterRef, since: datetime, rows: int
    ) -> tuple[LoggedChange, ...]:
        """Every commit rewrites all rows."""
        commits = enumerate(sorted(self.log), 1)
        return tuple(
            LoggedChange(str(number), time, "UPDATE", DATABASE) for number, time in commits if time >= since
        )

    @hookimpl
    def drill(
        self, context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
    ) -> AbstractContextManager[ScratchServer | None]:
        """Start an empty server in a pod of its own."""
        pods = context.kubernetes.list(PODS, cluster.namespace, labels=f"toy={cluster.name}")
        kind = ServerKind(lambda _: "toy", "", lambda _: "", self._start, port=7)
        return in_a_pod(kind, context, cluster, manifest, options, helper=Helper("", "toy:1", ()), pods=pods)

    def _start(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        manifest: Manifest,
        options: DrillOptions,
        quarters: ScratchLocation,
    ) -> ScratchServer:
        del cluster, manifest, options
        return ToyScratch(context, quarters.place, self.dumped, self.sealed)

    @hookimpl
    def native(self, context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
        """The operator needs seven seconds."""
        name = f"{cluster.name}-{context.run.id}"
        if not context.approve(Plan(f"have {cluster} backed up", (Step("ask the operator for it"),))):
            return NativeOutcome(name, "shelf", planned_only=True)
        self._meet_trouble()
        context.check_lease()
        begun = context.clock.now()
        context.kubernetes.create(BACKUPS, cluster.namespace, {"metadata": {"name": name}})
        context.clock.sleep(7)
        try:
            context.kubernetes.get(BACKUPS, cluster.namespace, name)
        except HastewardError as error:
            raise RunFailed(f"what became of backup {name} is not known: {error.message}") from error
        started, stopped = (f"{one:%Y-%m-%dT%H:%M:%SZ}" for one in (begun, context.clock.now()))
        return NativeOutcome(name, "shelf", f"{cluster.name}-1", started, stopped, {"shelf": "the upper one"})


def _tables(context: EngineContext, place: Place) -> list[str]:
    return list(tables_of(tell(context, place, "toydump").encode()))


def _left_out(context: EngineContext, place: Place, selection: Selection) -> list[str]:
    """The tables whose rows are not dumped."""
    require_known(selection.databases)
    if not selection.holds(DATABASE):
        raise InvalidInput("the selection leaves no database")
    found = {one: fnmatch.filter(_tables(context, place), one) for one in selection.exclude_table_data}
    for name in (*selection.exclude_databases, *(one for one in found if not found[one])):
        context.reporter.emit(Warned("backup.no_match", f"{name} matches nothing"))
    return sorted({table for tables in found.values() for table in tables})


def _dumped(context: EngineContext, sink: DumpSink, place: Place, without: list[str]) -> DumpProof:
    writer = SectionWriter(context, sink, Algorithm.BLAKE2B_256)
    writer.text("head", "", HEAD)
    writer.stream("body", DATABASE, place, ["toydump", *without], end_marker=END)
    catalog = {"without_rows": {DATABASE: without}} if without else {}
    return DumpProof(str(place), "1", writer.sections, catalog)


def _rows(source: RestoreSource) -> bytes:
    return b"".join(bytes(piece) for _, pieces in source.read(["body:box"]) for piece in pieces)


def _restore_beside(
    context: EngineContext, place: Place, source: RestoreSource, options: RestoreOptions
) -> RestoreOutcome:
    """Load the database or the table under a temporary name, then give it its new one in one step."""
    require_known(options.databases)
    name, rows, run = options.rename, _rows(source), context.run.id
    if options.table:
        rows = one_table(rows, options.table, name)
        taken, publish = _tables(context, place), ["toyadd", "new", f"kept.{run}.restore"]
    else:
        taken = [DATABASE, *copies(tell(context, place, "toylist").split())]
        publish = ["toymove", "new", f"{COPY}{run}.{name}"]
    if name in taken:
        raise InvalidInput(f"{name} exists already")
    plan = Plan(f"restore a copy as {name}", (Step("load it beside", Reversal.REVERSIBLE),))
    restores = read_restores(context, place)
    if not approved(context, place, plan, restores):
        return RestoreOutcome(planned_only=True)
    tell(context, place, "toyrecord", restores.swapped(run, context.run.job).text)
    pieces = iter([memoryview(rows)])
    upload(context, place, ["toyload", "new"], pieces, what="the load", algorithm=Algorithm.SHA256)
    context.check_lease()
    tell(context, place, *publish)
    return RestoreOutcome((name,), switched_off=() if options.table else (f"its clock: toystart {name}",))


def of_namespace(
    found: Reading[tuple[FoundCluster, ...]], namespace: str
) -> Reading[tuple[FoundCluster, ...]]:
    """Only the clusters in `namespace`, or all if it is ""."""
    if not isinstance(found, Known):
        return found
    return Known(tuple(one for one in found.value if namespace in {"", one.cluster.namespace}), found.source)
