"""Checks before a restore. Each refusal names its evidence and the next command; nothing is changed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from difflib import get_close_matches

from hasteward import (
    EngineContext,
    Hint,
    InvalidInput,
    Manifest,
    Refused,
    RestoreOptions,
    Suggestion,
    capture,
    counted,
    located,
    rounded_size,
    some_of,
)
from hasteward_sql.formatting import unseen_space
from hasteward_sql.mysql.collect.catalog import RECORD, Schema
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.manifest import SchemaEntry, catalog_of
from hasteward_sql.mysql.facts.quoting import batches, identifier, qualified

_EXPORT = "hasteward export writes the snapshot to a file, for loading by hand"
_SPACE_FACTOR = 1.3
_DATA_DIRECTORY = re.compile(r" DATA DIRECTORY ?= ?'")


def check_source(manifest: Manifest, databases: Collection[str]) -> list[str]:
    """Return the snapshot's schemas that `databases` names, or all if it is empty.

    Raise if the snapshot lacks such a schema or any of its sections.
    """
    # An older hasteward backs up RECORD, our own schema with the history of restores, like a user's schema.
    available = [name for name in catalog_of(manifest).get("schemas", {}) if name != RECORD]
    unknown = [name for name in databases if name not in available]
    if unknown:
        raise InvalidInput(
            f"the snapshot has no schema {', '.join(unknown)}",
            hint=f"name one that it has: {', '.join(available) or 'none'}",
            code="restore.no_such_database",
        )
    wanted = [name for name in available if not databases or name in databases]
    if not wanted:
        raise InvalidInput(
            "the snapshot has no user schema",
            hint=Hint("choose another snapshot: ", Suggestion("get backups")),
            code="restore.nothing",
        )
    keys = {section.key for section in manifest.sections}
    for name in wanted:
        if any(f"{kind}:{name}" not in keys for kind in ("tables", "programs", "views")):
            raise Refused(
                f"the manifest lacks a section of {name}",
                hint=Hint("choose another snapshot: ", Suggestion("get backups")),
                code="restore.no_section",
            )
    return wanted


def check_table(manifest: Manifest, schema: str, table: str) -> None:
    """Raise InvalidInput, suggesting similar names, if the snapshot lacks this table."""
    tables = list(catalog_of(manifest)["schemas"][schema]["tables"])
    if table not in tables:
        raise InvalidInput(
            f"the snapshot has no table {table} in schema {schema}",
            hint=f"name one that it has: {some_of(get_close_matches(table, tables) or tables) or 'none'}",
            code="restore.no_such_table",
        )


def entries_of(manifest: Manifest, options: RestoreOptions) -> dict[str, SchemaEntry]:
    """Return the manifest's entries for the schemas to restore.

    With --table, the entry is reduced to that table and the sequences that it may use.
    """
    entries = {
        name: catalog_of(manifest)["schemas"][name] for name in check_source(manifest, options.databases)
    }
    table = options.table
    if not table:
        return entries
    ((schema, entry),) = entries.items()
    check_table(manifest, schema, table)
    # Only the largest tables have a size, so the smallest size is an upper bound for any other table.
    # Old manifests have only the size of the schema.
    sizes = entry.get("sizes") or {"": entry.get("bytes") or 0}
    # which sequences a dropped table uses is known only when it is loaded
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
    """Return whether the snapshot was taken from MySQL or from MariaDB."""
    return Flavour(catalog_of(manifest).get("flavour", Flavour.MYSQL))


def check_server(server: Server, manifest: Manifest, options: RestoreOptions) -> None:
    """Raise Refused if the snapshot is of the other product or of a newer version, unless forced."""
    flavour = flavour_of(manifest)
    if flavour is not server.flavour:
        if options.explicit_force:
            return
        raise Refused(
            f"the snapshot is of {flavour}, and the server {located(server.where)} is {server.flavour}",
            hint="--force converts the definitions, and its plan names what does not carry over",
            code="restore.flavour",
        ).forcible()
    major_minor = manifest.server_version.split("-")[0].split(".")[:2]
    snapshot_release = tuple(int(number) for number in major_minor if number.isdigit())
    if server.release[:2] < snapshot_release and not options.force:
        raise Refused(
            f"the snapshot is of version {manifest.server_version}, and the server has {server.version}",
            hint="restore into the same or a newer version; --force tries it anyway",
            code="restore.version",
        )


def local_names(server: Server, names: Iterable[str]) -> list[str]:
    """Return names of schemas or tables as this server stores them, which may be in lower case.

    Raise Refused if two names would then be the same.
    """
    original = list(names)
    if not server.lower_case:
        return original
    lowered = [name.lower() for name in original]
    colliding = sorted({name for name in original if lowered.count(name.lower()) > 1})
    if colliding:
        raise Refused(
            f"this server ignores the case of names (lower_case_table_names"
            f" {server.lower_case}), and the snapshot has {', '.join(colliding)}",
            hint=f"restore into a server with lower_case_table_names=0, or: {_EXPORT}",
            code="restore.lower_case",
        )
    return lowered


def check_prepared(context: EngineContext, server: Server) -> None:
    """Raise Refused if prepared XA transactions may hold tables."""
    needs_privilege = server.flavour is Flavour.MYSQL and not server.is_mysql_5
    if needs_privilege and server.privileges.lacks(["XA_RECOVER_ADMIN"]):
        return  # a prepared transaction that the user cannot list makes the swap time out
    if prepared := server.lines(context, "XA RECOVER"):
        raise Refused(
            f"{counted(len(prepared), 'prepared transaction')} (XA RECOVER) would hold the tables",
            hint="commit or roll them back first",
            code="restore.prepared",
        )


def check_writable(schemas: Iterable[Schema]) -> None:
    """Refuse read-only schemas (MySQL): no user can change them."""
    if read_only := [schema.name for schema in schemas if schema.read_only]:
        fix = "; ".join(f"ALTER SCHEMA {identifier(name)} READ ONLY = 0" for name in read_only)
        raise Refused(
            f"these schemas are read-only: {', '.join(read_only)}",
            hint=f"as a user with the ALTER privilege: {fix}",
            code="restore.read_only_schema",
        )


def check_functions(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> None:
    """Refuse to replace functions that the server would not create again: the swap could not be reverted."""
    names = [schema.name for schema in schemas if any(kind == "FUNCTION" for kind, _ in schema.routines)]
    if not names:
        return
    rows = server.rows(
        context,
        f"SELECT {as_hex('ROUTINE_SCHEMA')}, {as_hex('ROUTINE_NAME')} FROM information_schema.ROUTINES"  # noqa: S608 - words of ours
        " WHERE @@log_bin AND NOT @@log_bin_trust_function_creators AND ROUTINE_TYPE = 'FUNCTION'"
        " AND IS_DETERMINISTIC = 'NO' AND SQL_DATA_ACCESS IN ('CONTAINS SQL', 'MODIFIES SQL DATA')",
    )
    if undeclared := [f"{schema}.{name}" for schema, name in rows if schema in names]:
        raise Refused(
            "the server has a binary log and would not create these functions again, which are not declared"
            f" DETERMINISTIC, NO SQL or READS SQL DATA: {', '.join(undeclared)}",
            hint="SET GLOBAL log_bin_trust_function_creators = 1   (in the server; then run this again)",
            code="restore.functions",
        )


def check_movable(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> None:
    """Refuse to swap MariaDB tables that have a DATA DIRECTORY.

    MariaDB renames them into another schema without their files, and does not find the files after a restart.
    """
    if server.flavour is not Flavour.MARIADB:
        return
    queries = []
    for schema in schemas:
        queries += [f"SHOW CREATE TABLE {qualified(schema.name, name)}" for name in schema.placed]
    tables = []
    for batch in batches(queries):
        tables += server.table(context, "; ".join(batch))
    if unmovable := [name for name, create in tables if _DATA_DIRECTORY.search(create)]:
        raise Refused(
            f"MariaDB cannot move tables with a DATA DIRECTORY between schemas: {', '.join(unmovable)}",
            hint="back up, DROP DATABASE, then restore with --snapshot: a missing schema is loaded in place"
            "; `undo` cannot bring the dropped database back",
            code="restore.data_directory",
        )


def read_global_variables(context: EngineContext, server: Server, *names: str) -> dict[str, str]:
    """Return the values of these global variables, leaving out any that the server does not have."""
    listed = ", ".join(f"'{name}'" for name in names)
    answer = server.plain(context, f"SHOW GLOBAL VARIABLES WHERE Variable_name IN ({listed})")
    return dict(line.split("\t", 1) for line in answer.split("\n") if "\t" in line)


def check_space(
    context: EngineContext, server: Server, entries: Mapping[str, SchemaEntry], options: RestoreOptions
) -> list[str]:
    """Raise Refused unless the data directory has room for the restored schemas beside the live schemas.

    If the free space cannot be read, return a note for the plan. For a server that is reached without an
    address, the directory should be readable, so that takes --force.
    """
    needed = round(sum(int(entry.get("bytes") or 0) for entry in entries.values()) * _SPACE_FACTOR)
    if server.address.remote:
        return [unseen_space(needed)]
    folder = server.rows(context, f"SELECT {as_hex('@@datadir')}")[0][0] or ""
    answer = capture(context, server.place, ["df", "-P", "-k", "--", folder])
    free = _parse_free_bytes(answer.stdout)
    if free is None:
        if server.address:
            return [unseen_space(needed)]
        if options.force:
            return [f"FORCED past: the free space in {folder} could not be read"]
        raise Refused(
            f"the free space in {folder} could not be read, and {rounded_size(needed)} are needed",
            hint="--force restores without this check",
            code="restore.space_unread",
        )
    if free < needed:
        raise Refused(
            f"{folder} has {rounded_size(free)} free, and the restored schemas need"
            f" {rounded_size(needed)} beside the"
            " live ones",
            hint="free some space, or restore one schema: --database NAME",
            code="restore.space",
        )
    return []


def _parse_free_bytes(output: bytes) -> int | None:
    """Return the available bytes from the output of ``df -P -k``, or None if it cannot be parsed.

    Its second line looks like ``/dev/sda1 1000 400 600 40% /var/lib/mysql``.
    """
    lines = output.decode("utf-8", "replace").split("\n")
    try:
        before_mount_point = lines[1].partition(" /")[0]  # the mount point may contain spaces
        return int(before_mount_point.split()[-2]) * 1024
    except IndexError, ValueError:
        return None


def count_sessions(context: EngineContext, server: Server) -> Counter[str]:
    """Count the server's sessions by the schema that they have selected."""
    schema_column = 3
    rows = server.table(context, "SHOW PROCESSLIST")
    return Counter(row[schema_column] for row in rows if len(row) > schema_column)


def describe_live(schema: Schema, users: str) -> str:
    """Describe a schema that will be replaced, for the plan. `users` is a phrase about its sessions."""
    text = f"{counted(schema.counts['tables'], 'table')}, {rounded_size(schema.size)}, {users}"
    if schema.changed:
        text += f", last changed {schema.changed}"
    if schema.loading:
        text += ", incomplete"
    return text
