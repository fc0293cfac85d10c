"""The result of a restore test, and how it is stored in the repository."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, replace

from hasteward import __version__
from hasteward.domain.errors import HastewardError
from hasteward.domain.events import Warned
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotTags, SnapshotType
from hasteward.domain.snapshots.verdict import VerdictResult, verdict_path, verdict_subject
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import Repository, SaveStream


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


class VerdictWriter:
    """Stores the verdict on a snapshot in the repository. A failure to store it is only a warning."""

    def __init__(
        self, context: EngineContext, repository: Repository, entry: SnapshotEntry, stack: ExitStack
    ) -> None:
        """Prepare a verdict on `entry`. `stack` keeps restic's stream open from `begin` until `commit`."""
        self._context = context
        self._repository = repository
        self._entry = entry
        self._saving = stack.enter_context(ExitStack())
        #: the snapshot that restic has begun, and its tags
        self._begun: SaveStream | None = None
        self._begun_tags: SnapshotTags | None = None
        #: the same, once it has the result
        self._stream: SaveStream | None = None

    def expect(self, result: VerifyResult) -> None:
        """Let restic open the repository for the likely `result`, which takes it half a second.

        Nothing is written. If `begin` gets another result, this restic ends without a snapshot.
        """
        with suppress(HastewardError):  # `begin` tries again, and warns
            self._stream_for(self._tags(result, ""))

    def begin(self, result: VerifyResult, *, tag: str = "") -> VerifyResult:
        """Start to write `result` as a small verdict snapshot, and return `result` unchanged.

        The snapshot exists only after `commit`; restic can open the repository in the meantime. `tag`
        replaces the result in the tag `verdict`.
        """
        started = self._context.run.started
        document = {**asdict(result), "tool_version": __version__, "time": started.isoformat()}
        with self._warn_on_failure():
            stream = self._stream_for(self._tags(result, tag))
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

    def _tags(self, result: VerifyResult, tag: str) -> SnapshotTags:
        """Return the verdict's tags: those of the tested backup, except for how that backup was made."""
        run = self._context.run
        snapshot = self._entry.snapshot
        return replace(
            snapshot.tags,
            type=SnapshotType.VERDICT,
            job=run.job,
            run=run.id,
            format="",
            proof="",
            reason="",
            path="",
            host="",
            version="",
            schedule="",
            schedule_name="",
            incomplete="",
            subject=verdict_subject(snapshot.tree, self._entry.manifest_tree),
            verdict=tag or str(result.result),
            seconds=f"{result.restore_seconds:.3f}",
        )

    def _stream_for(self, tags: SnapshotTags) -> SaveStream:
        """Return a begun snapshot with exactly these tags. One with other tags is abandoned."""
        if self._begun is None or tags != self._begun_tags:
            self._saving.close()
            context = self._context
            path = verdict_path(self._entry.snapshot.path)
            stall = context.tuning.stall_seconds
            saving = self._repository.save(path, tags, context.run.started, stall_seconds=stall)
            self._begun = self._saving.enter_context(saving)
            self._begun_tags = tags
        return self._begun

    @contextmanager
    def _warn_on_failure(self) -> Iterator[None]:
        try:
            yield
        except HastewardError as error:
            text = f"the verdict is not stored: {error.message}"
            self._context.reporter.emit(Warned("verify.not_stored", text))
