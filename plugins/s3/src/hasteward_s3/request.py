"""Restore deleted or overwritten files of a repository in S3."""

from __future__ import annotations

from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, ClassVar, cast

from hasteward.app.output.document import Result
from hasteward.app.output.results import PlanData
from hasteward.domain.errors import InvalidInput, RunFailed, WrongPassword
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.units import counted, size
from hasteward.ports.request import RepositoryRequest
from hasteward_s3 import strays
from hasteward_s3.recovery_hints import recover_hint
from hasteward_s3.rules import (
    FileVersion,
    added_since,
    same_content,
    time_before_loss,
    versions_to_restore,
)

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward_s3.bucket import Bucket

_AT_ONCE = 8


@dataclass(frozen=True, slots=True)
class RecoverData(Result):
    """The number and size of the files that were restored, or in a dry run would be. `hidden` are the newer
    files that restic cannot read; the bucket keeps their versions.
    """

    time: datetime
    files: int
    size: int
    dry_run: bool
    plan: PlanData | None
    hidden: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class _BucketSurvey:
    """What the bucket's versions show without the password. Names lack the repository's prefix."""

    to_restore: list[FileVersion]
    malformed: dict[str, FileVersion]
    #: the other newer files that restic reads
    newer: dict[str, FileVersion]
    #: the names of all remaining files
    older: set[str]


@dataclass(frozen=True, slots=True)
class RecoverRequest:
    """Restore the files of a repository to their versions at `time`. Newer files stay if restic can read
    them.
    """

    command: ClassVar[str] = "recover"
    repository: RepositoryRequest
    time: datetime

    def perform(self, run: Execution) -> RecoverData:
        """Restore the files as they were at `time`, and hide newer files that would make restic fail.

        The repository is opened only after the restore, because its key files may be missing.
        """
        # imported late: the schemas and `app.front` load this module, also without botocore
        from hasteward_s3.bucket import Bucket

        if self.time > run.clock.now():
            raise InvalidInput(f"{self.time:%Y-%m-%d %H:%M} UTC is in the future", code="setting.invalid")
        bucket = Bucket(self.repository.location, self.repository.credentials, self.repository.files)
        survey = self._survey_bucket(bucket)
        total = sum(file.size for file in survey.to_restore)
        hidden = dict(survey.malformed)
        # Only restic can tell which newer files belong to another repository. It may be unable to open this
        # repository until the lost files are restored and the malformed files hidden.
        check_later = bool(survey.to_restore or survey.malformed)
        if not check_later:
            hidden = self._foreign_files(run, survey)
        _require_versions(bucket, hidden)
        if (check_later or hidden) and run.approve(self._plan(survey, hidden, check_later=check_later)):
            bucket.restore(survey.to_restore)
            if any(file.path == f"{bucket.prefix}config" for file in survey.to_restore):
                # this machine may have accepted another repository there meanwhile
                run.world.forget(self.repository.location)
            bucket.hide(hidden.values())
            if check_later:
                foreign = self._foreign_files(run, survey)
                hidden |= foreign
                _require_versions(bucket, foreign)
                bucket.hide(foreign.values())
        plan = run.recorder.plan
        return RecoverData(self.time, len(survey.to_restore), total, run.dry_run, plan, tuple(sorted(hidden)))

    def _survey_bucket(self, bucket: Bucket) -> _BucketSurvey:
        """Find the versions to restore and the malformed newer files, without opening the repository.

        Raises InvalidInput if there would be no repository even after the restore.
        """
        versions = [version for version in bucket.versions() if not bucket.is_lock(version) or version.latest]
        files = [version for version in versions if not bucket.is_lock(version)]
        to_restore = versions_to_restore(files, self.time)
        current_files = [file for file in files if file.latest and not file.hidden]
        names = {_name_of(bucket, file) for file in to_restore + current_files}
        if "config" not in names:
            when = time_before_loss(files, f"{bucket.prefix}config")
            raise InvalidInput(
                f"bucket {bucket.name} has no version of a repository there from that time",
                hint=recover_hint(self.repository, when) if when else "",
                code="recover.nothing",
            )
        added = added_since(files, self.time)
        # The files to examine: those added since that time and not deleted, and restic's lock files.
        visible = {first: current for first, current in added if not current.hidden}
        visible |= {lock: lock for lock in versions if bucket.is_lock(lock) and not lock.hidden}
        malformed, newer = _split_malformed(bucket, visible)
        # A newer index that stays must not refer to data that is gone.
        keeps_newer_index = any(name.startswith("index/") for name in newer)
        for first, current in added:
            name = _name_of(bucket, first)
            is_needed = name in newer or (keeps_newer_index and name.startswith("data/"))
            if is_needed and not same_content(first, current):
                to_restore.append(first)
        return _BucketSurvey(to_restore, malformed, newer, older=names.difference(newer, malformed))

    def _foreign_files(self, run: Execution, survey: _BucketSurvey) -> dict[str, FileVersion]:
        """Return the newer files that do not belong to this repository, by name.

        This needs the password. Without the right password, warn and return nothing.
        """
        if not survey.newer:
            return {}
        try:
            launcher = cast("Any", run.repository(self.repository)).launcher
            return {
                name: survey.newer[name]
                for name in strays.foreign_files(launcher, survey.newer, survey.older)
            }
        except (WrongPassword, InvalidInput) as error:
            run.warn(
                "recover.unchecked",
                f"it is not known whether restic can read the newer files: {error.message}"
                "; run `hasteward check`",
            )
            return {}

    def _plan(self, survey: _BucketSurvey, hidden: Collection[str], *, check_later: bool) -> Plan:
        """Return the plan. With `check_later`, the newer files can be examined only after the other steps."""
        texts = []
        if files := survey.to_restore:
            amount = f"{counted(len(files), 'file')} ({size(sum(file.size for file in files))})"
            texts.append(f"restore {amount} from the bucket's versions")
        if hidden:
            texts.append(f"hide {counted(len(hidden), 'newer file')} that restic cannot read")
        if check_later and survey.newer:
            texts.append(
                f"read {counted(len(survey.newer), 'newer file')}, and hide those of another repository"
            )
        title = f"the repository as it was on {self.time:%Y-%m-%d at %H:%M:%S} UTC"
        return Plan(title, tuple(Step(text, Reversal.REVERSIBLE) for text in texts))


