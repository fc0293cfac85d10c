"""Parts of the toy database. It is called ``box``, and the first word of a row is its table."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from hasteward.domain.errors import InvalidInput

DATABASE = "box"
#: a database that was restored with ``--as`` is in the file ``copy.RUN.NAME``
COPY = "copy."


def tables_of(rows: bytes) -> dict[str, list[bytes]]:
    """Group a dump's rows by table: the line ``orders 1 x`` is the row ``1 x`` of the table ``orders``."""
    tables: dict[str, list[bytes]] = {}
    for line in rows.splitlines():
        if not line.startswith(b"--"):
            table, _, values = line.partition(b" ")
            tables.setdefault(table.decode(), []).append(values)
    return tables


def one_table(rows: bytes, table: str, name: str) -> bytes:
    """Return a dump of only `table`, renamed to `name`. Raises InvalidInput if there is no such table."""
    table_rows = tables_of(rows).get(table)
    if table_rows is None:
        raise InvalidInput(f"the backup has no table {table}")
    return b"".join(f"{name} ".encode() + values + b"\n" for values in table_rows)


def copies(files: Iterable[str]) -> dict[str, str]:
    """Map the name of each database that was restored with ``--as`` to its file, ``copy.RUN.NAME``."""
    return {file.split(".", 2)[2]: file for file in files if file.startswith(COPY)}


def require_known(databases: Sequence[str]) -> None:
    """Raise InvalidInput for any name but that of the toy's only database."""
    for name in databases:
        if name != DATABASE:
            raise InvalidInput(f"there is no database {name}")
