"""The restic implementation of `hasteward.ports.repository.Repository`.

Modules that parse restic's output are imported while restic is running, because it needs half a second to
open a repository.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cache
from typing import TYPE_CHECKING, Literal, Protocol, cast

from hasteward.adapters.location import backend_of, redact_location
from hasteward.domain.errors import HastewardError, InvalidInput, RepositoryLocked, RunFailed, Unproven
from hasteward.domain.restic_options import ResticOptions
from hasteward.domain.snapshots.gaps import NO_GAPS
from hasteward.domain.snapshots.listing import METADATA_TYPES, Snapshot, SnapshotTags
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import some_of
from hasteward.ports.context import TreeNode
from hasteward.ports.repository import LockPurpose, Repository, RepositoryInfo, Saved, SaveStream
from hasteward.ports.tree import Walk
from hasteward_restic.disk import disk_of
from hasteward_restic.known_repositories import Witness
from hasteward_restic.lock_guard import LockGuard
from hasteward_restic.lock_loss import is_repair_due, require_sound_index
from hasteward_restic.password import Password
from hasteward_restic.process import Launcher, Query
from hasteward_restic.program import ResticProgram
from hasteward_restic.read import SmallFile, reading
from hasteward_restic.save import saving
from hasteward_restic.stores.files import OpenFiles
from hasteward_restic.stores.variables import with_credentials

if TYPE_CHECKING:
    from hasteward_restic.read_lock import SharedLock

_OBJECT_STORES = frozenset({"s3", "gs", "azure", "b2", "swift"})
#: for small files; restic's default is 5, and it keeps up to 100 open for reuse
_CONNECTIONS = 64


class PendingQuery(Protocol):
    """A restic command that runs in the background."""

    def answer(self) -> bytes:
        """Wait for the output. Raises the reason if the command fails."""

    def close(self) -> None:
        """End the command."""


@dataclass(frozen=True, slots=True)
class _FinishedQuery:
    """A `PendingQuery` whose output has been read."""

    output: bytes

    def answer(self) -> bytes:
        return self.output

    def close(self) -> None:
        pass


class ResticRepository:
    """A restic repository at `location`.

    Reads take no lock, because a read-only or append-only repository cannot store one, and because they must
    not depend on a prune or on the lock of a dead process. `lock` takes a separate lock, where it can.
    """

    def __init__(
        self,
        location: str,
        password: Password,
        program: ResticProgram,
        environment: Mapping[str, str] | None = None,
        *,
        credentials: Mapping[str, str] | None = None,
        patience: float = 60.0,
        named: Sequence[str] = (),
        options: ResticOptions | None = None,
        files: Mapping[str, str] | None = None,
        witness: Witness | None = None,
        needed: Sequence[str] = (),
        retry_lock: float | None = None,
    ) -> None:
        """Prepare restic's environment and options, without starting it.

        `environment` is added to our own. `credentials`, if given, replace the backend's variables in it.
        `patience` is the default stall timeout in seconds. `named` are the flags that select the repository,
        for suggested commands. `files` are certificates and keys. For `retry_lock` see `Launcher`.

        `witness` caches the repository's id, so that a snapshot listing can replace opening it. `needed`
        limits the listing to these snapshot ids, because with an empty cache each snapshot takes a request.
        """
        if not location:
            raise InvalidInput("no repository was given", hint="set --backups-path or HASTEWARD_BACKUPS_PATH")
        opened = OpenFiles.of(files or {})
        options = options or ResticOptions()
        inherited = dict(os.environ)
        inherited.update(environment or {})
        merged = with_credentials(inherited, credentials)
        merged.update(opened.variables)
        self.launcher = Launcher(
            program,
            location,
            password,
            merged,
            patience,
            named=named,
            options=replace(options, extended=(*options.extended, *opened.options)),
            files=opened.descriptors,
            retry_lock=retry_lock,
        )
        self._guard = LockGuard(self.launcher, self._release_locks)
        self._locks: list[SharedLock] = []
        #: whether the next query takes a lock, as a probe; and whether the probe has met another's lock
        self._is_probe_due = False
        self._must_wait = False
        self.warn: Callable[[str, str], None] = lambda _code, _text: None
        self._on_query: Callable[[str], None] = lambda _: None
        self.disk = disk_of(location)
        self._where = redact_location(location)
        self._pending: dict[tuple[str, ...], PendingQuery] = {}
        self._witness = None if needed else witness
        self._needed = needed
        self._id = ""
        self._was_empty = False
        #: the ids of the snapshots that restic has left out of the listing, because it could not read them
        self._unreadable: Sequence[str] = ()

    def __repr__(self) -> str:
        return f"ResticRepository({self._where!r})"

    def on_retry(self, tell: Callable[[str], None]) -> None:
        """Call `tell` with the reason whenever restic has to retry."""
        self.launcher.retries.tell = tell

    def on_lock_wait(self, report: Callable[[str], None]) -> None:
        """Call `report` with a message when a command begins to wait for another process's lock."""
        self.launcher.retries.on_lock_wait = report

    def on_query(self, report: Callable[[str], None]) -> None:
        """Call `report` with the location before waiting for the answer to a query, and with "" after it."""
        self._on_query = report

    def on_warning(self, warn: Callable[[str, str], None]) -> None:
        """Call `warn` when a reader goes on without its lock, or a listing without an unreadable snapshot."""
        self.warn = warn

    @property
    def _for_small_files(self) -> Launcher:
        """The launcher for listings and manifests, with more connections to an object store.

        With an empty cache, each snapshot and index file takes a request. A number that the user has set
        still wins. Dumps do not use this launcher, because each connection would cost them memory or disk;
        they find the index in the cache, where the command for their manifest puts it.
        """
        backend = backend_of(self.launcher.location)
        options = self.launcher.options
        if backend not in _OBJECT_STORES:
            return self.launcher
        extended = (f"{backend}.connections={_CONNECTIONS}", *options.extended)
        return replace(self.launcher, options=replace(options, extended=extended))

    def prefetch(self, question: Literal["open", "snapshots", "read_small"], *arguments: str) -> None:
        """Start restic in the background for a later call of the method `question` with these arguments."""
        if question == "open" and self._witness and self._witness.snapshot:
            # The snapshot listing can identify the repository instead.
            return
        key = (question, *arguments)
        if key not in self._pending:
            self._pending[key] = self._start_query(question, *arguments)

    def close(self) -> None:
        """End the prefetched queries that were not used."""
        self._guard.close()
        while self._pending:
            _, query = self._pending.popitem()
            query.close()

    def _start_query(self, question: str, *arguments: str) -> PendingQuery:
        """Start the restic command for "read_small", "snapshots" or "open" in the background."""
        if question == "read_small":
            return SmallFile(self._for_small_files, *arguments)
        flags = ["--json"] if self._is_probe_due else ["--json", "--no-lock"]
        self._is_probe_due = False
        if question == "snapshots":
            command = ["snapshots", *flags, *self._needed]
            return Query(self._for_small_files, command, doing=f"listing the snapshots of {self._where}")
        return Query(self.launcher, ["cat", "config", *flags], doing=f"opening {self._where}")

    def _query_output(self, *question: str) -> bytes:
        """Return the output of a query, using the prefetched command if there is one."""
        query = self._pending.pop(question) if question in self._pending else self._start_query(*question)
        try:
            return self._wait_for(query)
        except RepositoryLocked:  # only the probe takes a lock
            self._must_wait = True
        return self._wait_for(self._start_query(*question))

    def _wait_for(self, query: PendingQuery) -> bytes:
        """Return the answer to a query, and close it."""
        with contextlib.closing(query):
            self._on_query(self._where)
            try:
                answer = query.answer()
            finally:
                self._on_query("")
            if isinstance(query, Query) and query.skipped_snapshots:
                self._unreadable = query.skipped_snapshots
            return answer

    def open(self) -> RepositoryInfo:
        """Check that the repository exists and the password is correct."""
        from hasteward_restic.messages import ConfigDocument

        if known := self._id_from_listing():
            return self._info(known)
        answer = self._query_output("open")
        try:
            return self._info(ConfigDocument.model_validate_json(answer).id)
        except ValueError as error:
            raise RunFailed(
                f"restic's answer about {self._where} was not understood",
                hint=Hint("check restic's version: ", Suggestion("doctor")),
                code="restic.answer",
            ) from error

    def _id_from_listing(self) -> str:
        """Return the cached repository id if a prefetched listing confirms it, otherwise "".

        The listing confirms the id if it contains the snapshot cached with it. This saves starting restic to
        open the repository. The listing is kept for `snapshots`.
        """
        witness = self._witness
        if not (witness and witness.snapshot and ("snapshots",) in self._pending):
            return ""
        try:
            listing = self._query_output("snapshots")
        except HastewardError as error:
            if error.code == "restic.stalled":
                raise
            return ""  # it may open nevertheless, as with a damaged snapshot
        self._pending["snapshots",] = _FinishedQuery(listing)
        return witness.repository if witness.is_in(listing) else ""

    def init(self, like: Repository | None = None) -> RepositoryInfo:
        """Create the repository. Raise InvalidInput if it exists.

        It gets the chunker parameters of `like`, so that snapshots copied from there are deduplicated.
        """
        from hasteward_restic.messages import InitializedMessage, find_message

        launcher = self.launcher
        arguments = ["init", "--json"]
        if like is not None:
            from hasteward_restic.pair import reading_from

            launcher = reading_from(launcher, cast("ResticRepository", like).launcher)
            arguments.append("--copy-chunker-params")
        try:
            answer = launcher.run(arguments, doing=f"creating a repository at {self._where}")
        except HastewardError as error:
            if "already exists" in error.message or "already initialized" in error.message:
                raise InvalidInput(
                    f"there is already a repository at {self._where}",
                    hint="use it as it is, or choose another --backups-path",
                    code="repository.exists",
                ) from error
            raise
        message = find_message(InitializedMessage, answer.decode("utf-8", "replace"))
        return self._info(message.id) if message else self.open()

    def _info(self, repository_id: str) -> RepositoryInfo:
        """Remember the repository's id, and return its description."""
        self._id = repository_id
        return RepositoryInfo(repository_id, self._where, self.launcher.program.version)

    def snapshots(self) -> list[Snapshot]:
        """Return the snapshots with our tags, in no particular order.

        If `needed` ids were given, only these are listed. All snapshots are if one of them is missing, or has
        gaps, because another snapshot records that a gap is accepted.
        """
        snapshots = self._list_snapshots()
        without_gaps = {snapshot.id for snapshot in snapshots if snapshot.tags.gaps in {"", NO_GAPS}}
        if not without_gaps.issuperset(self._needed):
            self._needed = ()
            return self._list_snapshots()
        return snapshots

    def _list_snapshots(self) -> list[Snapshot]:
        """Return our snapshots from restic's listing, and update the cache that identifies the repository."""
        from hasteward_restic.messages import parse_snapshots

        answer = self._query_output("snapshots")
        try:
            snapshots = [document.to_snapshot() for document in parse_snapshots(answer) if document.ours]
        except ValueError as error:
            raise RunFailed(
                f"restic's list of the snapshots in {self._where} was not understood",
                hint=Hint("check restic's version: ", Suggestion("doctor")),
                code="restic.answer",
            ) from error
        if self._unreadable:
            ids = some_of([snapshot_id[:8] for snapshot_id in self._unreadable])
            text = f"restic cannot read snapshot {ids}, which may be the newest backup of a cluster"
            self.warn("repository.damaged", f"{text}: run `hasteward check`")
            self._unreadable = ()
        if self._witness and self._id and snapshots:
            self._witness.keep(self._id, snapshots)
        self._was_empty = not snapshots
        return snapshots

    def _note_saved(self, snapshot_id: str) -> None:
        """Let a new snapshot identify the repository in the next run, if the listing had none for that."""
        if self._witness and self._id and self._was_empty:
            self._witness.store(self._id, snapshot_id)

    def save(
        self, path: str, tags: SnapshotTags, time: datetime, *, stall_seconds: float
    ) -> AbstractContextManager[SaveStream]:
        """Begin a snapshot of one file. Nothing is saved if the context ends without `commit`.

        Call it from the thread that continues until the end of the save.
        """
        launcher = self._for_small_files if tags.type in METADATA_TYPES else self.launcher
        return saving(
            launcher,
            path,
            tags,
            time,
            stall_seconds=stall_seconds,
            guard=self._guard,
            on_saved=self._note_saved,
        )

    def save_tree(
        self,
        walk: Walk,
        tags: SnapshotTags,
        time: datetime,
        *,
        stall_seconds: float,
        tell: Callable[[int], None],
    ) -> Saved:
        """Save the local directories of `walk` as a snapshot. `tell` receives the number of bytes done."""
        from hasteward_restic.tree import save_tree

        with self._guard.writing(self.launcher) as watched:
            saved = save_tree(watched, walk, tags, time, stall_seconds=stall_seconds, tell=tell)
            self._guard.require_locks()
        return saved

    def list_tree(
        self, snapshot_id: str, path: str, *, recursive: bool, stall_seconds: float
    ) -> Iterator[TreeNode]:
        """Yield the entries at `path` in a directory snapshot; see `TreeSource.list_path`."""
        from hasteward_restic.nodes import list_tree

        return list_tree(self.launcher, snapshot_id, path, recursive=recursive, stall_seconds=stall_seconds)

    def restore_tree(
        self,
        snapshot_id: str,
        path: str,
        into: str,
        *,
        include: Sequence[str],
        verify: bool,
        stall_seconds: float,
    ) -> None:
        """Restore the directory `path` of a snapshot below the local directory `into`.

        Patterns in `include` limit what is restored. With `verify`, restic checks the written files.
        """
        from hasteward_restic.tree import restore_tree

        try:
            restore_tree(
                self.launcher,
                snapshot_id,
                path,
                into,
                include=include,
                verify=verify,
                stall_seconds=stall_seconds,
            )
        except Unproven as error:
            if obstacle := self._obstacle():
                # Data that a prune has moved or deleted meanwhile looks like damage.
                text = f"{path} could not be read, perhaps because of a prune: {obstacle.message}"
                raise RepositoryLocked(text, hint=obstacle.hint) from error
            raise

    def hold(self, snapshot_id: str) -> AbstractContextManager[Callable[[], bool]]:
        """Return a context that keeps prunes away with a shared lock while the snapshot is read.

        It yields a function that says whether the lock is held; a read-only repository cannot store it.
        """
        return self.lock(LockPurpose.URGENT_READ, snapshot_id)

    @contextlib.contextmanager
    def lock(self, purpose: LockPurpose, snapshot_id: str = "") -> Iterator[Callable[[], bool]]:
        """Hold a shared lock during the block; see `hasteward.ports.repository.SharedRepository.lock`."""
        from hasteward_restic.read_lock import SharedLock

        if not snapshot_id and any(other.is_held for other in self._locks):
            yield lambda: True
            return
        if purpose is LockPurpose.WRITE:
            require_sound_index(self.launcher)  # The repair needs the repository to itself.
        lock = SharedLock(self._for_small_files, purpose, snapshot_id)
        self._locks.append(lock)

        @cache
        def take() -> bool:
            has_given_up = self._obstacle() is not None
            lock.take(may_wait=not has_given_up)
            if purpose is LockPurpose.WRITE:
                self._must_wait = False
                self.close()  # A prefetched listing may name backups that were pruned meanwhile.
            elif lock.obstacle and not has_given_up:
                text = "going on without a lock, so a prune can make this run fail"
                self.warn("repository.unlocked", f"{text}: {lock.obstacle.message}")
            return lock.is_held

        try:
            yield take
        finally:
            self._locks.remove(lock)
            lock.release()

    def _obstacle(self) -> RepositoryLocked | None:
        """Return the error about another's lock, if a reader has gone on without its own lock."""
        return next((lock.obstacle for lock in self._locks if lock.obstacle), None)

    def _release_locks(self) -> None:
        for lock in self._locks:
            lock.release()

    def probe_lock(self) -> None:
        """Let the next query take a lock, which shows without a further restic whether a backup must wait.

        That costs 200 ms, which a directory without any lock is spared.
        """
        self._is_probe_due = self.disk is None or self.disk.is_locked()
        self._must_wait = is_repair_due(self.launcher)
        self._guard.prepare()

    def must_wait(self) -> bool:
        """Return whether a backup should begin with `lock`."""
        return self._must_wait

    def read(
        self, snapshot_id: str, path: str, *, stall_seconds: float
    ) -> AbstractContextManager[Iterator[memoryview]]:
        """Stream a stored file in chunks. Each chunk is valid until the next one is requested."""
        return reading(self.launcher, snapshot_id, path, stall_seconds=stall_seconds)

    def read_small(self, snapshot_id: str, path: str) -> bytes:
        """Return the content of a stored file of at most 16 MiB."""
        return self._query_output("read_small", snapshot_id, path)
