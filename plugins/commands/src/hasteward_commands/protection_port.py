"""What keeps the files of a repository from being deleted."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol, runtime_checkable

from hasteward.domain.check import Check


class StoreProtection(Protocol):
    """The locks that a store has on the files of one repository; the answer to `store_protection`."""

    def checks(self) -> Iterable[Check]:
        """Return checks for ``doctor`` on how well the files are protected. MUST NOT change anything."""

    def renew(self) -> int:
        """After a prune, lock the remaining files as if they were new, and return their number.

        Old files need this because new snapshots use them too. If this raises a `HastewardError`, the prune
        exits with status 5.
        """


@runtime_checkable
class AppendOnlyStore(Protocol):
    """A `StoreProtection` that can tell beforehand whether a prune would be denied."""

    def is_append_only(self) -> bool:
        """Return whether the credentials may not remove files. MUST NOT change a file of the repository."""
