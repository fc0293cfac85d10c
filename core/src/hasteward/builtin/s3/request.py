"""Restore deleted or overwritten files of a repository in S3."""

from __future__ import annotations

from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, ClassVar, cast

from hasteward.app.document import Result
from hasteward.app.results import PlanData
from hasteward.builtin.s3 import strays
from hasteward.builtin.s3.lost import recover_hint
from hasteward.builtin.s3.rules import FileVersion, added_since, before_loss, same_content, to_bring_back
from hasteward.domain.errors import InvalidInput, RunFailed, WrongPassword
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.units import counted, size
from hasteward.ports.request import RepositoryRequest

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.s3.bucket import Bucket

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
class _Found:
    """What can be told without the password. Files are named without the repository's prefix."""

    to_restore: list[FileVersion]
    malformed: dict[str, FileVersion]
    #: the other newer files that restic reads
    newer: dict[str, FileVersion]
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
        """Restore them. The repository is opened only afterwards, because its key files may be missing."""
        # imported late: the schemas and `app.front` load this module, also without botocore
        from hasteward.builtin.s3.bucket import Bucket

        if self.time > run.clock.now():
            raise InvalidInput(f"{self.time:%Y-%m-%d %H:%M} UTC is in the future", code="setting.invalid")
        bucket = Bucket(self.repository.location, self.repository.credentials, self.repository.files)
        found = self._look(bucket)
        total, hidden = sum(one.size for one in found.to_restore), dict(found.malformed)
        # restic can judge the rest only when the repository opens
        later = bool(found.to_restore or found.malformed)
        if not later:
            hidden = self._foreign(run, found)
        _require_versions(bucket, hidden)
        if (later or hidden) and run.approve(self._plan(found, hidden, later=later)):
            bucket.restore(found.to_restore)
            if any(one.path == f"{bucket.prefix}config" for one in found.to_restore):
                # this machine may have accepted another repository there meanwhile
                run.world.forget(self.repository.location)
            bucket.hide(hidden.values())
            if later:
                hidden |= (more := self._foreign(run, found))
                _require_versions(bucket, more)
                bucket.hide(more.values())
        plan = run.recorder.plan
        return RecoverData(self.time, len(found.to_restore), total, run.dry_run, plan, tuple(sorted(hidden)))

    def _look(self, bucket: Bucket) -> _Found:
        def name(one: FileVersion) -> str:
            return one.path.removeprefix(bucket.prefix)

        versions = [one for one in bucket.versions() if not bucket.is_lock(one) or one.latest]
        files = [one for one in versions if not bucket.is_lock(one)]
        old = to_bring_back(files, self.time)
        there = {*map(name, old), *(name(one) for one in files if one.latest and not one.hidden)}
        if "config" not in there:
            when = before_loss(files, f"{bucket.prefix}config")
            raise InvalidInput(
                f"bucket {bucket.name} has no version of a repository there from that time",
                hint=recover_hint(self.repository, when) if when else "",
                code="recover.nothing",
            )
        added = added_since(files, self.time)
        read = {first: now for first, now in added if not now.hidden}
        read |= {one: one for one in versions if bucket.is_lock(one) and not one.hidden}
        read = {first: now for first, now in read.items() if strays.is_read(name(first))}
        with ThreadPoolExecutor(_AT_ONCE) as pool:
            verdicts = list(pool.map(lambda one: _is_malformed(bucket, one, name(one)), read))
        malformed = {name(one): read[one] for one, bad in zip(read, verdicts, strict=True) if bad}
        newer = {name(first): now for first, now in read.items() if name(first) not in malformed}
        # a newer index that stays must not name data that is gone
        needed = ("data/",) if any(one.startswith("index/") for one in newer) else ()
        own = [
            first
            for first, now in added
            if not same_content(first, now) and (name(first) in newer or name(first).startswith(needed))
        ]
        return _Found([*old, *own], malformed, newer, there - {*newer, *malformed})

    def _foreign(self, run: Execution, found: _Found) -> dict[str, FileVersion]:
        if not found.newer:
            return {}
        try:
            launcher = cast("Any", run.repository(self.repository)).launcher
            return {name: found.newer[name] for name in strays.foreign(launcher, found.newer, found.older)}
        except (WrongPassword, InvalidInput) as error:
            run.warn(
                "recover.unchecked",
                f"it is not known whether restic can read the newer files: {error.message}",
            )
            return {}

    def _plan(self, found: _Found, hidden: Collection[str], *, later: bool) -> Plan:
        texts = []
        if files := found.to_restore:
            amount = f"{counted(len(files), 'file')} ({size(sum(one.size for one in files))})"
            texts.append(f"restore {amount} from the bucket's versions")
        if hidden:
            texts.append(f"hide {counted(len(hidden), 'newer file')} that restic cannot read")
        if later and found.newer:
            texts.append(
                f"read {counted(len(found.newer), 'newer file')}, and hide those of another repository"
            )
        title = f"the repository as it was on {self.time:%Y-%m-%d at %H:%M:%S} UTC"
        return Plan(title, tuple(Step(text, Reversal.REVERSIBLE) for text in texts))


def _is_malformed(bucket: Bucket, version: FileVersion, name: str) -> bool:
    try:
        return strays.is_malformed(name, bucket.content(version))
    except RunFailed:
        if bucket.is_lock(version):
            return False  # its run has ended meanwhile
        raise


def _require_versions(bucket: Bucket, to_hide: dict[str, FileVersion]) -> None:
    """Refuse to hide a file that was written without versioning, because that would delete it."""
    if names := sorted(name for name, one in to_hide.items() if one.id == "null"):
        raise RunFailed(
            f"restic cannot read {', '.join(names)}, and bucket {bucket.name} keeps no version"
            " of a file that is hidden",
            hint="move it out of the repository yourself",
            code="recover.unversioned",
        )
