"""Compare the contents of two dumps, regardless of order."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass


@dataclass(slots=True)
class DumpObject:
    """An object in a dump: a table's rows, a role, an index, a file.

    `digest` is the sum of the digests of its lines, so their order does not matter; it is comparable only
    within one process. `rows` is None for objects without rows. `sure` is False if the object was created or
    dropped during the dump, so that it may be missing.
    """

    digest: int = 0
    rows: int | None = None
    sure: bool = True


def differences(stored: Mapping[str, DumpObject], restored: Mapping[str, DumpObject]) -> Iterator[str]:
    """What differs between the stored dump and the restored data, as text."""
    for name in dict.fromkeys((*stored, *restored)):
        was, now = stored.get(name), restored.get(name)
        if now is None:
            if was is not None and was.sure:
                yield f"{name} is missing"
        elif was is None:
            yield f"{name} is not in the snapshot"
        elif was.rows != now.rows:
            yield f"{name}: {now.rows} instead of {was.rows}"
        elif was.digest != now.digest:
            yield f"{name}: not the same"
