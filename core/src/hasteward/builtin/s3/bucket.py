"""The S3 bucket of a restic repository."""

from __future__ import annotations

import os
import re
import secrets
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import cached_property
from http import HTTPStatus
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from hasteward.adapters.stores.address import Address, is_s3
from hasteward.adapters.stores.files import OpenFiles
from hasteward.adapters.stores.variables import for_backend, with_credentials
from hasteward.builtin.s3.client import AT_ONCE, connect
from hasteward.builtin.s3.rules import FileVersion
from hasteward.domain.errors import DependencyError, HastewardError, PermissionDenied, RunFailed
from hasteward.domain.units import counted

__all__ = ["Bucket", "ObjectLock", "is_s3"]

#: the files of a repository; whatever else is below its prefix, such as another repository, is not ours
_OURS = re.compile(r"config|(?:keys|index|snapshots|locks|data(?:/[0-9a-f]{2})?)/[^/]+")
#: restic's own lock files are short-lived and need no protection
_LOCKS = "locks/"
_DENIED = frozenset({"AccessDenied", "Forbidden", "403"})
_UNKNOWN_KEY = frozenset({"InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken"})
_NO_LOCK = frozenset({"ObjectLockConfigurationNotFoundError", "NoSuchObjectLockConfiguration"})
#: the answers of a store that does not know a request
_UNSUPPORTED = frozenset(
    {HTTPStatus.BAD_REQUEST, HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.NOT_IMPLEMENTED}
)
#: the code of the error if a bucket may lock its files, but does not tell us
LOCK_UNKNOWN = "store.lock_unknown"


@dataclass(frozen=True, slots=True)
class ObjectLock:
    """The bucket's default retention for new files. `mode` is COMPLIANCE or GOVERNANCE."""

    mode: str
    days: int


