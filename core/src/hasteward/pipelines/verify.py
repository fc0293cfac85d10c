"""Verify a backup: restore it into a scratch server, dump that, and compare the two dumps.

This tests the engine's own restore and dump. Both dumps are compared object by object while they are
streamed. The verdict is stored as a small snapshot next to the data. The source cluster is not contacted.

A restore test has three outcomes: verified, differs, or could not be tried. The last raises `Untried` and
stores no verdict. Every failure means that, unless the stored bytes or their content are shown to be wrong.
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
_CONTENT_ERRORS = frozenset({"restore.counts", "verify.unloadable", "proof.tree"})
#: errors that are about the request or the repository, and not about the scratch server
_UNWRAPPED_EXIT_CODES = frozenset(
    {
        ExitCode.INVALID,
        ExitCode.NO_REPOSITORY,
        ExitCode.REPOSITORY_LOCKED,
        ExitCode.WRONG_PASSWORD,
        ExitCode.INTERRUPTED,
    }
)
_SCRATCH_HINT = (
    "provide what the message names: --scratch-setting, --scratch-image and --programs set up the server;"
    " its space is in TMPDIR, or of --scratch-storage-class"
)
_PROGRESS_BYTES = 4 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class VerifyParameters:
    """Which snapshot to verify, and how.

    `snapshot` is as for a restore. `instance` selects the diverged dump of that member. `selection` is what
    ``latest`` should hold.
    """

    snapshot: str = LATEST
    instance: int | None = None
    options: DrillOptions = field(default_factory=DrillOptions)
    selection: Selection = WHOLE


@dataclass(frozen=True, slots=True)
class VerifyResult:
    """The result of a restore test.

    `result` is None if the plan was not approved. `differences` names what differs, with its database and
    table. `restore_seconds` is the duration of the restore alone. `verdict` is the id of the stored verdict.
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
    warn = context.reporter.emit
    now = context.clock.now()
    listed = entries(repository.snapshots(), now)
    entry = find(
        repository,
        request.snapshot,
        wanted,
        selections=engine.info.selections,
        tell=warn,
        now=now,
        listed=listed,
    )
    if entry.predecessor and request.snapshot == LATEST:
        warn(Warned("snapshot.successor", succession(entry.snapshot, entry.predecessor)))
    untried = _newer_unverified(listed, entry) if request.snapshot == LATEST else []
    for newer in untried:
        text = f"a newer backup of {', '.join(newer.selection) or 'the whole cluster'} is left untried"
        warn(Warned("verify.other_series", f"{text}; --snapshot {newer.short_id} tries it"))
    manifest = read_manifest(repository, entry)
    require_format(entry.snapshot, manifest, engine.info.name, layout)
    with (
        guarded(context, hold=snapshot_hold(repository, entry.snapshot)) as guarded_context,
        ExitStack() as stack,
    ):
        writer = VerdictWriter(context, repository, entry, stack)
        test = RestoreTestRun(engine, guarded_context, cluster, repository, entry, manifest, writer)
        result = test.run(request.options)
        seconds = round(context.clock.monotonic() - begun, 3)
        return replace(result, seconds=seconds, verdict=writer.commit())


def _newer_unverified(listed: Sequence[SnapshotEntry], taken: SnapshotEntry) -> list[Snapshot]:
    """Return the newest backup of each other selection, if it is newer than `taken` and has no verdict."""
    own = taken.snapshot
    same_path = SnapshotFilter(own.tags.engine, type=own.tags.type, path=own.path)
    newer = list(takewhile(lambda entry: entry.snapshot.id != own.id, listed))
    proven = (entry for entry in reversed(newer) if entry.proven and same_path.matches(entry.snapshot))
    newest_by_selection = {entry.snapshot.tags.selection: entry for entry in proven}
    newest_by_selection.pop(own.tags.selection, None)
    return [entry.snapshot for entry in newest_by_selection.values() if entry.verdict is None]


