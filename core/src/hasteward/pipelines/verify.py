"""Verify a backup: restore it into a scratch server, dump that, and compare the two dumps.

This tests the engine's own restore and dump. Both dumps are compared object by object while they are
streamed. The verdict is stored as a small snapshot next to the data. The source cluster is not contacted.

A drill has three ends: verified, differs, or could not be tried. The last is the error `Untried`, and no
verdict: it is what every failure means, unless the stored bytes or their content are shown to be at fault.
"""

from __future__ import annotations

import json
import re
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass, field, replace
from itertools import takewhile

from hasteward import __version__
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import DependencyError, ExitCode, HastewardError, Refused, Unproven, Untried
from hasteward.domain.events import Event, PhaseStarted, Progress, StepDone, Warned
from hasteward.domain.inventory import differences
from hasteward.domain.manifest import Manifest, Section
from hasteward.domain.plan import Plan, Step
from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.skipped import OBJECT_FAILED
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotType, entries
from hasteward.domain.verdict import VerdictResult, subject, verdict_path
from hasteward.pipelines.approval import guarded
from hasteward.pipelines.catalog import LATEST, find
from hasteward.pipelines.damage import damaged
from hasteward.pipelines.extract import wanted_snapshot
from hasteward.pipelines.holding import snapshot_hold
from hasteward.pipelines.manifests import read_manifest, require_format
from hasteward.pipelines.owner import succession
from hasteward.pipelines.sections import StoredSections, StoredTree
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, Reporter
from hasteward.ports.drill import DrillOptions, Inventory, Rewording, ScratchServer
from hasteward.ports.repository import Repository, SaveStream

#: codes of restore errors that are caused by the snapshot's content, not by the transfer
_OF_CONTENT = frozenset({"restore.counts", "verify.unloadable", "proof.tree"})
#: errors that are about the request or the repository, and not about the scratch server
_AS_THEY_ARE = frozenset(
    {
        ExitCode.INVALID,
        ExitCode.NO_REPOSITORY,
        ExitCode.REPOSITORY_LOCKED,
        ExitCode.WRONG_PASSWORD,
        ExitCode.INTERRUPTED,
    }
)
_PROVIDE = (
    "provide what the message names: --scratch-setting, --scratch-image and --programs set up the server;"
    " its space is in TMPDIR, or of --scratch-storage-class"
)
_TELL_BYTES = 4 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class VerifyParameters:
    """`snapshot` is as for a restore; `instance` selects the diverged dump of that member.
    `selection` is what ``latest`` should hold.
    """

    snapshot: str = LATEST
    instance: int | None = None
    options: DrillOptions = field(default_factory=DrillOptions)
    selection: Selection = WHOLE


@dataclass(frozen=True, slots=True)
class VerifyResult:
    """`result` is None if the plan was not approved. `restore_seconds` is the duration of the restore alone.

    `differences` names what differs, with its database and table.
    """

    snapshot: str
    result: VerdictResult | None
    differences: tuple[str, ...] = ()
    restore_seconds: float = 0.0
    seconds: float = 0.0
    verdict: str = ""


def verify(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    repository: Repository,
    request: VerifyParameters,
) -> VerifyResult:
    """Restore a snapshot into a scratch server, compare, and store the verdict."""
    begun = context.clock.monotonic()
    engine.require(Capability.DRILL)
    repository.open()
    layout = engine.layout(context.options)
    wanted = wanted_snapshot(layout, cluster, request.instance, request.selection)
    tell, now = context.reporter.emit, context.clock.now()
    listed = entries(repository.snapshots(), now)
    entry = find(
        repository,
        request.snapshot,
        wanted,
        selections=engine.info.selections,
        tell=tell,
        now=now,
        listed=listed,
    )
    if entry.predecessor and request.snapshot == LATEST:
        tell(Warned("snapshot.successor", succession(entry.snapshot, entry.predecessor)))
    for newer in _left_untried(listed, entry) if request.snapshot == LATEST else ():
        text = f"a newer backup of {', '.join(newer.selection) or 'the whole cluster'} is left untried"
        tell(Warned("verify.other_series", f"{text}; --snapshot {newer.short_id} tries it"))
    manifest = read_manifest(repository, entry)
    require_format(entry.snapshot, manifest, engine.info.name, layout)
    with guarded(context, hold=snapshot_hold(repository, entry.snapshot)) as holding, ExitStack() as stack:
        record = _Record(context, repository, entry, stack)
        result = _Drill(engine, holding, cluster, repository, entry, manifest, record).run(request.options)
        seconds = round(context.clock.monotonic() - begun, 3)
        return replace(result, seconds=seconds, verdict=record.commit())


