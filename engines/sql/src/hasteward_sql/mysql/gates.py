"""Checks before a restore. Each refusal names its evidence and the next command; nothing is changed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from difflib import get_close_matches

from hasteward import (
    EngineContext,
    InvalidInput,
    Manifest,
    Refused,
    RestoreOptions,
    RunFailed,
    capture,
    some_of,
)
from hasteward_sql.formatting import counted, human, unseen_space
from hasteward_sql.mysql.catalog import RECORD, Schema
from hasteward_sql.mysql.client import Flavour, Server, shown
from hasteward_sql.mysql.manifest import SchemaEntry, catalog_of
from hasteward_sql.mysql.quoting import batches, identifier, qualified

_EXPORT = "hasteward export writes the snapshot to a file, for loading by hand"
_SPACE_FACTOR = 1.3
#: MySQL has SHOW REPLICA STATUS since this version
_REPLICAS = (8, 0, 22)
_ELSEWHERE = re.compile(r" DATA DIRECTORY ?= ?'")


def check_source(manifest: Manifest, databases: Collection[str]) -> list[str]:
    """The schemas that `databases` ask for; none means all. Raises if the snapshot lacks one."""
    # an earlier version takes the record of restores for a schema of a user
    have = [name for name in catalog_of(manifest).get("schemas", {}) if name != RECORD]
    unknown = [name for name in databases if name not in have]
    if unknown:
        raise InvalidInput(
            f"the snapshot has no schema {', '.join(unknown)}",
            hint=f"name one that it has: {', '.join(have) or 'none'}",
            code="restore.no_such_database",
        )
    wanted = [name for name in have if not databases or name in databases]
    if not wanted:
        raise InvalidInput("the snapshot has no schema of a user", code="restore.nothing")
    for name in wanted:
        if any(manifest.section(f"{kind}:{name}") is None for kind in ("tables", "programs", "views")):
            raise Refused(
                f"the manifest lacks a section of {name}",
                hint="choose another snapshot: hasteward get backups",
                code="restore.no_section",
            )
    return wanted


def check_table(manifest: Manifest, schema: str, table: str) -> None:
    """Raises if the snapshot lacks this table of one of its schemas."""
    have = list(catalog_of(manifest)["schemas"][schema]["tables"])
    if table not in have:
        raise InvalidInput(
            f"the snapshot has no table {table} in schema {schema}",
            hint=f"name one that it has: {some_of(get_close_matches(table, have) or have) or 'none'}",
            code="restore.no_such_table",
        )


def entries_of(manifest: Manifest, options: RestoreOptions) -> dict[str, SchemaEntry]:
    """The manifest's entries for what is restored, by schema. That for a table lists no other."""
    entries = {
        name: catalog_of(manifest)["schemas"][name] for name in check_source(manifest, options.databases)
    }
    if not (table := options.table):
        return entries
    ((schema, entry),) = entries.items()
    check_table(manifest, schema, table)
    # only the largest tables have a size, and none in old manifests
    sizes = entry.get("sizes") or {"": entry.get("bytes") or 0}
    # which of them a dropped table uses is known only when it is loaded
    sequences = [] if options.rename else entry.get("sequences", [])
    narrowed: SchemaEntry = {
        **entry,
        "tables": {name: entry["tables"][name] for name in (table, *sequences)},
        "bytes": sizes.get(table, min(sizes.values())),
        "sequences": sequences,
        "counts": None,
        "without_rows": [name for name in entry.get("without_rows", ()) if name == table],
        "rounded": [name for name in entry.get("rounded", ()) if name.startswith(f"{table}.")],
    }
    return {schema: narrowed}


def flavour_of(manifest: Manifest) -> Flavour:
    """The product that the snapshot was made of."""
    return Flavour(catalog_of(manifest).get("flavour", Flavour.MYSQL))