class VerdictWriter:
    """Stores the verdict on a snapshot in the repository. A failure to store it is only a warning."""

    def __init__(
        self, context: EngineContext, repository: Repository, entry: SnapshotEntry, stack: ExitStack
    ) -> None:
        self._context = context
        self._repository = repository
        self._entry = entry
        self._stack = stack
        self._stream: SaveStream | None = None

    def begin(self, result: VerifyResult) -> VerifyResult:
        """Start the snapshot that stores `result`, and return `result`. It exists only after `commit`."""
        context = self._context
        snapshot = self._entry.snapshot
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
        path = verdict_path(snapshot.path)
        stall = context.tuning.stall_seconds
        with self._warn_on_failure():
            saving = self._repository.save(path, tags, context.run.started, stall_seconds=stall)
            stream = self._stack.enter_context(saving)
            stream.write(json.dumps(document, indent=1, sort_keys=True).encode() + b"\n")
            self._stream = stream
        return result

    def commit(self) -> str:
        """Save the verdict's snapshot and return its id; "" if none was begun, or if saving it failed."""
        saved = ""
        with self._warn_on_failure():
            if self._stream is not None:
                saved = self._stream.commit().snapshot_id
        return saved

    @contextmanager
    def _warn_on_failure(self) -> Iterator[None]:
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
        """Pass the event on, unless it is a phase or step that mentions live data."""
        mentions_live_data = isinstance(event, PhaseStarted | StepDone) and re.search(r"\blive\b", event.text)
        if not mentions_live_data:
            self.reporter.emit(event)


@dataclass(frozen=True, slots=True)
class RestoreTestRun:
    """The restore test of one snapshot."""

    engine: Engine
    context: EngineContext
    cluster: ClusterRef
    repository: Repository
    entry: SnapshotEntry
    manifest: Manifest
    writer: VerdictWriter

    def run(self, options: DrillOptions) -> VerifyResult:
        """Start a scratch server, test the snapshot in it, and begin to store the verdict."""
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
                    raise  # A guard, a missing program and a missing privilege each keep their own code.
                raise self._as_untried(error) from error.__cause__
            if server is None:
                return VerifyResult(snapshot.id, None)
            # The verdict is begun here, so that restic opens the repository while the server is removed
            return self.writer.begin(self._test_in(server))

    def _locate_damage(self) -> VerifyResult:
        """Find the damage in a snapshot whose size differs from its manifest, and begin to store the verdict.

        Such a snapshot is certainly damaged, so no server is started.
        """
        snapshot = self.entry.snapshot
        plan = Plan(
            f"verify snapshot {snapshot.short_id} of {self.cluster}",
            (Step("read the snapshot, to find where it is damaged"), Step("store the verdict")),
            notes=(f"it has {snapshot.size} bytes, but {self.manifest.size} were dumped",),
        )
        if not self.context.approve(plan):
            return VerifyResult(snapshot.id, None)
        return self.writer.begin(self._differs(self._find_damage()))

    def _test_in(self, server: ScratchServer) -> VerifyResult:
        """Restore the snapshot into `server` and compare it. If that fails, decide whether the backup is bad.

        A failure counts as "differs" only if the stored bytes are damaged or their content cannot be loaded.
        Any other failure is raised, and gives no verdict.
        """
        try:
            return self._compare_tree(server) if self.entry.snapshot.is_tree else self._compare_dump(server)
        except HastewardError as error:
            problems = self._find_damage()
            if not problems and isinstance(error, Unproven) and error.code in _CONTENT_ERRORS:
                problems = [error.message]
            if not problems and error.code == OBJECT_FAILED:
                problems = [f"{error.message}; a restore with --force gets the rows back without it"]
            if not problems:
                raise self._as_untried(error) from error.__cause__
            return self._differs(problems)

    def _as_untried(self, error: HastewardError) -> HastewardError:
        """Return `error` as `Untried`, or unchanged if it is about the request or the repository."""
        if error.exit_code in _UNWRAPPED_EXIT_CODES:
            return error
        untried = Untried(
            f"snapshot {self.entry.snapshot.short_id} could not be tried, so there is no verdict on it:"
            f" {error.message}",
            hint=error.hint or _SCRATCH_HINT,
        )
        untried.retryable = error.retryable
        return untried

    def _find_damage(self) -> list[str]:
        """Return messages about the damaged sections of a dump. For a tree, the restore names the damage."""
        snapshot = self.entry.snapshot
        return [] if snapshot.is_tree else damaged(self.context, self.repository, snapshot, self.manifest)

    def _differs(self, problems: Sequence[str]) -> VerifyResult:
        return VerifyResult(self.entry.snapshot.id, VerdictResult.DIFFERS, tuple(problems))

    def _compare_tree(self, server: ScratchServer) -> VerifyResult:
        """Restore a tree of files, and let restic compare the restored files with the snapshot."""
        context = self.context
        snapshot = self.entry.snapshot
        context.reporter.emit(
            PhaseStarted("verify", f"restoring snapshot {snapshot.short_id}, and comparing")
        )
        source = StoredTree(context, self.repository, snapshot, lambda: self.manifest)
        source.verify = True
        begun = context.clock.monotonic()
        server.restore(source)
        seconds = round(context.clock.monotonic() - begun, 3)
        return VerifyResult(snapshot.id, VerdictResult.VERIFIED, (), seconds)

    def _compare_dump(self, server: ScratchServer) -> VerifyResult:
        """Restore a dump into `server`, dump the server again, and compare the objects in the two dumps."""
        context = self.context
        snapshot = self.entry.snapshot
        context.reporter.emit(PhaseStarted("verify", f"restoring snapshot {snapshot.short_id}"))
        stored = server.inventory()
        stall = context.tuning.stall_seconds
        with self.repository.read(snapshot.id, snapshot.path, stall_seconds=stall) as chunks:
            recorded_chunks = _record_sections(chunks, self.manifest.sections, stored)
            source = StoredSections(
                context, self.repository, snapshot, lambda: self.manifest, recorded_chunks
            )
            begun = context.clock.monotonic()
            server.restore(source)
            seconds = round(context.clock.monotonic() - begun, 3)
            # read the sections that the restore did not need: they are compared too
            deque(recorded_chunks, maxlen=0)
        context.reporter.emit(StepDone("verify", f"restored in {seconds:.1f} s"))
        context.reporter.emit(PhaseStarted("verify", "reading it back, and comparing"))
        restored = _InventorySink(context, server.inventory(), self.manifest.size)
        proof = server.dump(restored)
        verdict = VerdictResult.SEALED if proof is None else VerdictResult.VERIFIED
        problems = _differences(server, stored, restored.inventory) if restored.position else ()
        result = VerdictResult.DIFFERS if problems else verdict
        return VerifyResult(snapshot.id, result, problems, seconds)