def _left_untried(listed: Sequence[SnapshotEntry], taken: SnapshotEntry) -> list[Snapshot]:
    """The newest backup of each other series, if it is newer than `taken` and has no verdict."""
    own = taken.snapshot
    alike = SnapshotFilter(own.tags.engine, type=own.tags.type, path=own.path)
    newer = list(takewhile(lambda entry: entry.snapshot.id != own.id, listed))
    proven = (entry for entry in reversed(newer) if entry.proven and alike.matches(entry.snapshot))
    newest = {entry.snapshot.tags.selection: entry for entry in proven}
    newest.pop(own.tags.selection, None)
    return [entry.snapshot for entry in newest.values() if entry.verdict is None]


class _Record:
    """The verdict in the repository. If it cannot be stored, that is a warning."""

    def __init__(
        self, context: EngineContext, repository: Repository, entry: SnapshotEntry, stack: ExitStack
    ) -> None:
        self._context = context
        self._repository = repository
        self._entry = entry
        self._stack = stack
        self._stream: SaveStream | None = None

    def begin(self, result: VerifyResult) -> VerifyResult:
        """Start to store `result`, and return it."""
        context, snapshot = self._context, self._entry.snapshot
        tags = replace(
            snapshot.tags,
            type=SnapshotType.VERDICT,
            job=context.run.job,
            run=context.run.id,
            format="",
            proof="",
            reason="",
            path="",
            host="",
            version="",
            schedule="",
            schedule_name="",
            incomplete="",
            subject=subject(snapshot.tree, self._entry.manifest_tree),
            verdict=str(result.result),
            seconds=f"{result.restore_seconds:.3f}",
        )
        document = {**asdict(result), "tool_version": __version__, "time": context.run.started.isoformat()}
        path, stall = verdict_path(snapshot.path), context.tuning.stall_seconds
        with self._warning():
            saving = self._repository.save(path, tags, context.run.started, stall_seconds=stall)
            stream = self._stack.enter_context(saving)
            stream.write(json.dumps(document, indent=1, sort_keys=True).encode() + b"\n")
            self._stream = stream
        return result

    def commit(self) -> str:
        """Finish it, and return its id; "" if nothing was begun, or if it failed."""
        saved = ""
        with self._warning():
            if self._stream is not None:
                saved = self._stream.commit().snapshot_id
        return saved

    @contextmanager
    def _warning(self) -> Iterator[None]:
        try:
            yield
        except HastewardError as error:
            text = f"the verdict is not stored: {error.message}"
            self._context.reporter.emit(Warned("verify.not_stored", text))


@dataclass(frozen=True, slots=True)
class _ScratchReporter:
    """Leaves out what the engine's restore says of live data: a scratch server has none."""

    reporter: Reporter

    def emit(self, event: Event) -> None:
        if not (isinstance(event, PhaseStarted | StepDone) and re.search(r"\blive\b", event.text)):
            self.reporter.emit(event)


