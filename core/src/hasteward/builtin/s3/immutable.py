"""Backups that cannot be deleted: check their protection, and extend it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.builtin.s3.bucket import LOCK_UNKNOWN, Bucket, ObjectLock
from hasteward.domain.check import Check, Verdict
from hasteward.domain.errors import HastewardError
from hasteward.domain.units import counted

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import RepositoryRequest

#: the oldest files are checked, because their locks expire first
_LOOKED_AT = 32


@dataclass(frozen=True, slots=True)
class ObjectLocks:
    """Implements `StoreProtection` for a bucket."""

    run: Execution
    request: RepositoryRequest

    def checks(self) -> Iterator[Check]:
        """Weak protection is a warning."""
        for is_good, text, hint in protection(self.request, self.run.clock.now()):
            yield Check("protection", text, Verdict.OK if is_good else Verdict.WARNING, hint)

    def is_append_only(self) -> bool:
        """Implements `AppendOnlyStore`."""
        return not Bucket(
            self.request.location, self.request.credentials, self.request.files
        ).may_hide_files()

    def renew(self) -> int:
        """Extend the locks by the bucket's default retention."""
        bucket = Bucket(self.request.location, self.request.credentials, self.request.files)
        try:
            lock = bucket.lock()
        except HastewardError as error:
            if error.code != LOCK_UNKNOWN:
                raise
            self.run.warn("prune.locks", f"no object lock was extended: {error.message}; {error.hint}")
            return 0
        return 0 if lock is None else bucket.extend_locks(bucket.files(), lock, self.run.clock.now())


def protection(request: RepositoryRequest, now: datetime) -> Iterator[tuple[bool, str, str]]:
    """Check the protection of a repository in S3. Yields for each check whether it is good, a text and a
    hint.
    """
    try:
        bucket = Bucket(request.location, request.credentials, request.files)
        lock = bucket.lock()
        if lock is None:
            yield (
                False,
                f"bucket {bucket.name} locks no files: anybody who may delete them can destroy all backups",
                "use a bucket with object lock, or keep a copy that these credentials cannot reach",
            )
            return
        yield True, f"new files are locked for {counted(lock.days, 'day')} ({lock.mode})", ""
        yield _removes(bucket, lock)
        yield _covers(bucket, now)
    except HastewardError as error:
        yield False, f"the protection of the backups cannot be checked: {error.message}", error.hint


def _removes(bucket: Bucket, lock: ObjectLock) -> tuple[bool, str, str]:
    if not bucket.may_remove_versions():
        return True, "these credentials cannot remove a version of a file", ""
    ending = "once its lock has ended" if lock.mode == "COMPLIANCE" else "if they may bypass the lock"
    text = f"these credentials can remove a version of a file {ending}"
    return (
        False,
        text,
        "back up with an account that has this policy: hasteward get file deploy/s3/backup-policy.json",
    )


def _covers(bucket: Bucket, now: datetime) -> tuple[bool, str, str]:
    oldest = sorted(bucket.files(), key=lambda file: file.time)[:_LOOKED_AT]
    ended = [one for one in oldest if (until := bucket.locked_until(one)) is None or until <= now]
    if not ended:
        return True, "the oldest files are locked, too", ""
    text = f"the locks of old files that snapshots need have ended, for example that of {ended[0].path}"
    return False, text, "use `hasteward prune` with the administrator's credentials, which extends them"