def _differences(server: ScratchServer, stored: Inventory, restored: Inventory) -> tuple[str, ...]:
    """Describe how the restored objects differ from the stored objects.

    Objects whose definition the server has only reworded do not count.
    """
    before = stored.things()
    after = restored.things()
    if isinstance(server, Rewording) and any(differences(before, after)):
        reworded = set(server.reworded(stored, restored))
        before = {name: before[name] for name in before if name not in reworded}
        after = {name: after[name] for name in after if name not in reworded}
    return tuple(differences(before, after))


def _record_sections(
    chunks: Iterator[memoryview], sections: Sequence[Section], inventory: Inventory
) -> Iterator[memoryview]:
    """Yield the chunks of a stored dump unchanged, and record them in `inventory`, section by section."""
    upcoming = iter(sections)
    left_in_section = 0
    for chunk in chunks:
        rest = chunk
        while len(rest):
            while not left_in_section:
                section = next(upcoming, None)
                if section is None:
                    raise Unproven("the stored file goes on after its last section", code="proof.section")
                inventory.begin(section.kind, section.name)
                left_in_section = section.length
            piece = rest[:left_in_section]
            inventory.write(piece)
            rest = rest[left_in_section:]
            left_in_section -= len(piece)
        yield chunk


class _InventorySink:
    """The sink of the second dump; only its inventory is kept."""

    def __init__(self, context: EngineContext, inventory: Inventory, expected_size: int) -> None:
        self._context = context
        self._expected_size = expected_size
        self._reported_position = 0
        self.inventory = inventory
        self.begin = inventory.begin
        self.position = 0

    def write(self, data: bytes | memoryview) -> None:
        self.inventory.write(data)
        self.position += len(data)
        if self.position - self._reported_position >= _PROGRESS_BYTES:
            self._reported_position = self.position
            self._context.reporter.emit(Progress("verify", self.position, self._expected_size))
