"""Notice that another repository, or none, is where this machine has used one."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, Any

from hasteward.adapters.location import absent_volume
from hasteward.domain.errors import Refused, RepositoryMissing
from hasteward.domain.suggestion import Hint

if TYPE_CHECKING:
    from hasteward.domain.snapshots.listing import Snapshot
    from hasteward.ports.repository import Repository, RepositoryInfo


class PinnedRepository:
    """A repository whose id is compared with the id last seen at its location, to notice a wrong volume."""

    def __init__(
        self,
        repository: Repository,
        location: str,
        check: Callable[[str, str], None],
        require_new: Callable[[str], None] = lambda _: None,
        *,
        way_back: Callable[[], str] = str,
    ) -> None:
        """Wrap `repository` with the checks of its identity.

        `check(location, id)` remembers the id, or raises Refused if another was there before.
        `require_new(location)` raises Refused if any repository was there before. `way_back` returns a hint
        on how to recover a deleted repository, or "".
        """
        self._repository = repository
        self._location = location
        self._check = check
        self._require_new = require_new
        self.way_back = way_back
        self._info: RepositoryInfo | None = None

    def on_missing(self, way_back: Callable[[], str]) -> None:
        """Set the function that returns a hint on how to recover a deleted repository."""
        self.way_back = way_back

    def open(self) -> RepositoryInfo:
        """Check once that the repository exists, that the password opens it, and that its id is unchanged."""
        if self._info is None:
            with self._adding_recovery_hint():
                info = self._repository.open()
                self._check(self._location, info.id)
            self._info = info
        return self._info

    def snapshots(self) -> list[Snapshot]:
        """List every snapshot with our tags."""
        with self._adding_recovery_hint():
            return self._repository.snapshots()

    @contextmanager
    def _adding_recovery_hint(self) -> Iterator[None]:
        """Add the hint on recovery to an error about a missing or replaced repository."""
        try:
            yield
        except RepositoryMissing as error:
            error.hint = self.way_back() or self._absence_hint() or error.hint
            raise
        except Refused as error:
            error.hint = Hint.of_lines([self.way_back(), error.hint])
            raise

    def _absence_hint(self) -> str:
        """Return the hint for a missing repository that is probably only away; "" if nothing suggests that.

        It has no command to paste: an empty repository on the bare mount point would hide the real one.
        """
        if volume := absent_volume(self._location):
            return f"no volume is mounted for {volume}: mount it; only a new one needs `hasteward init`"
        try:
            self._require_new(self._location)
        except Refused:
            return (
                "this machine has used a repository there: bring its volume or bucket back; if it is lost for"
                " good, `hasteward init --force` starts an empty one"
            )
        return ""

    def init(self, like: Repository | None = None) -> RepositoryInfo:
        """Create the repository, and pin its id.

        Raises Refused if a repository that this machine knows at this location has disappeared.
        """
        try:
            self._require_new(self._location)
        except Refused:
            # The refusal says that the known repository is gone. If it still opens, let `init` raise
            # "already exists" instead.
            with suppress(RepositoryMissing):
                self._repository.open()
                self._repository.init()
            raise
        info = self._repository.init(like)
        self._check(self._location, info.id)
        return info

    def __getattr__(self, name: str) -> Any:
        return getattr(self._repository, name)