@dataclass(frozen=True, slots=True)
class _Drill:
    """The drill of one snapshot."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository
    entry: SnapshotEntry
    manifest: Manifest
    record: _Record

    def run(self, options: DrillOptions) -> VerifyResult:
        """Run the drill. If it fails, first check whether the stored data is damaged."""
        snapshot = self.entry.snapshot
        if snapshot.size not in {None, self.manifest.size}:
            return self._locate_damage()
        spec = self.engine.require(Capability.DRILL)
        context = replace(self.context, reporter=_ScratchReporter(self.context.reporter))
        drill = spec.drill(context=context, cluster=self.cluster, manifest=self.manifest, options=options)
        with ExitStack() as stack:
            try:
                server = stack.enter_context(drill)
            except HastewardError as error:
                if isinstance(error, Refused | DependencyError) and error.code != "helper.not_admitted":
                    raise  # a guard, or a missing program or right: each has a code of its own
                raise self._untried(error) from error.__cause__
            if server is None:
                return VerifyResult(snapshot.id, None)
            # begun here, so that restic opens the repository while the server is removed
            return self.record.begin(self._tried(server))

    def _locate_damage(self) -> VerifyResult:
        """A snapshot of the wrong size differs for certain, so no server is started."""
        snapshot = self.entry.snapshot
        plan = Plan(
            f"verify snapshot {snapshot.short_id} of {self.cluster}",
            (Step("read the snapshot, to find where it is damaged"), Step("store the verdict")),
            notes=(f"it has {snapshot.size} bytes, but {self.manifest.size} were dumped",),
        )
        if not self.context.approve(plan):
            return VerifyResult(snapshot.id, None)
        return self.record.begin(self._differs(self._damaged()))

    def _tried(self, server: ScratchServer) -> VerifyResult:
        try:
            return self._compare_tree(server) if self.entry.snapshot.is_tree else self._compare(server)
        except HastewardError as error:
            found = self._damaged()
            if not found and isinstance(error, Unproven) and error.code in _OF_CONTENT:
                found = [error.message]
            if not found and error.code == OBJECT_FAILED:
                found = [f"{error.message}; a restore with --force gets the rows back without it"]
            if not found:
                raise self._untried(error) from error.__cause__
            return self._differs(found)

    def _untried(self, error: HastewardError) -> HastewardError:
        if error.exit_code in _AS_THEY_ARE:
            return error
        untried = Untried(
            f"snapshot {self.entry.snapshot.short_id} could not be tried, so there is no verdict on it:"
            f" {error.message}",
            hint=error.hint or _PROVIDE,
        )
        untried.retryable = error.retryable
        return untried

    def _damaged(self) -> list[str]:
        snapshot = self.entry.snapshot
        # of a tree, the restore names the damaged files
        return [] if snapshot.is_tree else damaged(self.context, self.repository, snapshot, self.manifest)

    def _differs(self, found: Sequence[str]) -> VerifyResult:
        return VerifyResult(self.entry.snapshot.id, VerdictResult.DIFFERS, tuple(found))

    def _compare_tree(self, server: ScratchServer) -> VerifyResult:
        """There is no dump: restic reads the restored files, and compares them with the snapshot."""
        context, snapshot = self.context, self.entry.snapshot
        context.reporter.emit(
            PhaseStarted("verify", f"restoring snapshot {snapshot.short_id}, and comparing")
        )
        source = StoredTree(context, self.repository, snapshot, lambda: self.manifest)
        source.verify = True
        begun = context.clock.monotonic()
        server.restore(source)
        seconds = round(context.clock.monotonic() - begun, 3)
        return VerifyResult(snapshot.id, VerdictResult.VERIFIED, (), seconds)

    def _compare(self, server: ScratchServer) -> VerifyResult:
        context, snapshot = self.context, self.entry.snapshot
        context.reporter.emit(PhaseStarted("verify", f"restoring snapshot {snapshot.short_id}"))
        stored = server.inventory()
        stall = context.tuning.stall_seconds
        with self.repository.read(snapshot.id, snapshot.path, stall_seconds=stall) as chunks:
            passing = _noting(chunks, self.manifest.sections, stored)
            source = StoredSections(context, self.repository, snapshot, lambda: self.manifest, passing)
            begun = context.clock.monotonic()
            server.restore(source)
            seconds = round(context.clock.monotonic() - begun, 3)
            # read the sections that the restore did not need: they are compared too
            deque(passing, maxlen=0)
        context.reporter.emit(StepDone("verify", f"restored in {seconds:.1f} s"))
        context.reporter.emit(PhaseStarted("verify", "reading it back, and comparing"))
        restored = _Noted(context, server.inventory(), self.manifest.size)
        verdict = VerdictResult.SEALED if server.dump(restored) is None else VerdictResult.VERIFIED
        found = _differences(server, stored, restored.inventory) if restored.position else ()
        result = VerdictResult.DIFFERS if found else verdict
        return VerifyResult(snapshot.id, result, found, seconds)


def _differences(server: ScratchServer, stored: Inventory, restored: Inventory) -> tuple[str, ...]:
    was, now = stored.things(), restored.things()
    if isinstance(server, Rewording) and any(differences(was, now)):
        same = set(server.reworded(stored, restored))
        was, now = ({name: one[name] for name in one if name not in same} for one in (was, now))
    return tuple(differences(was, now))


def _noting(
    chunks: Iterator[memoryview], sections: Sequence[Section], inventory: Inventory
) -> Iterator[memoryview]:
    """Pass on the stored bytes, and record them in `inventory`."""
    waiting = iter(sections)
    left = 0
    for chunk in chunks:
        rest = chunk
        while len(rest):
            while not left:
                section = next(waiting, None)
                if section is None:
                    raise Unproven("the stored file goes on after its last section", code="proof.section")
                inventory.begin(section.kind, section.name)
                left = section.length
            inventory.write(rest[:left])
            rest, left = rest[left:], max(0, left - len(rest))
        yield chunk


class _Noted:
    """The sink of the second dump; only its inventory is kept."""

    def __init__(self, context: EngineContext, inventory: Inventory, about: int) -> None:
        self._context = context
        self._about = about
        self._told = 0
        self.inventory = inventory
        self.begin = inventory.begin
        self.position = 0

    def write(self, data: bytes | memoryview) -> None:
        self.inventory.write(data)
        self.position += len(data)
        if self.position - self._told >= _TELL_BYTES:
            self._told = self.position
            self._context.reporter.emit(Progress("verify", self.position, self._about))
