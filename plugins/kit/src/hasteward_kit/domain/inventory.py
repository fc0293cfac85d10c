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


#: The former name of `DumpObject`.
Thing = DumpObject


def differences(stored: Mapping[str, DumpObject], restored: Mapping[str, DumpObject]) -> Iterator[str]:
    """Yield a line for each object that differs between the stored dump and the restored data.

    An object that was created or dropped during the dump (not `sure`) is allowed to be missing.
    """
    for name in dict.fromkeys((*stored, *restored)):
        expected = stored.get(name)
        actual = restored.get(name)
        if actual is None:
            if expected is not None and expected.sure:
                yield f"{name} is missing"
        elif expected is None:
            yield f"{name} is not in the snapshot"
        elif expected.rows != actual.rows:
            yield f"{name}: {actual.rows} instead of {expected.rows}"
        elif expected.digest != actual.digest:
            yield f"{name}: not the same"
