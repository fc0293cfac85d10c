"""Parts of the toy database. It is called ``box``, and the first word of a row is its table."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hasteward.domain.errors import InvalidInput

DATABASE = "box"
#: a database that was restored with ``--as`` is in the file ``copy.RUN.NAME``
COPY = "copy."


def tables_of(rows: bytes) -> dict[str, list[bytes]]:
    """The rows of each table, without its name."""
    found: dict[str, list[bytes]] = {}
    for line in rows.splitlines():
        if not line.startswith(b"--"):
            table, _, values = line.partition(b" ")
            found.setdefault(table.decode(), []).append(values)
    return found


def one_table(rows: bytes, table: str, name: str) -> bytes:
    """The rows of `table`, as those of a table `name`. Raises InvalidInput if there is no such table."""
    found = tables_of(rows).get(table)
    if found is None:
        raise InvalidInput(f"the backup has no table {table}")
    return b"".join(f"{name} ".encode() + values + b"\n" for values in found)


def copies(files: Iterable[str]) -> dict[str, str]:
    """The files of the databases that were restored under another name, by that name."""
    return {file.split(".", 2)[2]: file for file in files if file.startswith(COPY)}


def require_known(databases: Sequence[str]) -> None:
    """Raise InvalidInput for any database but the one."""
    for name in databases:
        if name != DATABASE:
            raise InvalidInput(f"there is no database {name}")
