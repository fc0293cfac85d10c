"""A background writer that records which commits were acknowledged."""

from __future__ import annotations

import itertools
import threading
from dataclasses import dataclass, field
from types import TracebackType
from typing import Self

from hasteward_lab.conformance.site import Site
from hasteward_lab.state import LabError

_EVERY_SECONDS = 0.1
#: Shared, so that numbers are unique across the ledgers of a process.
_NUMBERS = itertools.count(1)


@dataclass(slots=True)
class Ledger:
    """Commits continuously inside `with Ledger(site) as ledger:`. No `acknowledged` number may be lost."""

    site: Site
    acknowledged: list[int] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)
    _stop: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def __enter__(self) -> Self:
        self._thread = threading.Thread(target=self._write)
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    def stop(self) -> None:
        """Stop the writer after its current commit."""
        self._stop.set()
        assert self._thread is not None
        self._thread.join()

    def _write(self) -> None:
        """Commit one number after another until stopped, recording which commits were acknowledged."""
        while not self._stop.wait(_EVERY_SECONDS):
            number = next(_NUMBERS)
            try:
                self.site.commit(number)
            except LabError as error:
                self.refused.append(str(error))
            else:
                self.acknowledged.append(number)

    def lost(self) -> dict[str, list[int]]:
        """Return the acknowledged numbers that each member lacks, omitting members that lack none."""
        missing = {
            member: sorted(set(self.acknowledged) - committed)
            for member, committed in self.site.committed().items()
        }
        return {member: numbers for member, numbers in missing.items() if numbers}
