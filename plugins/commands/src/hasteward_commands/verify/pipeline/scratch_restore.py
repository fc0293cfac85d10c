"""Restore a snapshot into a scratch server, and compare the result with what is stored."""

from __future__ import annotations

import errno
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import dataclass, replace

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    DependencyError,
    ExitCode,
    HastewardError,
    Refused,
    RunFailed,
    Unproven,
    Untried,
)
from hasteward.domain.events import Event, PhaseStarted, Progress, StepDone, Warned
from hasteward.domain.plan import Plan, Step
from hasteward.domain.restore.skipped_objects import OBJECT_FAILED
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.manifest import Manifest, Section
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.pipelines.snapshots.sections import StoredSections, StoredTree
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, Reporter
from hasteward.ports.repository import Repository
from hasteward_commands.verify.pipeline.damage import find_damage
from hasteward_commands.verify.pipeline.verdict import VerdictWriter, VerifyResult
from hasteward_kit.domain.inventory import differences
from hasteward_kit.scratch.port import DrillOptions, Inventory, Rewording, ScratchServer
from hasteward_restic.read import is_corruption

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
    "provide what is missing: --scratch-setting, --scratch-image and --programs configure the scratch"
    " server; TMPDIR or --scratch-storage-class selects its storage"
)
#: A larger dump is read back for so long that a restic which waits for the verdict might lose its lock.
_SOON_READ_BACK = 1024**3
_PROGRESS_BYTES = 4 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class _ScratchReporter:
    """Leaves out what the engine's restore says of live data: a scratch server has none."""

    reporter: Reporter

    def emit(self, event: Event) -> None:
        """Pass the event on, unless it is about live data, or about leftovers, which go with the server."""
        if isinstance(event, Warned) and event.code == "restore.left":
            return
        if isinstance(event, PhaseStarted | StepDone) and event.of_live_data:
            return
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

    def run(self, options: DrillOptions, *, early: bool) -> VerifyResult:
        """Start a scratch server, test the snapshot in it, and begin to store the verdict.

        With `early`, restic begins to read a dump while the server starts.
        """
        snapshot = self.entry.snapshot
        if snapshot.size not in {None, self.manifest.size}:
            return self._locate_damage()
        spec = self.engine.require(Capability.DRILL)
        context = replace(self.context, reporter=_ScratchReporter(self.context.reporter))
        drill = spec.drill(context=context, cluster=self.cluster, manifest=self.manifest, options=options)
        with ExitStack() as stack:
            begun = stack.enter_context(self._read()) if early and not snapshot.is_tree else None
            try:
                server = stack.enter_context(drill)
            except HastewardError as error:
                if isinstance(error, Refused | DependencyError) and error.code != "helper.not_admitted":
                    raise  # A guard, a missing program and a missing privilege each keep their own code.
                raise self._as_untried(error) from error.__cause__
            if server is None:
                return VerifyResult(snapshot.id, None)
            # The verdict is begun here, so that restic opens the repository while the server is removed
            return self.writer.begin(self._test_in(server, begun))

    def _read(self) -> AbstractContextManager[Iterator[memoryview]]:
        snapshot = self.entry.snapshot
        return self.repository.read(
            snapshot.id, snapshot.path, stall_seconds=self.context.tuning.stall_seconds
        )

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

    def _test_in(self, server: ScratchServer, begun: Iterator[memoryview] | None) -> VerifyResult:
        """Restore the snapshot into `server` and compare it. If that fails, decide whether the backup is bad.

        A failure counts as "differs" only if the stored bytes are damaged or their content cannot be loaded.
        Any other failure is raised, and gives no verdict. `begun` is the dump, if restic reads it already.
        """
        try:
            if self.entry.snapshot.is_tree:
                return self._compare_tree(server)
            with self._read() if begun is None else nullcontext(begun) as chunks:
                return self._compare_dump(server, chunks)
        except HastewardError as error:
            problems = self._find_damage()
            if not problems and isinstance(error, Unproven) and error.code in _CONTENT_ERRORS:
                problems = [error.message]
            if not problems and error.code == OBJECT_FAILED:
                problems = [f"{error.message}; a restore with --force gets the rows back without it"]
            if not problems:
                raise self._as_untried(error) from error.__cause__
            return self._differs(problems)
        except OSError as error:  # An engine may keep a temporary file for the comparison.
            if error.errno not in {errno.ENOSPC, errno.EDQUOT}:
                raise
            full = RunFailed(
                f"cannot write a temporary file: {error.strerror}",
                hint="set TMPDIR to a folder with more space",
            )
            raise self._as_untried(full) from error

    def _as_untried(self, error: HastewardError) -> HastewardError:
        """Wrap `error` in `Untried`, which says that the test could not run, not that the backup is bad.

        An interruption, or an error about the request or the repository, is returned unchanged.
        """
        if error.exit_code in _UNWRAPPED_EXIT_CODES:
            return error
        untried = Untried(
            f"snapshot {self.entry.snapshot.short_id} could not be tested, so it has no verdict:"
            f" {error.message}",
            hint=error.hint or _SCRATCH_HINT,
        )
        untried.retryable = error.retryable
        return untried

    def _find_damage(self) -> list[str]:
        """Return messages about the damaged sections of a dump. For a tree, the restore names the damage."""
        snapshot = self.entry.snapshot
        if snapshot.is_tree:
            return []
        try:
            return find_damage(self.context, self.repository, snapshot, self.manifest)
        except RunFailed as error:
            if not is_corruption(error):
                raise
            return [f"the dump in the repository is damaged: {error.message}"]

    def _differs(self, problems: Sequence[str]) -> VerifyResult:
        return VerifyResult(self.entry.snapshot.id, VerdictResult.DIFFERS, tuple(problems))

    def _compare_tree(self, server: ScratchServer) -> VerifyResult:
        """Restore a tree of files, and let restic compare the restored files with the snapshot."""
        context = self.context
        snapshot = self.entry.snapshot
        context.reporter.emit(
            PhaseStarted("verify", f"restoring snapshot {snapshot.short_id}, and comparing", routine=True)
        )
        source = StoredTree(context, self.repository, snapshot, lambda: self.manifest)
        source.verify = True
        begun = context.clock.monotonic()
        server.restore(source)
        seconds = round(context.clock.monotonic() - begun, 3)
        return VerifyResult(snapshot.id, VerdictResult.VERIFIED, (), seconds)

    def _compare_dump(self, server: ScratchServer, chunks: Iterator[memoryview]) -> VerifyResult:
        """Restore a dump into `server`, dump the server again, and compare the objects in the two dumps."""
        context = self.context
        snapshot = self.entry.snapshot
        context.reporter.emit(PhaseStarted("verify", f"restoring snapshot {snapshot.short_id}", routine=True))
        stored = server.inventory()
        read_back = server.inventory()
        if stored is None or read_back is None:
            return self._only_load(server, chunks)
        recorded_chunks = _record_sections(chunks, self.manifest.sections, stored)
        source = StoredSections(context, self.repository, snapshot, lambda: self.manifest, recorded_chunks)
        begun = context.clock.monotonic()
        outcome = server.restore(source)
        seconds = round(context.clock.monotonic() - begun, 3)
        # read the sections that the restore did not need: they are compared too
        deque(recorded_chunks, maxlen=0)
        for lack in outcome.lacks:
            context.reporter.emit(Warned("verify.lacks", f"a restore of this backup lacks {lack.text}"))
        context.reporter.emit(StepDone("verify", f"restored in {seconds:.1f} s", routine=True))
        context.reporter.emit(PhaseStarted("verify", "reading it back, and comparing", routine=True))
        if self.manifest.size <= _SOON_READ_BACK:
            self.writer.expect(VerifyResult(snapshot.id, VerdictResult.VERIFIED, (), seconds))
        restored = _InventorySink(context, read_back, self.manifest.size)
        proof = server.dump(restored)
        # No proof means that the data has loaded, but cannot be read back without a key (it is sealed).
        verdict = VerdictResult.SEALED if proof is None else VerdictResult.VERIFIED
        problems = _differences(server, stored, restored.inventory) if restored.position else ()
        result = VerdictResult.DIFFERS if problems else verdict
        return VerifyResult(snapshot.id, result, problems, seconds)

    def _only_load(self, server: ScratchServer, chunks: Iterator[memoryview]) -> VerifyResult:
        """Restore a dump into a `server` that cannot be compared with it."""
        snapshot = self.entry.snapshot
        server.restore(StoredSections(self.context, self.repository, snapshot, lambda: self.manifest, chunks))
        # Without a duration: such a test may do much less than a restore, so it is no forecast.
        return VerifyResult(snapshot.id, VerdictResult.LOADS)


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
    """Yield the chunks of a stored dump unchanged, and record them in `inventory`, section by section.

    This way one read of the repository serves both the restore and the later comparison.
    """
    upcoming = iter(sections)
    left_in_section = 0
    for chunk in chunks:
        rest = chunk
        while len(rest):
            while not left_in_section:
                section = next(upcoming, None)
                if section is None:
                    raise Unproven(
                        "the stored file has extra data after its last section",
                        hint=Hint("choose another snapshot, and check the repository: ", Suggestion("check")),
                        code="proof.section",
                    )
                inventory.begin(section.kind, section.name)
                left_in_section = section.length
            piece = rest[:left_in_section]
            inventory.write(piece)
            rest = rest[left_in_section:]
            left_in_section -= len(piece)
        yield chunk


class _InventorySink:
    """Receives the dump of the scratch server, and keeps only its inventory for the comparison."""

    def __init__(self, context: EngineContext, inventory: Inventory, expected_size: int) -> None:
        """Pass the dump on to `inventory`. `expected_size` is the total that the progress display shows."""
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
