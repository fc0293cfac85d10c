"""The hooks of the toy engine. It passes the conformance tests."""

from __future__ import annotations

import contextlib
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
from hasteward.domain.lacks import Lack
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.reading import Known, Reading
from hasteward.domain.repair import RepairPlan, Target, Treatment
from hasteward.domain.report import Diagnosis, Health, Remediation, TriageReport
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.selection import Selection
from hasteward.hookspecs import hookimpl
from hasteward.ports.context import (
    ChecksumMatch,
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
from hasteward.ports.host import Place
from hasteward.ports.kubernetes import PODS, Resource
from hasteward.streams.proof import Algorithm
from hasteward_commands.diff.port import CompareOptions, RowComparison
from hasteward_kit.contract import EngineSpec
from hasteward_kit.domain.kept_data import KeptData, require_listed
from hasteward_kit.processes.sections import SectionWriter
from hasteward_kit.processes.streaming import upload
from hasteward_kit.repair.steps import walk
from hasteward_kit.scratch.drill import ServerKind, in_a_pod
from hasteward_kit.scratch.folder import ScratchLocation
from hasteward_kit.scratch.port import DrillOptions, ScratchServer
from hasteward_kubernetes.discovery import list_clusters
from hasteward_kubernetes.helper_pods import Helper, helper_pod
from hasteward_pitr.port import LoggedChange, PlannedRecovery, RecoveryOptions
from hasteward_testing.toy.compare import MemorySink, compare_dumps
from hasteward_testing.toy.drill import ToyScratch
from hasteward_testing.toy.heal import FILES, FILES_FORMAT, acts, fence, handlers, tell
from hasteward_testing.toy.kept_data import approved, list_kept, read_restores, undoable
from hasteward_testing.toy.recover import replayed
from hasteward_testing.toy.servers import END, ROWS
from hasteward_testing.toy.tables import COPY, DATABASE, copies, one_table, require_known, tables_of
from hasteward_testing.toy.triage import collect, fences, judge, pod

#: the custom resources that declare a cluster and request a backup
BOXES = Resource("toys.example.com", "v1", "boxes")
BACKUPS = Resource("toys.example.com", "v1", "backups")
HEAD = b"-- head\n"
_RIGHTS = (Right("get", BOXES.group, BOXES.plural), Right("create", "", "pods", "exec"))


def place_of(context: EngineContext, cluster: ClusterRef, number: int | None = None) -> Place:
    """Return where commands run: the ``--via`` host, or the pod of member `number` (default: the primary)."""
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
    #: what the plan of a restore says that it will lack
    planned_lacks: tuple[Lack, ...] = ()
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
        """Create an engine without the capabilities in `lacks`.

        `keeps_old` gives repairs a step that is postponed until all members are healthy. `sealed` makes
        restore tests unable to read the data back.
        """
        self.lacks = frozenset(lacks)
        self.keeps_old = keeps_old
        self.sealed = sealed
        #: the context and the options of every dump and restore so far
        self.contexts: list[EngineContext] = []
        self.given: list[DumpOptions | RestoreOptions] = []

    def _inject_trouble(self) -> None:
        """Raise or call `trouble`, if a test has set it."""
        if isinstance(self.trouble, BaseException):
            raise self.trouble
        if self.trouble is not None:
            self.trouble()

    @hookimpl
    def info(self) -> EngineInfo:
        """Describe the engine ``toy``, with the capabilities and features that the test has chosen."""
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
        """List the clusters that custom resources declare, or `clusters` if a test has set that."""
        if self.clusters is not None:
            return of_namespace(self.clusters, namespace)
        return list_clusters(context, BOXES, namespace, lambda body: FoundCluster.of("toy", BOXES, body))

    @hookimpl
    def checks(self, context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
        """Return one successful check that counts the members, or `checked` if a test has set that."""
        self._inject_trouble()
        if self.checked is not None:
            return self.checked
        return (Check("servers", f"{len(collect(context, cluster))} members are there"),)

    @hookimpl
    def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
        """Return the unique number that the servers of a cluster share, and whether they have data."""
        number, size = tell(context, place_of(context, cluster), "toywho").split()
        return Identity({"toy-id": number}, Known(size != "0", "toywho"))

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Compare every member with the primary."""
        self._inject_trouble()
        members = collect(context, cluster)
        _, fenced = fences(context, cluster)
        report = judge(cluster, members, fenced)
        return replace(report, diagnoses=(*self.diagnoses, *report.diagnoses))

    @hookimpl
    def plan(
        self, context: EngineContext, cluster: ClusterRef, report: TriageReport, targets: tuple[Target, ...]
    ) -> RepairPlan:
        """Plan to copy each target's data from the primary, or only to start its server."""
        if any(target.remediation is Remediation.PROMOTE for target in targets):
            raise Refused("the first member is always the primary")
        (primary,) = report.primaries
        return RepairPlan(
            tuple(Treatment(target, acts(target, primary, keeps_old=self.keeps_old)) for target in targets)
        )

    @hookimpl
    def plan_stop(self, context: EngineContext, cluster: ClusterRef, report: TriageReport) -> RepairPlan:
        """Plan to fence the members that do not answer, so that their files can be read."""
        treatments = []
        for assessment in report.assessments:
            if assessment.health is not Health.UNDETERMINABLE:
                continue
            if assessment.member in report.primaries:
                raise Refused("the primary does not answer either")
            target = Target(assessment.member, assessment.ordinal or 0, Remediation.NONE, "it hangs")
            treatments.append(Treatment(target, (fence(target.member),)))
        return RepairPlan(tuple(treatments), notes=("it may take a minute",))

    @hookimpl
    def heal(self, context: EngineContext, cluster: ClusterRef, order: HealRequest) -> None:
        """Perform the repair steps in the request's journal."""
        walk(context, order, handlers(cluster, order))

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        """Write a header and one member's rows to `sink`. The call is recorded for tests to inspect."""
        self.contexts.append(context)
        self.given.append(options)
        place = place_of(context, cluster, options.instance)
        excluded = _excluded_tables(context, place, options.selection)
        plan = Plan(f"back up {cluster}", (Step(f"dump {place}"),), notes=("the server stays online",))
        if not context.approve(plan):
            return DumpProof(str(place), "1", (), planned_only=True)
        for event in self.events:
            context.reporter.emit(event)
        proof = _write_dump(context, sink, place, excluded) if excluded else self.dumped(context, sink, place)
        self._inject_trouble()
        return proof

    def dumped(self, context: EngineContext, sink: DumpSink, place: Place) -> DumpProof:
        """Write the complete dump of the server at `place` to `sink`."""
        return _write_dump(context, sink, place, [])

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        """Load the backup beside the live data, then swap the two. The old data is kept for an undo."""
        self.contexts.append(context)
        self.given.append(options)
        place = place_of(context, cluster)
        if options.rename:
            return _restore_beside(context, place, source, options)
        # A subclass may list further databases in its catalog.
        require_known(
            [name for name in options.databases if name not in source.manifest.catalog.get("databases", ())]
        )
        steps = (Step("load it beside", Reversal.REVERSIBLE), Step("swap it", Reversal.REVERSIBLE))
        restores = read_restores(context, place)
        run = context.run
        plan = Plan(f"restore {cluster}", steps, self.gives_up, lacks=self.planned_lacks)
        if not approved(context, place, plan, restores):
            return RestoreOutcome(planned_only=True)
        tell(context, place, "toyrecord", restores.begun(run.id, run.job).text)
        self._inject_trouble()
        for section, pieces in source.read(["body:box"]):
            algorithm = Algorithm(section.algorithm)
            upload(context, place, ["toyload", "new"], pieces, what="the load", algorithm=algorithm)
        context.check_lease()
        kept = f"kept.{run.id}.restore"
        restores = restores.swapped(run.id, run.job, ends_later=True)
        tell(context, place, "toyrecord", restores.text)
        tell(context, place, "toyswap", "new", kept)
        if not options.keep_old:
            tell(context, place, "toydrop", kept)
        with contextlib.suppress(HastewardError):  # the data is live
            tell(context, place, "toyrecord", restores.ended(run.id).text)
        kept_files = (kept,) if options.keep_old else ()
        return RestoreOutcome(("box",), kept_files, (ChecksumMatch("the digest was compared in the pod"),))

    @hookimpl
    def export(
        self, context: EngineContext, source: RestoreSource, sink: DumpSink, options: ExportOptions
    ) -> bool:
        """Write the backup's rows of the selected database or table. Returns False if nothing is selected."""
        if not options:
            return False
        require_known(options.databases)
        rows = read_rows(source)
        if options.table:
            rows = one_table(rows, options.table, name=options.table)
        sink.write(rows)
        return True

    @hookimpl
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        """Compare the backup's rows with those of another backup, or else with a dump of the live data."""
        if options.against is not None:
            return compare_dumps(read_rows(source), read_rows(options.against), options)
        live = MemorySink()
        self.dump(context, cluster, live, DumpOptions())
        return compare_dumps(read_rows(source), live.data, options)

    @hookimpl
    def put_back(self, context: EngineContext, cluster: ClusterRef, run: str) -> PutBack:
        """Undo the restore of `run`, by default the last: swap its kept data back, or set its copy aside.

        If a restore died before its swap, only the data that it had loaded is removed.
        """
        place = place_of(context, cluster)
        if "new" in tell(context, place, "toylist").split():
            return self.clear(context, place)
        files_by_run = undoable(context, place)
        restores = read_restores(context, place)
        chosen = restores.remaining_try(run) or run or restores.to_undo()
        if chosen not in files_by_run:
            return PutBack()
        steps = (Step("swap it back", Reversal.REVERSIBLE),)
        plan = Plan(f"undo the restore of run {chosen} in {cluster}", steps, self.gives_up)
        if not approved(context, place, replace(plan, earlier=restores.earlier(chosen)), restores):
            return PutBack(chosen, planned_only=True)
        self._inject_trouble()
        context.check_lease()
        set_aside = f"kept.{context.run.id}.undo"
        if files_by_run[chosen].startswith(COPY):
            tell(context, place, "toymove", files_by_run[chosen], set_aside)
        else:
            self.swap(context, place, files_by_run[chosen], set_aside)
        tell(context, place, "toyrecord", restores.swapped(context.run.id, context.run.job, undo=True).text)
        return PutBack(chosen, ("box is what it was before",), (set_aside,))

    @hookimpl
    def kept(self, context: EngineContext, cluster: ClusterRef) -> tuple[KeptData, ...]:
        """List the files that restores and undos have left beside the live data."""
        return list_kept(context, place_of(context, cluster))

    @hookimpl
    def discard(self, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]) -> None:
        """Delete the chosen kept files, if they are still what the plan has named."""
        require_listed(chosen, self.kept(context, cluster))
        for data in chosen:
            context.check_lease()
            tell(context, place_of(context, cluster), "toydrop", data.name)

    def swap(self, context: EngineContext, place: Place, chosen: str, stays: str) -> None:
        """Make the file `chosen` live in one step, and keep the replaced data in the file `stays`."""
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
        """Turn a member's captured files into a dump: load them into a scratch server, and dump that."""
        if not context.approve(Plan("make a dump of the files", (Step("in a pod of its own"),))):
            return DumpProof("scratch", "1", (), planned_only=True)
        self._inject_trouble()
        purpose = "making a dump of the files"
        helper = Helper(f"scratch-{context.run.id}", "toy:1", (), purpose=purpose, cluster=cluster)
        with helper_pod(context, cluster.namespace, helper) as scratch:
            keys = [section.key for section in source.manifest.sections]
            for section, pieces in source.read(keys):
                algorithm = Algorithm(section.algorithm)
                upload(context, scratch, ["toyload", "live"], pieces, what="the files", algorithm=algorithm)
            return self.dumped(context, sink, scratch)

    @hookimpl
    def recover(
        self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions
    ) -> PlannedRecovery:
        """Plan a point-in-time recovery. Its server simply gets the rows that `log` lists for that moment."""
        server = replayed(context, self.log, options.target)
        return PlannedRecovery(self.plan_recovery(context, cluster, options), lambda: nullcontext(server))

    def plan_recovery(self, context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> Plan:
        """Return the plan of a recovery, with what the restore after it would replace."""
        restores = read_restores(context, place_of(context, cluster))
        gives_up = self.gives_up if options.restore and not options.restore.only_adds else ()
        return Plan("", (Step("replay the log in a scratch server"),), gives_up, after=restores.last)

    @hookimpl
    def changes(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        since: datetime,
        rows: int,
        *,
        options: RecoveryOptions | None = None,
    ) -> tuple[LoggedChange, ...]:
        """List the commits in `log` from `since` on.

        `rows`, the least number of changed rows to report, is ignored: each commit rewrites all rows.
        """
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
        kind = ServerKind(
            title=lambda _: "toy", databases="", programs=lambda _: "", start=self._start, port=7
        )
        return in_a_pod(kind, context, cluster, manifest, options, helper=Helper("", "toy:1", ()), pods=pods)

    def _start(
        self,
        context: EngineContext,
        cluster: ClusterRef,
        manifest: Manifest,
        options: DrillOptions,
        quarters: ScratchLocation,
    ) -> ScratchServer:
        """Return the scratch server for a restore test. A toy server has no process to start."""
        del cluster, manifest, options
        return ToyScratch(context, quarters.place, self.dumped, self.sealed)

    @hookimpl
    def native(self, context: EngineContext, cluster: ClusterRef) -> NativeOutcome:
        """Request a backup by creating a resource for the imaginary operator, which takes seven seconds."""
        name = f"{cluster.name}-{context.run.id}"
        if not context.approve(Plan(f"have {cluster} backed up", (Step("ask the operator for it"),))):
            return NativeOutcome(name, "shelf", planned_only=True)
        self._inject_trouble()
        context.check_lease()
        started = f"{context.clock.now():%Y-%m-%dT%H:%M:%SZ}"
        context.kubernetes.create(BACKUPS, cluster.namespace, {"metadata": {"name": name}})
        context.clock.sleep(7)
        try:
            context.kubernetes.get(BACKUPS, cluster.namespace, name)
        except HastewardError as error:
            raise RunFailed(f"what became of backup {name} is not known: {error.message}") from error
        stopped = f"{context.clock.now():%Y-%m-%dT%H:%M:%SZ}"
        return NativeOutcome(name, "shelf", f"{cluster.name}-1", started, stopped, {"shelf": "the upper one"})


def _live_table_names(context: EngineContext, place: Place) -> list[str]:
    return list(tables_of(tell(context, place, "toydump").encode()))


def _excluded_tables(context: EngineContext, place: Place, selection: Selection) -> list[str]:
    """Return the tables whose rows the selection excludes, and warn of exclusions that match nothing."""
    require_known(selection.databases)
    if not selection.holds(DATABASE):
        raise InvalidInput("the selection leaves no database")
    matches = {
        pattern: fnmatch.filter(_live_table_names(context, place), pattern)
        for pattern in selection.exclude_table_data
    }
    excluded = set()
    unmatched = list(selection.exclude_databases)  # The only database is not among them.
    for pattern, tables in matches.items():
        excluded.update(tables)
        if not tables:
            unmatched.append(pattern)
    for name in unmatched:
        context.reporter.emit(Warned("backup.no_match", f"{name} matches nothing"))
    return sorted(excluded)


def _write_dump(context: EngineContext, sink: DumpSink, place: Place, excluded: list[str]) -> DumpProof:
    """Write a header and the server's rows to `sink`, without the rows of the `excluded` tables."""
    writer = SectionWriter(context, sink, Algorithm.BLAKE2B_256)
    writer.text("head", "", HEAD)
    writer.stream("body", DATABASE, place, ["toydump", *excluded], end_marker=END)
    catalog = {"without_rows": {DATABASE: excluded}} if excluded else {}
    return DumpProof(str(place), "1", writer.sections, catalog)


def read_rows(source: RestoreSource) -> bytes:
    """Read all rows of a backup into memory."""
    rows = bytearray()
    for _, pieces in source.read(["body:box"]):
        for piece in pieces:
            rows += piece
    return bytes(rows)


def _restore_beside(
    context: EngineContext, place: Place, source: RestoreSource, options: RestoreOptions
) -> RestoreOutcome:
    """Restore the database or a table as a copy named `options.rename`, which must not exist yet.

    The copy is loaded under a temporary name, and then gets its final name in one step.
    """
    require_known(options.databases)
    name = options.rename
    rows = read_rows(source)
    run = context.run.id
    if options.table:
        rows = one_table(rows, options.table, name)
        existing_names = _live_table_names(context, place)
        publish_command = ["toyadd", "new", f"kept.{run}.restore"]
    else:
        existing_names = [DATABASE, *copies(tell(context, place, "toylist").split())]
        publish_command = ["toymove", "new", f"{COPY}{run}.{name}"]
    if name in existing_names:
        raise InvalidInput(f"{name} exists already")
    plan = Plan(f"restore a copy as {name}", (Step("load it beside", Reversal.REVERSIBLE),))
    restores = read_restores(context, place)
    if not approved(context, place, plan, restores):
        return RestoreOutcome(planned_only=True)
    tell(context, place, "toyrecord", restores.swapped(run, context.run.job).text)
    pieces = iter([memoryview(rows)])
    upload(context, place, ["toyload", "new"], pieces, what="the load", algorithm=Algorithm.SHA256)
    context.check_lease()
    tell(context, place, *publish_command)
    return RestoreOutcome((name,), switched_off=() if options.table else (f"its clock: toystart {name}",))


def of_namespace(
    found: Reading[tuple[FoundCluster, ...]], namespace: str
) -> Reading[tuple[FoundCluster, ...]]:
    """Narrow a result of `discover` to the clusters in `namespace`; "" keeps all."""
    if not isinstance(found, Known):
        return found
    return Known(
        tuple(item for item in found.value if namespace in {"", item.cluster.namespace}), found.source
    )