def check_server(server: Server, manifest: Manifest, options: RestoreOptions) -> None:
    """Whether this server can take the snapshot."""
    flavour = flavour_of(manifest)
    if flavour is not server.flavour:
        if options.explicit_force:
            return
        raise Refused(
            f"the snapshot is of {flavour}, and the server in {server.where} is {server.flavour}",
            hint="--force converts the definitions, and its plan names what does not carry over",
            code="restore.flavour",
        ).forcible()
    was = tuple(int(n) for n in manifest.server_version.split("-")[0].split(".")[:2] if n.isdigit())
    if server.release[:2] < was and not options.force:
        raise Refused(
            f"the snapshot is of version {manifest.server_version}, and the server has {server.version}",
            hint="restore into the same or a newer version; --force tries it anyway",
            code="restore.version",
        )


def local_names(server: Server, names: Iterable[str]) -> list[str]:
    """The names of schemas or tables on this server, which may store only lower case."""
    have = list(names)
    if not server.lower_case:
        return have
    here = [name.lower() for name in have]
    twice = sorted({name for name in have if here.count(name.lower()) > 1})
    if twice:
        raise Refused(
            f"this server ignores the case of names (lower_case_table_names"
            f" {server.lower_case}), and the snapshot has {', '.join(twice)}",
            hint=f"restore into a server with lower_case_table_names=0, or: {_EXPORT}",
            code="restore.lower_case",
        )
    return here


def check_primary(context: EngineContext, server: Server, *, force: bool, grouped: bool = False) -> None:
    """Whether this server may be changed: not a replica, not read-only.

    `grouped`: the caller watches the other Galera members.
    """
    settings = variables(context, server, "read_only", "wsrep_on")
    if settings.get("wsrep_on") == "ON" and not grouped:
        raise Refused(
            "this server is part of a Galera cluster, and the other members have to be checked too",
            hint="restore the cluster, with the engine galera",
            code="restore.galera",
        )
    if settings.get("read_only", "OFF") not in {"OFF", "0"} and not force:
        raise Refused(
            "the server is read-only (read_only), so it is probably a replica",
            hint="restore into its primary; --force if this is the server you mean",
            code="restore.read_only",
        )
    if not force and (sources := _sources(context, server)):
        raise Refused(
            f"the server replicates from {sources}, so the restored data would exist on this replica only",
            hint="restore into its source; --force if this is the server you mean",
            code="restore.replica",
        )


def check_role(context: EngineContext, server: Server, *, force: bool, grouped: bool = False) -> None:
    """`check_primary`, and that no prepared transaction holds a table."""
    check_primary(context, server, force=force, grouped=grouped)
    # without the right to list them, they make the swap time out
    unlisted = server.flavour is Flavour.MYSQL and server.privileges.lacks(["XA_RECOVER_ADMIN"])
    if prepared := [] if unlisted else server.lines(context, "XA RECOVER"):
        raise Refused(
            f"{counted(len(prepared), 'prepared transaction')} (XA RECOVER) would hold the tables",
            hint="commit or roll them back first",
            code="restore.prepared",
        )


def check_writable(schemas: Iterable[Schema]) -> None:
    """Refuse read-only schemas (MySQL): no user can change them."""
    if closed := [schema.name for schema in schemas if schema.read_only]:
        opened = "; ".join(f"ALTER SCHEMA {identifier(name)} READ ONLY = 0" for name in closed)
        raise Refused(
            f"these schemas are read-only: {', '.join(closed)}",
            hint=f"as a user with the ALTER privilege: {opened}",
            code="restore.read_only_schema",
        )


