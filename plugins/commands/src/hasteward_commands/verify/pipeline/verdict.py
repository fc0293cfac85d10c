"""The result of a restore test, and how it is stored in the repository."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import asdict, dataclass, replace

from hasteward import __version__
from hasteward.domain.errors import HastewardError
from hasteward.domain.events import Warned
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotType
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
        self._stack = stack
        self._stream: SaveStream | None = None

    def begin(self, result: VerifyResult, *, tag: str = "") -> VerifyResult:
        """Start to write `result` as a small verdict snapshot, and return `result` unchanged.

        The snapshot exists only after `commit`; restic can open the repository in the meantime. It has the
        tags of the tested backup, except for those that describe how that backup was made. `tag` replaces
        the result in the tag `verdict`.
        """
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
            subject=verdict_subject(snapshot.tree, self._entry.manifest_tree),
            verdict=tag or str(result.result),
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