def _name_of(bucket: Bucket, version: FileVersion) -> str:
    """Return a file's name within the repository, such as ``index/ID``."""
    return version.path.removeprefix(bucket.prefix)


def _split_malformed(
    bucket: Bucket, current_by_first: dict[FileVersion, FileVersion]
) -> tuple[dict[str, FileVersion], dict[str, FileVersion]]:
    """Split newer files into those that restic cannot have written and the rest, each by name.

    `current_by_first` maps each file's first version to its current version. The first is judged, because
    restic never overwrites a file; the current is returned. Only keys, indexes, snapshots and locks are
    included, because restic reads all of them and fails on a bad one.
    """
    firsts = [first for first in current_by_first if strays.is_always_read(_name_of(bucket, first))]
    with ThreadPoolExecutor(_AT_ONCE) as pool:
        results = list(pool.map(lambda first: _is_malformed(bucket, first, _name_of(bucket, first)), firsts))
    malformed = {}
    well_formed = {}
    for first, is_malformed in zip(firsts, results, strict=True):
        if is_malformed:
            malformed[_name_of(bucket, first)] = current_by_first[first]
        else:
            well_formed[_name_of(bucket, first)] = current_by_first[first]
    return malformed, well_formed


def _is_malformed(bucket: Bucket, version: FileVersion, name: str) -> bool:
    """Download a version, and return whether restic cannot have written it. A vanished lock is fine."""
    try:
        return strays.is_malformed(name, bucket.content(version))
    except RunFailed:
        if bucket.is_lock(version):
            return False  # its run has ended meanwhile
        raise


def _require_versions(bucket: Bucket, to_hide: dict[str, FileVersion]) -> None:
    """Refuse to hide a file that was written without versioning, because that would delete it."""
    if names := sorted(name for name, version in to_hide.items() if version.id == "null"):
        raise RunFailed(
            f"restic cannot read {', '.join(names)}, and bucket {bucket.name} keeps no version"
            " of a file that is hidden",
            hint="move it out of the repository yourself",
            code="recover.unversioned",
        )