class Bucket:
    """The files of one repository in a bucket.

    `credentials` are the environment variables that restic receives; None uses our own environment.
    `files` are its certificates and keys.
    """

    def __init__(
        self,
        location: str,
        credentials: Mapping[str, str] | None = None,
        files: Mapping[str, str] | None = None,
    ) -> None:
        self._address = Address.of(location)
        self.name, self.prefix = self._address.bucket, self._address.prefix
        self._environment = for_backend(
            {**with_credentials(os.environ, credentials), **OpenFiles.of(files or {}).variables}
        )

    @cached_property
    def _client(self) -> Any:
        return connect(self._address, self._environment)

    def lock(self) -> ObjectLock | None:
        """The default retention for new files; None if the bucket has none."""
        with self._translate_errors("reading the object lock of"):
            try:
                answer = self._client.get_object_lock_configuration(Bucket=self.name)
            except ClientError as error:
                if _code(error) in _NO_LOCK or self._shows_no_lock(error):
                    return None
                raise
        rule = answer.get("ObjectLockConfiguration", {}).get("Rule", {}).get("DefaultRetention", {})
        days = rule.get("Days") or rule.get("Years", 0) * 365
        return ObjectLock(rule["Mode"], days) if days else None

    def _shows_no_lock(self, refusal: Any) -> bool:
        """Whether a file proves that there is no lock, in a bucket that does not tell its configuration.

        Restic needs no right to read that. But only files with versions can be locked.
        """
        denied = _code(refusal) in _DENIED
        if not denied and refusal.response["ResponseMetadata"].get("HTTPStatusCode") not in _UNSUPPORTED:
            return False
        head = self._client.head_object(Bucket=self.name, Key=f"{self.prefix}config")
        if head.get("ObjectLockRetainUntilDate"):
            return False
        if denied and head.get("VersionId", "null") != "null":
            raise PermissionDenied(
                f"bucket {self.name} keeps versions, and these credentials may not ask whether it locks them",
                hint="allow s3:GetBucketObjectLockConfiguration",
                code=LOCK_UNKNOWN,
            )
        return True

    def may_remove_versions(self) -> bool:
        """Whether these credentials can permanently delete files. Tested with a file that does not exist."""
        missing = f"{self.prefix}data/{secrets.token_hex(32)}"
        try:
            with self._translate_errors("asking what may be removed from"):
                self._client.delete_object(Bucket=self.name, Key=missing, VersionId="null")
        except PermissionDenied:
            return False
        return True

    def may_hide_files(self) -> bool:
        """Whether these credentials can delete as a prune does. Tested with a file that does not exist."""
        try:
            with self._translate_errors("asking what may be removed from"):
                self._client.delete_object(
                    Bucket=self.name, Key=f"{self.prefix}probe-{secrets.token_hex(16)}"
                )
        except PermissionDenied:
            return False
        return True

    def versions(self, start: str = "") -> Iterator[FileVersion]:
        """Every version of every file, and the delete markers; only of the names that begin with `start`."""
        with self._translate_errors("listing the versions in"):
            pages = self._client.get_paginator("list_object_versions")
            for page in pages.paginate(Bucket=self.name, Prefix=self.prefix + start):
                found = [
                    _version(one, size=one["Size"], digest=one["ETag"]) for one in page.get("Versions", ())
                ]
                found += [_version(one, hidden=True) for one in page.get("DeleteMarkers", ())]
                yield from (one for one in found if _OURS.fullmatch(one.path.removeprefix(self.prefix)))

    def files(self) -> list[FileVersion]:
        """The current version of every file, without locks. After a prune, these are exactly the files that
        the snapshots need.
        """
        found = (one for one in self.versions() if one.latest and not one.hidden)
        return [one for one in found if not self.is_lock(one)]

    def is_lock(self, version: FileVersion) -> bool:
        """Whether it is a lock file of restic."""
        return version.path.startswith(self.prefix + _LOCKS)

    def content(self, version: FileVersion) -> Iterator[bytes]:
        """The bytes of a version."""
        with self._translate_errors("reading files in"):
            answer = self._client.get_object(Bucket=self.name, Key=version.path, VersionId=version.id)
            with closing(answer["Body"]) as body:
                yield from body.iter_chunks(1024 * 1024)

    def locked_until(self, version: FileVersion) -> datetime | None:
        """When the file can be deleted; None if it is not locked."""
        until: datetime | None = self._head(version).get("ObjectLockRetainUntilDate")
        return until

    def _head(self, version: FileVersion) -> Any:
        with self._translate_errors("reading how long files are locked in"):
            return self._client.head_object(Bucket=self.name, Key=version.path, VersionId=version.id)

    def extend_locks(self, versions: Iterable[FileVersion], lock: ObjectLock, now: datetime) -> int:
        """Extend the locks, as if the files were new; returns their number."""
        until = now + timedelta(days=lock.days)

        def put(one: FileVersion, mode: str) -> None:
            retention = {"Mode": mode, "RetainUntilDate": until}
            with self._translate_errors("extending the locks in"):
                self._client.put_object_retention(
                    Bucket=self.name, Key=one.path, VersionId=one.id, Retention=retention
                )

        def keep(one: FileVersion) -> None:
            try:
                put(one, lock.mode)
            except (PermissionDenied, RunFailed):
                # The lock may date from a time with a longer retention or another mode, and neither can be
                # taken back. Each store refuses that in its own words, so the file is asked.
                head = self._head(one)
                if (locked := head.get("ObjectLockRetainUntilDate")) and locked >= until:
                    return
                if head.get("ObjectLockMode", lock.mode) == lock.mode:
                    raise
                put(one, head["ObjectLockMode"])

        return _each(keep, versions)

    def restore(self, versions: Iterable[FileVersion]) -> int:
        """Make these versions the current ones, by copying them. This needs no permission to delete."""

        def copy(one: FileVersion) -> None:
            source = {"Bucket": self.name, "Key": one.path, "VersionId": one.id}
            with self._translate_errors("restoring files in"):
                # some stores refuse to copy a file onto itself with the same metadata, which restic does not
                # read
                self._client.copy_object(
                    Bucket=self.name, Key=one.path, CopySource=source, MetadataDirective="REPLACE"
                )

        return _each(copy, versions)

    def hide(self, versions: Iterable[FileVersion]) -> int:
        """Put a delete marker on these files. Their versions stay."""

        def mark(one: FileVersion) -> None:
            with self._translate_errors("hiding files in"):
                self._client.delete_object(Bucket=self.name, Key=one.path)

        return _each(mark, versions)

    @contextmanager
    def _translate_errors(self, doing: str) -> Iterator[None]:
        """Convert the library's errors to ours."""
        what = f"{doing} bucket {self.name}"
        try:
            yield
        except ClientError as error:
            if _code(error) in _DENIED:
                raise PermissionDenied(
                    f"{what} is not allowed with these credentials",
                    hint="the policy: hasteward get file deploy/s3/administrator-policy.json",
                    code="store.denied",
                ) from error
            if _code(error) in _UNKNOWN_KEY:
                raise PermissionDenied(
                    f"{what} failed: the store does not accept these credentials ({_code(error)})",
                    hint="check the backend's credentials",
                    code="store.denied",
                ) from error
            raise RunFailed(f"{what} failed: {error}", code="store.failed") from error
        except BotoCoreError as error:
            raise DependencyError(f"{what} failed: {error}", code="store.unreachable") from error


def _version(one: Mapping[str, Any], **more: Any) -> FileVersion:
    return FileVersion(one["Key"], one["VersionId"], one["LastModified"], one["IsLatest"], **more)


def _code(error: Any) -> str:
    return str(error.response.get("Error", {}).get("Code", ""))


def _each(act: Callable[[FileVersion], None], versions: Iterable[FileVersion]) -> int:
    """Call `act` for every version in parallel. The first error is raised after all were tried."""
    done, failed = 0, None
    with ThreadPoolExecutor(AT_ONCE) as pool:
        started = [pool.submit(act, one) for one in versions]
        for waiting in started:
            try:
                waiting.result()
                done += 1
            except HastewardError as error:
                failed = failed or error
    if failed is not None:
        failed.message = f"{failed.message}; done: {done} of {counted(len(started), 'file')}"
        raise failed
    return done