def check_functions(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> None:
    """Refuse to replace functions that the server would not create again: the swap could not be reverted."""
    names = [one.name for one in schemas if any(kind == "FUNCTION" for kind, _ in one.routines)]
    if not names:
        return
    rows = server.rows(
        context,
        f"SELECT {shown('ROUTINE_SCHEMA')}, {shown('ROUTINE_NAME')} FROM information_schema.ROUTINES"  # noqa: S608 - words of ours
        " WHERE @@log_bin AND NOT @@log_bin_trust_function_creators AND ROUTINE_TYPE = 'FUNCTION'"
        " AND IS_DETERMINISTIC = 'NO' AND SQL_DATA_ACCESS IN ('CONTAINS SQL', 'MODIFIES SQL DATA')",
    )
    if found := [f"{schema}.{name}" for schema, name in rows if schema in names]:
        raise Refused(
            "the server has a binary log and would not create these functions again, which are not declared"
            f" DETERMINISTIC, NO SQL or READS SQL DATA: {', '.join(found)}",
            hint="SET GLOBAL log_bin_trust_function_creators = 1   (in the server; then run this again)",
            code="restore.functions",
        )


def check_movable(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> None:
    """Refuse to swap tables with a DATA DIRECTORY: MariaDB renames them into another schema without their
    files, and does not find these after a restart.
    """
    if server.flavour is not Flavour.MARIADB:
        return
    shows = [f"SHOW CREATE TABLE {qualified(one.name, name)}" for one in schemas for name in one.placed]
    tables = [row for batch in batches(shows) for row in server.table(context, "; ".join(batch))]
    if found := [name for name, create in tables if _ELSEWHERE.search(create)]:
        raise Refused(
            f"MariaDB cannot move tables with a DATA DIRECTORY between schemas: {', '.join(found)}",
            hint="back up, DROP DATABASE, then restore with --snapshot: a missing schema is loaded in place",
            code="restore.data_directory",
        )


def _sources(context: EngineContext, server: Server) -> str:
    """The hosts it replicates from. A replica need not be read-only."""
    ask = "SHOW ALL SLAVES STATUS"
    if server.flavour is Flavour.MYSQL:
        ask = "SHOW REPLICA STATUS" if server.release >= _REPLICAS else "SHOW SLAVE STATUS"
    try:
        rows = server.table(context, ask)
    except RunFailed:  # without the right to see it, the restore still goes on
        return ""
    # column 0 is the state of the connection, 1 the host; MariaDB has two more before them
    at = 3 if server.flavour is Flavour.MARIADB else 1
    return ", ".join(sorted({row[at] for row in rows if len(row) > at and row[at]}))


def variables(context: EngineContext, server: Server, *names: str) -> dict[str, str]:
    """Those of these global variables that the server has."""
    listed = ", ".join(f"'{name}'" for name in names)
    answer = server.plain(context, f"SHOW GLOBAL VARIABLES WHERE Variable_name IN ({listed})")
    return dict(line.split("\t", 1) for line in answer.split("\n") if "\t" in line)


def check_space(
    context: EngineContext, server: Server, entries: Mapping[str, SchemaEntry], options: RestoreOptions
) -> list[str]:
    """The data directory must hold the restored schemas beside the live ones. Returns notes for the plan."""
    needed = round(sum(int(entry.get("bytes") or 0) for entry in entries.values()) * _SPACE_FACTOR)
    if server.address.remote:
        return [unseen_space(needed)]
    folder = server.rows(context, f"SELECT {shown('@@datadir')}")[0][0] or ""
    answer = capture(context, server.place, ["df", "-P", "-k", "--", folder])
    fields = answer.stdout.decode("utf-8", "replace").split("\n")[1:2]
    try:
        free = int(fields[0].partition(" /")[0].split()[-2]) * 1024  # the mount point may contain spaces
    except (IndexError, ValueError):
        if server.address:
            return [unseen_space(needed)]
        if options.force:
            return [f"FORCED past: the free space in {folder} could not be read"]
        raise Refused(
            f"the free space in {folder} could not be read, and {human(needed)} are needed",
            hint="--force restores without knowing",
            code="restore.space_unread",
        ) from None
    if free < needed:
        raise Refused(
            f"{folder} has {human(free)} free, and the restored schemas need {human(needed)} beside the"
            " live ones",
            hint="free some space, or restore one schema: --database NAME",
            code="restore.space",
        )
    return []


def sessions(context: EngineContext, server: Server) -> Counter[str]:
    """How many sessions use each schema now."""
    # the fourth column is the schema
    return Counter(name for row in server.table(context, "SHOW PROCESSLIST") for name in row[3:4])


def describe_live(schema: Schema, users: str) -> str:
    """Describes the schema that is replaced, for the plan."""
    changed = f", last changed {schema.changed}" if schema.changed else ""
    changed += ", incomplete" if schema.loading else ""
    return f"{counted(schema.counts['tables'], 'table')}, {human(schema.size)}, {users}{changed}"
