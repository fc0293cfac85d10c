"""What the engines call for the hook `compare_rows`."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import NoReturn

from hasteward import (
    CompareOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    PodRef,
    RestoreSource,
    RowComparison,
    Selection,
)
from hasteward_sql.comparison.compare import compare_rows
from hasteward_sql.comparison.dialect import Needs
from hasteward_sql.comparison.live_server import compare_admitted
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.look import is_co_primary, read_look
from hasteward_sql.mysql.comparison.dialect import MysqlDialect
from hasteward_sql.mysql.facts.session_settings import LOG_BIN


def compare_with_server(
    context: EngineContext,
    server: Server,
    source: RestoreSource,
    options: CompareOptions,
    dump: Callable[[DumpSink, Selection], DumpProof],
) -> RowComparison:
    """Compare the rows of the backup `source` with the live rows of `server`.

    `dump` writes a dump of the selected live data to a sink. `server` is where the rows would be put back.
    """
    look = read_look(context, server)
    look = replace(look, is_co_primary=is_co_primary(context, server, look))
    client = client_command(server)
    dialect = MysqlDialect(
        context.run.id,
        source.manifest,
        options,
        client=client,
        lower_case=server.lower_case,
        flavour=server.flavour,
        look=look,
    )

    def live_dump(sink: DumpSink, needs: Needs) -> DumpProof:
        return dump(sink, dialect.selection(needs.without_rows))

    schema = options.database.lower() if server.lower_case == 1 else options.database
    compare = partial(compare_rows, context, dialect, source, options, live_dump)
    judged = replace(look, role=None) if look.is_co_primary else look
    return compare_admitted(context, judged, schema, compare)


def compare_backups(context: EngineContext, source: RestoreSource, options: CompareOptions) -> RowComparison:
    """Compare `source` with `CompareOptions.against`, without a server."""
    dialect = MysqlDialect(context.run.id, source.manifest, options)
    return compare_rows(context, dialect, source, options, _no_live_dump)


def without_position(server: Server) -> Server:
    """Return `server` as if it had no binary log, so that its dump does not look for a log position.

    A comparison needs no position, and on a busy MySQL, finding it can restart the dump program many times.
    """
    return replace(server, found={**server.found, LOG_BIN: "OFF"})


def _no_live_dump(_sink: DumpSink, _needs: Needs) -> NoReturn:
    """Stand in for the dump of the live data where two backups are compared. It is never called."""
    raise AssertionError("two backups are compared without a server")


def client_command(server: Server) -> list[str]:
    """Return the client command that is suggested to the user for applying a script from standard input.

    It runs where our own clients run, and never contains the password. A local client prompts for it. In a
    container (``exec``), it comes from the environment variables of the official images.
    """
    place = server.place
    if isinstance(place, PodRef):
        prefix = ["kubectl", "exec", "-i", "-n", place.namespace, place.name, "-c", place.container, "--"]
    else:
        prefix = list(place.shown_prefix)
    client = [server.client, *server.connection()]
    if not server.password:
        return [*prefix, *client]
    # Behind ssh and in a container, the client has no terminal on which to ask for the password.
    if "ssh" in prefix:
        return [*prefix, *client]
    if "exec" not in prefix:
        return [*prefix, *client, "--password"]
    name = "ROOT_PASSWORD" if server.user == "root" else "PASSWORD"
    from_file = f'$(cat "${{MARIADB_{name}_FILE:-${{MYSQL_{name}_FILE:-/dev/null}}}}")'
    password = f"${{MARIADB_{name}:-${{MYSQL_{name}:-{from_file}}}}}"
    return [*prefix, "sh", "-c", f'MYSQL_PWD={password} exec "$0" "$@"', *client]
