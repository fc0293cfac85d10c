"""The parts of a backup that are not of one moment, because they changed while they were read.

A part is named ``DATABASE``, ``DATABASE.TABLE``, or by its absolute path; see `Gap.torn`.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable

#: the part that stands for the whole backup
EVERYTHING = "*"
#: how much of the tag `gaps` the parts of one gap may take
_MAX_BYTES = 1500


def fitted_parts(parts: Iterable[str]) -> tuple[str, ...]:
    """Return the parts to store. If they are too many, their databases or folders stand for them.

    A part is never cut short or left out, because a restore of it would then count as exact.
    """
    names = {_printable(part) for part in parts}
    while len(json.dumps(sorted(names))) > _MAX_BYTES:
        names = {_enclosing(name) for name in names}
    return (EVERYTHING,) if EVERYTHING in names else tuple(sorted(names))


def _printable(part: str) -> str:
    return part if part.isprintable() else _printable(_enclosing(part))


def _enclosing(part: str) -> str:
    separator = "/" if part.startswith("/") else "."
    return part.rpartition(separator)[0] or EVERYTHING


def is_used(part: str, databases: Collection[str], table: str = "", paths: Collection[str] = ()) -> bool:
    """Return whether `part` is among what is used of a backup. What is not given limits nothing.

    `table` may have quotes and lack its schema. Names can hold dots, so in doubt the answer is yes.
    """
    if part == EVERYTHING:
        return True
    if part.startswith("/") and not databases:
        return not paths or any(_overlap(part, path.rstrip("/"), "/") for path in paths)
    if not databases:
        return True
    return any(_is_in_database(part, database, table) for database in databases)


def _is_in_database(part: str, database: str, table: str) -> bool:
    if not _overlap(part, database, "."):
        return False
    name = part[len(database) + 1 :].replace('"', "")
    wanted = table.replace('"', "")
    if not name or not wanted:
        return True
    return _overlap(name, wanted, ".") or name.partition(".")[2] == wanted


def _overlap(first: str, second: str, separator: str) -> bool:
    """Return whether two names are the same, or one is inside the other."""
    outer, inner = sorted((first + separator, second + separator), key=len)
    return inner.startswith(outer)
