# ruff: noqa: S608 - every name and value goes through quoting.py
"""The identity of a MySQL or MariaDB server, and whether it holds user data."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from hasteward import EngineContext, Identity, Known, attempt, capture, located
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, SWAPPED, WAITING, Schema, is_ours, read_schemas
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.history import restored_origins
from hasteward_sql.mysql.collect.look import read_look
from hasteward_sql.mysql.facts.look import DATA_DIRECTORY, HOST_NAME, MysqlLook
from hasteward_sql.mysql.facts.quoting import batches, qualified

ARIA = "aria-uuid"
#: MariaDB has no server_uuid. Its Aria engine is always present and writes a UUID when the data directory is
#: created. A socket ($4) may lead into a container, whose paths are not ours; that has another host name.
_READ_ARIA_UUID = """[ -z "$4" ] || { [ "$4" -ef "$2" ] && [ "$3" = "$(exec uname -n)" ]; } || exit 0
f=$1/aria_log_control; [ -r "$f" ] || exit 0; od -An -v -tx1 -j4 -N16 "$f" """
_UUID_DIGITS = 32


def read_identity(context: EngineContext, server: Server) -> Identity:
    """Return the UUID that identifies the server, its branch, its data's origins, and whether it has data."""
    look = read_look(context, server)
    return identity_of(context, server, look, read_identifiers(context, server, look))


def identity_of(
    context: EngineContext, server: Server, look: MysqlLook, identifiers: Mapping[str, str]
) -> Identity:
    """Return the identity of a server whose `identifiers` are known, with the branch and boot of `look`."""
    tables = f"the tables {located(server.where)}"
    schemas = attempt(tables, lambda: read_schemas(context, server))
    if not isinstance(schemas, Known):
        return Identity(identifiers, schemas, look.branch, look.boot)
    has_data = attempt(tables, lambda: _has_rows(context, server, schemas.value))
    origins = attempt("the record of restores", lambda: restored_origins(context, server, schemas.value))
    known_origins = origins.value if isinstance(origins, Known) else ()
    return Identity(identifiers, has_data, look.branch, look.boot, known_origins)


def read_identifiers(context: EngineContext, server: Server, look: MysqlLook | None = None) -> dict[str, str]:
    """Return the UUID that tells this server from others, keyed by its kind; {} if it cannot be read.

    MySQL has ``server_uuid``. MariaDB has none, so the UUID is read from the Aria control file in its data
    directory, which works only on the server's own machine.
    """
    look = look or read_look(context, server)
    if server.flavour is Flavour.MYSQL:
        return dict(look.identifiers)
    if server.address and not server.address.socket:
        return {}  # a data directory beside the client programs may be that of another server
    place = look.identifiers
    script_arguments = [place[DATA_DIRECTORY], look.socket, place[HOST_NAME], server.address.host or ""]
    answer = capture(context, server.place, ["sh", "-c", _READ_ARIA_UUID, "sh", *script_arguments])
    digits = "".join(answer.stdout.decode("ascii", "replace").split())
    # The script prints nothing if the file is unreadable, or may belong to another server than the socket.
    is_valid_uuid = answer.exit_status == 0 and len(digits) == _UUID_DIGITS and set(digits) != {"0"}
    return {ARIA: digits} if is_valid_uuid else {}


def holds_data(context: EngineContext, server: Server) -> bool:
    """Return whether any user table has a row. The tables are queried, since row counts are estimates.

    Schemas that a restore has kept or is still working on do not count.
    """
    return _has_rows(context, server, read_schemas(context, server))


def live_tables(context: EngineContext, server: Server) -> dict[str, dict[str, bool]]:
    """Return the tables of each schema that is not a restore's, and whether they have rows."""
    schemas = _live_schemas(read_schemas(context, server))
    tables = [(schema.name, table) for schema in schemas for table in schema.tables]
    queries = [f"SELECT {number} FROM {qualified(*table)} LIMIT 1" for number, table in enumerate(tables)]
    filled = {tables[int(number)] for answer in _ask(context, server, queries) for number in answer.split()}
    return {
        schema.name: {table: (schema.name, table) in filled for table in schema.tables} for schema in schemas
    }


def _has_rows(context: EngineContext, server: Server, schemas: Mapping[str, Schema]) -> bool:
    tables = (qualified(schema.name, table) for schema in _live_schemas(schemas) for table in schema.tables)
    return any(_ask(context, server, [f"SELECT 1 FROM {table} LIMIT 1" for table in tables]))


def _live_schemas(schemas: Mapping[str, Schema]) -> list[Schema]:
    markers = {MARKER_TABLE, WAITING, SWAPPED}
    return [
        schema for name, schema in schemas.items() if not is_ours(name) and markers.isdisjoint(schema.tables)
    ]


def _ask(context: EngineContext, server: Server, queries: list[str]) -> Iterator[str]:
    """Yield the output of each batch of queries. None of them waits long for a lock."""
    set_timeout = f"SET SESSION lock_wait_timeout = {max(1, round(context.tuning.lock_seconds))}"
    return (server.plain(context, "; ".join([set_timeout, *batch])).strip() for batch in batches(queries))
