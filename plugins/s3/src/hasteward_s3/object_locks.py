"""Backups that cannot be deleted: check their protection, and extend it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, NamedTuple

from hasteward.domain.check import Check, CheckStatus
from hasteward.domain.errors import HastewardError
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import counted
from hasteward_s3.bucket import LOCK_UNKNOWN, Bucket, ObjectLock

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest

#: the oldest files are checked, because their locks expire first
_FILES_CHECKED = 32


class ProtectionFinding(NamedTuple):
    """The result of one check of a bucket's protection."""

    is_good: bool
    text: str
    hint: str = ""


@dataclass(frozen=True, slots=True)
class ObjectLocks:
    """Implements `StoreProtection` for a bucket."""

    run: Execution
    request: RepositoryRequest

    def checks(self) -> Iterator[Check]:
        """Yield the checks of the bucket's protection against deletion. Weak protection is a warning."""
        for is_good, text, hint in protection(self.request, self.run.clock.now()):
            yield Check("protection", text, CheckStatus.OK if is_good else CheckStatus.WARNING, hint)

    def is_append_only(self) -> bool:
        """Return whether these credentials may not delete files. Implements `AppendOnlyStore`."""
        return not _bucket_of(self.request).may_hide_files()

    def renew(self) -> int:
        """Extend the object locks of all files by the bucket's default retention; return their number."""
        bucket = _bucket_of(self.request)
        try:
            lock = bucket.lock()
        except HastewardError as error:
            if error.code != LOCK_UNKNOWN:
                raise
            self.run.warn("prune.locks", f"no object lock was extended: {error.message}; {error.hint}")
            return 0
        return 0 if lock is None else bucket.extend_locks(bucket.files(), lock, self.run.clock.now())


def _bucket_of(request: RepositoryRequest) -> Bucket:
    return Bucket(request.location, request.credentials, request.files)


def protection(request: RepositoryRequest, now: datetime) -> Iterator[ProtectionFinding]:
    """Check how well object locks protect a repository in S3. An error becomes a negative finding."""
    try:
        bucket = _bucket_of(request)
        lock = bucket.lock()
        if lock is None:
            text = f"bucket {bucket.name} locks no files: anybody who may delete them can destroy all backups"
            hint = "use a bucket with object lock, or keep a copy that these credentials cannot reach"
            yield ProtectionFinding(is_good=False, text=text, hint=hint)
            return
        text = f"new files are locked for {counted(lock.days, 'day')} ({lock.mode})"
        yield ProtectionFinding(is_good=True, text=text)
        yield _check_delete_permission(bucket, lock)
        yield _check_oldest_locks(bucket, now)
    except HastewardError as error:
        text = f"the protection of the backups cannot be checked: {error.message}"
        yield ProtectionFinding(is_good=False, text=text, hint=error.hint)


def _check_delete_permission(bucket: Bucket, lock: ObjectLock) -> ProtectionFinding:
    """Check that these credentials cannot delete file versions permanently."""
    if not bucket.may_remove_versions():
        return ProtectionFinding(is_good=True, text="these credentials cannot remove a version of a file")
    condition = "once its lock has ended" if lock.mode == "COMPLIANCE" else "if they may bypass the lock"
    return ProtectionFinding(
        is_good=False,
        text=f"these credentials can remove a version of a file {condition}",
        hint=Hint(
            "back up with an account that has this policy: ",
            Suggestion("get file", arguments=["deploy/s3/backup-policy.json"]),
        ),
    )


def _check_oldest_locks(bucket: Bucket, now: datetime) -> ProtectionFinding:
    """Check that the oldest files, whose object locks expire first, are still locked."""
    oldest = sorted(bucket.files(), key=lambda file: file.time)[:_FILES_CHECKED]
    expired = []
    for file in oldest:
        until = bucket.locked_until(file)
        if until is None or until <= now:
            expired.append(file)
    if not expired:
        return ProtectionFinding(is_good=True, text="the oldest files are locked, too")
    return ProtectionFinding(
        is_good=False,
        text=f"the locks of old files that snapshots need have ended, for example that of {expired[0].path}",
        hint="use `hasteward prune` with the administrator's credentials, which extends them",
    )
