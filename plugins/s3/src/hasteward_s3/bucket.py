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

from hasteward.domain.errors import DependencyError, HastewardError, PermissionDenied, RunFailed
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.domain.units import counted
from hasteward_restic.stores.address import Address, is_s3
from hasteward_restic.stores.files import OpenFiles
from hasteward_restic.stores.variables import for_backend, with_credentials
from hasteward_s3.client import AT_ONCE, connect
from hasteward_s3.rules import FileVersion

__all__ = ["Bucket", "ObjectLock", "is_s3"]

#: the files of a repository; whatever else is below its prefix, such as another repository, is not ours
_REPOSITORY_FILE = re.compile(r"config|(?:keys|index|snapshots|locks|data(?:/[0-9a-f]{2})?)/[^/]+")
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
    """The files of one repository in a bucket."""

    def __init__(
        self,
        location: str,
        credentials: Mapping[str, str] | None = None,
        files: Mapping[str, str] | None = None,
    ) -> None:
        """Address the bucket of the restic `location`, without connecting yet.

        `credentials` are the environment variables that restic receives; None uses our own environment.
        `files` are its certificates and keys.
        """
        self._address = Address.of(location)
        self.name = self._address.bucket
        self.prefix = self._address.prefix
        self._environment = for_backend(
            {**with_credentials(os.environ, credentials), **OpenFiles.of(files or {}).variables}
        )

    @cached_property
    def _client(self) -> Any:
        return connect(self._address, self._environment)

    def lock(self) -> ObjectLock | None:
        """Return the bucket's default object lock for new files, or None if it has none."""
        with self._translate_errors("reading the object lock of"):
            try:
                answer = self._client.get_object_lock_configuration(Bucket=self.name)
            except ClientError as error:
                if _error_code(error) in _NO_LOCK or self._shows_no_lock(error):
                    return None
                raise
        rule = answer.get("ObjectLockConfiguration", {}).get("Rule", {}).get("DefaultRetention", {})
        days = rule.get("Days") or rule.get("Years", 0) * 365
        return ObjectLock(rule["Mode"], days) if days else None

    def _shows_no_lock(self, refusal: Any) -> bool:
        """Return whether a bucket locks nothing, judging by the repository's file ``config``.

        This is the fallback if reading the lock configuration was denied or is not supported; `refusal` is
        that error. For any other error, or if the file is locked, return False. Only versioned files can be
        locked. So if access was denied and the file has a version, the answer is unknown, and
        PermissionDenied is raised.
        """
        denied = _error_code(refusal) in _DENIED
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
        """Return whether these credentials can delete permanently. Tested on a file that does not exist."""
        missing = f"{self.prefix}data/{secrets.token_hex(32)}"
        try:
            with self._translate_errors("checking the delete permissions on"):
                self._client.delete_object(Bucket=self.name, Key=missing, VersionId="null")
        except PermissionDenied:
            return False
        return True

    def may_hide_files(self) -> bool:
        """Return whether these credentials can delete files as a prune does.

        In a versioned bucket, that only hides a file behind a delete marker. The probe deletes a file that
        does not exist.
        """
        try:
            with self._translate_errors("checking the delete permissions on"):
                self._client.delete_object(
                    Bucket=self.name, Key=f"{self.prefix}probe-{secrets.token_hex(16)}"
                )
        except PermissionDenied:
            return False
        return True

    def versions(self, start: str = "") -> Iterator[FileVersion]:
        """Yield all versions and delete markers of the repository's files whose names begin with `start`."""
        with self._translate_errors("listing the versions in"):
            pages = self._client.get_paginator("list_object_versions")
            for page in pages.paginate(Bucket=self.name, Prefix=self.prefix + start):
                versions = [
                    _parse_version(entry, size=entry["Size"], digest=entry["ETag"])
                    for entry in page.get("Versions", ())
                ]
                versions += [_parse_version(entry, hidden=True) for entry in page.get("DeleteMarkers", ())]
                for version in versions:
                    if _REPOSITORY_FILE.fullmatch(version.path.removeprefix(self.prefix)):
                        yield version

    def files(self) -> list[FileVersion]:
        """Return the current version of every file except restic's lock files.

        After a prune, these are exactly the files that the snapshots need.
        """
        current = (version for version in self.versions() if version.latest and not version.hidden)
        return [version for version in current if not self.is_lock(version)]

    def is_lock(self, version: FileVersion) -> bool:
        """Return whether the version belongs to a lock file of restic. This is unrelated to object locks."""
        return version.path.startswith(self.prefix + _LOCKS)

    def content(self, version: FileVersion) -> Iterator[bytes]:
        """Yield the content of a file version in chunks."""
        with self._translate_errors("reading files in"):
            answer = self._client.get_object(Bucket=self.name, Key=version.path, VersionId=version.id)
            with closing(answer["Body"]) as body:
                yield from body.iter_chunks(1024 * 1024)

    def locked_until(self, version: FileVersion) -> datetime | None:
        """Return when the version's object lock expires, or None if it has no lock."""
        until: datetime | None = self._head(version).get("ObjectLockRetainUntilDate")
        return until

    def _head(self, version: FileVersion) -> Any:
        """Return the metadata of a file version, which includes its object lock."""
        with self._translate_errors("reading how long files are locked in"):
            return self._client.head_object(Bucket=self.name, Key=version.path, VersionId=version.id)

    def extend_locks(self, versions: Iterable[FileVersion], lock: ObjectLock, now: datetime) -> int:
        """Extend the object locks of these versions as if they were written `now`; return their number."""
        until = now + timedelta(days=lock.days)

        def set_retention(version: FileVersion, mode: str) -> None:
            retention = {"Mode": mode, "RetainUntilDate": until}
            with self._translate_errors("extending the locks in"):
                self._client.put_object_retention(
                    Bucket=self.name, Key=version.path, VersionId=version.id, Retention=retention
                )

        def extend(version: FileVersion) -> None:
            """Lock one version until `until`. A longer lock or another mode that it already has is kept."""
            try:
                set_retention(version, lock.mode)
            except PermissionDenied, RunFailed:
                # The lock may date from a time with a longer retention or another mode, and neither can be
                # taken back. Each store refuses that in its own words, so the file is asked.
                head = self._head(version)
                locked_until = head.get("ObjectLockRetainUntilDate")
                if locked_until and locked_until >= until:
                    return
                if head.get("ObjectLockMode", lock.mode) == lock.mode:
                    raise
                set_retention(version, head["ObjectLockMode"])

        return _apply_in_parallel(extend, versions)

    def restore(self, versions: Iterable[FileVersion]) -> int:
        """Make these versions the current ones, by copying them. This needs no permission to delete."""

        def copy(version: FileVersion) -> None:
            source = {"Bucket": self.name, "Key": version.path, "VersionId": version.id}
            with self._translate_errors("restoring files in"):
                # some stores refuse to copy a file onto itself with the same metadata, which restic does not
                # read
                self._client.copy_object(
                    Bucket=self.name, Key=version.path, CopySource=source, MetadataDirective="REPLACE"
                )

        return _apply_in_parallel(copy, versions)

    def hide(self, versions: Iterable[FileVersion]) -> int:
        """Put a delete marker on these files. Their versions stay."""

        def mark(version: FileVersion) -> None:
            with self._translate_errors("hiding files in"):
                self._client.delete_object(Bucket=self.name, Key=version.path)

        return _apply_in_parallel(mark, versions)

    @contextmanager
    def _translate_errors(self, doing: str) -> Iterator[None]:
        """Convert botocore's errors to ours. `doing` begins the message, as in "reading files in"."""
        what = f"{doing} bucket {self.name}"
        try:
            yield
        except ClientError as error:
            if _error_code(error) in _DENIED:
                raise PermissionDenied(
                    f"{what} is not allowed with these credentials",
                    hint=Hint(
                        "the policy: ",
                        Suggestion("get file", arguments=["deploy/s3/administrator-policy.json"]),
                    ),
                    code="store.denied",
                ) from error
            if _error_code(error) in _UNKNOWN_KEY:
                raise PermissionDenied(
                    f"{what} failed: the store does not accept these credentials ({_error_code(error)})",
                    hint="check the backend's credentials",
                    code="store.denied",
                ) from error
            raise RunFailed(f"{what} failed: {error}", code="store.failed") from error
        except BotoCoreError as error:
            raise DependencyError(
                f"{what} failed: {error}", hint="check the endpoint and the network", code="store.unreachable"
            ) from error


def _parse_version(entry: Mapping[str, Any], **fields: Any) -> FileVersion:
    """Convert an entry of ListObjectVersions. `fields` differ between versions and delete markers."""
    return FileVersion(entry["Key"], entry["VersionId"], entry["LastModified"], entry["IsLatest"], **fields)


def _error_code(error: Any) -> str:
    return str(error.response.get("Error", {}).get("Code", ""))


def _apply_in_parallel(act: Callable[[FileVersion], None], versions: Iterable[FileVersion]) -> int:
    """Call `act` for every version in parallel, and return their number.

    The first error is raised only after all versions were tried.
    """
    done = 0
    first_error = None
    with ThreadPoolExecutor(AT_ONCE) as pool:
        futures = [pool.submit(act, version) for version in versions]
        for future in futures:
            try:
                future.result()
                done += 1
            except HastewardError as error:
                first_error = first_error or error
    if first_error is not None:
        first_error.message = f"{first_error.message}; done: {done} of {counted(len(futures), 'file')}"
        raise first_error
    return done
