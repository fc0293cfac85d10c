"""Backups that cannot be deleted: check their protection, and extend it."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.report import error_data
from hasteward.builtin.s3.bucket import LOCK_UNKNOWN, Bucket, ObjectLock, is_s3
from hasteward.domain.errors import HastewardError
from hasteward.domain.units import counted

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.app.results import ErrorData
    from hasteward.builtin.s3.rules import FileVersion
    from hasteward.ports.request import RepositoryRequest

#: the oldest files are checked, because their locks expire first
_LOOKED_AT = 32


def extend_locks(request: RepositoryRequest, now: datetime) -> int:
    """After a prune, extend the locks of all files that are still needed; returns their number.

    A new snapshot also uses old files, whose locks would expire before its own.
    """
    if not is_s3(request.location):
        return 0
    bucket = Bucket(request.location, request.credentials, request.files)
    lock = bucket.lock()
    return 0 if lock is None else bucket.extend_locks(bucket.files(), lock, now)


def keep_locked(request: RepositoryRequest, run: Execution) -> tuple[int, ErrorData | None]:
    """Extend the locks after a prune. Returns their number, and the error if some were not extended."""
    try:
        return extend_locks(request, run.clock.now()), None
    except HastewardError as error:
        if error.code == LOCK_UNKNOWN:
            run.warn("prune.locks", f"no object lock was extended: {error.message}; {error.hint}")
            return 0, None
        text = f"the object locks were not extended, so the backups lose their protection: {error.message}"
        return 0, replace(error_data(error), code="prune.locks", message=text)


def protection(request: RepositoryRequest, now: datetime) -> Iterator[tuple[bool, str, str]]:
    """Check the protection of a repository in S3. Yields for each check whether it is good, a text and a
    hint.
    """
    if not is_s3(request.location):
        return
    try:
        bucket = Bucket(request.location, request.credentials, request.files)
        lock = bucket.lock()
        if lock is None:
            yield (
                True,
                f"bucket {bucket.name} locks no files: anybody who may delete them can destroy all backups",
                "",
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
    oldest = sorted(bucket.files(), key=_age)[:_LOOKED_AT]
    ended = [one for one in oldest if (until := bucket.locked_until(one)) is None or until <= now]
    if not ended:
        return True, "the oldest files are locked, too", ""
    text = f"the locks of old files that snapshots need have ended, for example that of {ended[0].path}"
    return False, text, "use `hasteward prune` with the administrator's credentials, which extends them"


def _age(version: FileVersion) -> float:
    return version.time.timestamp()
