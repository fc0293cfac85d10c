"""Take turns with prunes: wait for the repository, and keep them away while a run reads or saves."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from functools import cache

from hasteward.domain.errors import Refused
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.ports.optional import provides
from hasteward.ports.repository import HoldingRepository, LockPurpose, Repository, SharedRepository


def hold_if_supported(
    repository: Repository, snapshot_id: str, purpose: LockPurpose = LockPurpose.URGENT_READ
) -> AbstractContextManager[Callable[[], bool]]:
    """Return a context manager that keeps a prune from removing the snapshot.

    It yields a function that tells whether the snapshot is held, which is always False for a repository
    without `HoldingRepository.hold`.
    """
    if provides(repository, SharedRepository):
        return repository.lock(purpose, snapshot_id)
    if not provides(repository, HoldingRepository):
        return nullcontext(lambda: False)
    return repository.hold(snapshot_id)


@contextmanager
def snapshot_hold(
    repository: Repository,
    snapshot: Snapshot,
    *,
    early: bool = False,
    purpose: LockPurpose = LockPurpose.URGENT_READ,
) -> Iterator[Callable[[], None]]:
    """Yield a function that protects the snapshot from a prune until the end of the block.

    The function raises Refused if the snapshot is already gone. With `early`, restic starts to take the hold
    at once. That is only for a plan that needs no confirmation: a question that nobody answers must not block
    all prunes.
    """
    with ExitStack() as stack:

        @cache
        def begin() -> Callable[[], bool]:
            """Ask the repository for the hold, once. The returned function waits for it and says if it
            worked.
            """
            return stack.enter_context(hold_if_supported(repository, snapshot.id, purpose))

        if early:
            begin()

        @cache
        def take() -> None:
            """Wait for the hold. Going on without it is fine, unless the snapshot is already gone."""
            is_held = begin()
            if not is_held() and all(listed.id != snapshot.id for listed in repository.snapshots()):
                raise Refused(
                    f"snapshot {snapshot.short_id} was removed from the repository after this run had chosen"
                    " it; nothing was changed",
                    hint=Hint(Suggestion("get backups"), "   # select another one with --snapshot ID"),
                    code="snapshot.gone",
                )

        yield take


@contextmanager
def shared_lock(repository: Repository, purpose: LockPurpose = LockPurpose.WRITE) -> Iterator[bool]:
    """Wait until no other command needs the repository to itself, and keep it so during the block.

    A run takes this before any lock in a database, the Lease or a pause, so that none is held while it waits.
    Yields False if the repository has not stored the lock, as a read-only one cannot.
    """
    with ExitStack() as stack:
        is_held = True
        if provides(repository, SharedRepository):
            wait_for_lock = stack.enter_context(repository.lock(purpose))
            is_held = wait_for_lock()
        yield is_held


@contextmanager
def write_hold(repository: Repository) -> Iterator[Callable[[], object]]:
    """Yield a function that takes the `shared_lock` until the end of the block, as `guarded` expects it."""
    with ExitStack() as stack:
        yield lambda: stack.enter_context(shared_lock(repository))


def must_wait(repository: Repository) -> bool:
    """Return whether opening the repository has shown that a backup needs the `shared_lock` first."""
    return provides(repository, SharedRepository) and repository.must_wait()
