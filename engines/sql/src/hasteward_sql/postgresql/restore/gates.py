"""Checks before a restore. Each refusal names its evidence and the next command; nothing is changed."""

from __future__ import annotations

import re
import shlex
from collections.abc import Collection, Iterable

from hasteward import Hint, InvalidInput, Manifest, Refused, RestoreOptions, Suggestion
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.lock_diagnosis import STANDBY_HINT
from hasteward_sql.postgresql.facts.capacity import MIB
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.facts.obstacles import beyond_load_role, is_file_table
from hasteward_sql.postgresql.facts.release import Release
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, FORMAT, NAME_BYTES, NEW_PREFIX, OLD_PREFIX
from hasteward_sql.postgresql.restore.model import (
    DatabaseRestore,
    Destination,
    LiveDatabase,
    ServerSurvey,
    Texts,
)
from hasteward_sql.postgresql.restore.scripts.replay import supports_restrict

SUPERUSER_HINT = (
    "--as-superuser runs all code in the dump as superuser: only if you trust everyone who could write to it"
)


def check_source(manifest: Manifest, options: RestoreOptions) -> list[str]:
    """Return the names of the databases to restore: those that were named, or else all user databases.

    Raises if the snapshot has another format, lacks one of them, or has no user database.
    """
    if manifest.format != FORMAT:
        raise Refused(
            f"the snapshot is in format {manifest.format or '(none)'!r};"
            f" only {FORMAT!r} can be restored by this engine",
            hint="hasteward export writes any snapshot to a file",
            code="restore.format",
        )
    dumped = list(catalog_of(manifest).get("databases", {}))
    unknown = [name for name in options.databases if name not in dumped]
    if unknown:
        raise InvalidInput(
            f"the snapshot has no database {', '.join(unknown)}",
            hint=f"name one that it has: {', '.join(dumped) or 'none'}",
            code="restore.no_such_database",
        )
    if options.databases:
        wanted = [name for name in dumped if name in options.databases]
    else:
        wanted = [name for name in dumped if name not in BUILTIN_DATABASES]
    if not wanted:
        raise InvalidInput(
            "the snapshot has no user database",
            hint=f"name one that it has with --database: {', '.join(dumped) or 'none'}",
            code="restore.nothing",
        )
    lacking = [name for name in wanted if manifest.section(f"database:{name}") is None]
    if lacking:
        raise Refused(
            f"the manifest has no section for {', '.join(lacking)}",
            hint=Hint("choose another snapshot: ", Suggestion("get backups")),
            code="restore.no_section",
        )
    return wanted


def check_name(name: str) -> None:
    """Raise InvalidInput for a value of ``--as`` that is unprintable, too long, or has a reserved prefix."""
    if not name.isprintable():
        why = "has characters that cannot be printed"
    elif len(name.encode()) > NAME_BYTES:
        why = f"is longer than {NAME_BYTES} bytes"
    elif name.startswith((NEW_PREFIX, OLD_PREFIX)):
        why = "begins like the names that a restore uses itself"
    else:
        return
    raise InvalidInput(f"--as {name!r} {why}", hint="choose another name", code="restore.name")


def name_taken(message: str) -> Refused:
    """Return the refusal for a value of ``--as`` that names an existing database or table."""
    return Refused(
        f"{message}, and --as replaces nothing", hint="choose another name", code="restore.name_taken"
    )


def source_major(manifest: Manifest) -> int:
    """Return the major version of the dumped server; 0 if the manifest does not say."""
    match = re.match(r"\d+", manifest.server_version)
    return int(match[0]) if match else 0


def check_version(manifest: Manifest, server: Release, whole: str) -> None:
    """Refuse to load a dump into an older major version, which may lack features that the dump uses.

    `whole` names the destination in messages, for example "the cluster".
    """
    if not source_major(manifest):
        raise Refused(
            f"the manifest does not say which server was dumped ({manifest.server_version!r})",
            hint=Hint("choose another snapshot: ", Suggestion("get backups")),
            code="restore.version",
        )
    if server.major < source_major(manifest):
        raise Refused(
            f"the dump is from PostgreSQL {manifest.server_version}, {whole} runs {server.text},"
            " which is older",
            hint=f"restore into {whole.replace('the ', 'a ', 1)} of the same or a newer major version",
            code="restore.version",
        )


def check_commits(texts: Texts, server: ServerSurvey) -> None:
    """Refuse a server on which the first commit would wait forever for a synchronous standby."""
    if server.waiting:
        raise Refused(
            f"{texts.whole} cannot finish a write now: {server.waiting}",
            hint=STANDBY_HINT,
            code="restore.sync_standby",
        )


def check_live(
    texts: Texts, items: Iterable[DatabaseRestore], server: ServerSurvey, roles: frozenset[str]
) -> None:
    """Refuse if a live database cannot be replaced, or a needed owner or tablespace is missing.

    `roles` are all roles that will exist after the restore.
    """
    for item in items:
        if item.live is not None:
            check_swappable(
                texts, item.live, copy=item.copy, resumed=item.subscriptions if item.subscribes else ()
            )
        if item.entry["owner"] not in roles:
            raise Refused(
                f"database {item.name} belongs to role {item.entry['owner']}, which is neither in"
                f" {texts.whole} nor in the snapshot",
                hint=f"{texts.psql} -c 'CREATE ROLE ...'",
                code="restore.owner",
            )
        if item.entry["tablespace"] not in server.tablespaces:
            raise Refused(
                f"database {item.name} lies in tablespace {item.entry['tablespace']},"
                f" which {texts.whole} does not have",
                hint=texts.tablespace,
                code="restore.tablespace",
            )


def check_swappable(texts: Texts, live: LiveDatabase, *, copy: bool, resumed: Collection[str] = ()) -> None:
    """Refuse to replace a `live` database that this login cannot rename, or that other objects are bound to.

    Prepared transactions, logical slots and subscriptions would stay with the replaced database. Two kinds of
    subscriptions are tolerated. If a `copy` is restored: those that are disabled and have no slot, as an
    earlier copy leaves them. And those that will be `resumed` in the restored database: it needs their slots,
    so they only have to be disabled.
    """
    spared = set(resumed)
    if copy:
        spared.update(live.switched_off)
    subscriptions = [name for name in live.subscriptions if name not in spared]
    running = [name for name in live.subscriptions if name in resumed and name not in live.disabled]
    if not live.owned:
        raise Refused(
            f"database {live.name} belongs to another role, and only its owner or a superuser can replace it",
            hint="give its owner with --db-user, or restore it beside itself with --as NAME",
            code="restore.not_owner",
        )
    if live.strangers:
        raise Refused(
            f"database {live.name} has sessions that this login may not end: {some(live.strangers)}",
            hint="end them, or have pg_signal_backend granted; then run the same command again",
            code="restore.sessions",
        )
    if live.slots and texts.patroni_scope:
        removals = " ".join(f"--set slots.{slot}=null" for slot in live.slots)
        raise Refused(
            f"database {live.name} has logical replication slots: {', '.join(live.slots)}; they would stay"
            " with the replaced one",
            hint="Patroni recreates a permanent slot, so stop its consumer and remove it from the"
            " configuration, or from the operator's manifest:\n"
            f"patronictl edit-config {shlex.quote(texts.patroni_scope)} {removals}\n"
            "drop any other slot with pg_drop_replication_slot(); then run the same command again\n"
            "the consumer of a dropped slot loses the changes that it has not read",
            code="restore.bound",
        )
    for what, names, remedy in (
        ("prepared transactions", live.prepared, "COMMIT PREPARED or ROLLBACK PREPARED"),
        (
            "logical replication slots",
            live.slots,
            "SELECT pg_drop_replication_slot(...), whose consumer loses the changes that it has not read",
        ),
        ("subscriptions", subscriptions, "DROP SUBSCRIPTION"),
        ("subscriptions", running, "ALTER SUBSCRIPTION ... DISABLE"),
    ):
        if names:
            raise Refused(
                f"database {live.name} has {what}: {', '.join(names)}; they would stay with the replaced one",
                hint=f"{texts.psql} (then {remedy}), and the same command again",
                code="restore.bound",
            )


def check_needs(
    destination: Destination, server: ServerSurvey, items: Iterable[DatabaseRestore], options: RestoreOptions
) -> list[str]:
    """Refuse if an extension is not available, or if the dump cannot be loaded safely without a superuser.

    With --as-superuser only the extensions are checked, and a warning for the plan is returned.
    """
    for item in items:
        missing = [row["name"] for row in item.entry["extensions"] if row["name"] not in server.extensions]
        if missing:
            raise Refused(
                f"database {item.name} uses extensions that {destination.texts.image} does not have:"
                f" {', '.join(missing)}",
                hint=destination.texts.extension,
                code="restore.extension",
            )
    if options.as_superuser:
        note = (
            "AS SUPERUSER: all code in the dump runs with superuser privileges,"
            " in this database and in others"
        )
        return [note] if destination.login.superuser else []
    check_restricts(destination)
    # With --force, a login that is no superuser leaves out what it cannot create.
    if destination.login.superuser or not options.force:
        _check_needs_no_superuser(destination, server, items)
    return []


def check_restricts(destination: Destination) -> None:
    r"""Refuse a psql without ``\restrict``, because it would run backslash commands that a dump contains."""
    if not supports_restrict(destination.client.number):
        raise Refused(
            f"psql of PostgreSQL {destination.client.text} has no \\restrict, so commands in the dump could"
            " run programs",
            hint=f"{destination.texts.update}; if that is not possible: {SUPERUSER_HINT}",
            code="restore.unrestricted",
        )


def disables_file_fdw(destination: Destination, item: DatabaseRestore) -> bool:
    """Return whether the load of `item` should disable the extension file_fdw.

    The unprivileged role that loads the dump may then define file_fdw tables, which normally needs
    privileges, but cannot read a file. This is done only in a disposable scratch server, and only if no
    materialized view may need the files.
    """
    return destination.disposable and not item.may_have("materialized_views")


def _check_needs_no_superuser(
    destination: Destination, server: ServerSurvey, items: Iterable[DatabaseRestore]
) -> None:
    """Refuse a database that has objects which only a superuser can create.

    The manifest lists them under "superuser". A superuser's login is refused too, because it loads the dump
    through an unprivileged role; only publications are no obstacle to it.
    """
    login = destination.login
    hint = SUPERUSER_HINT
    if not login.superuser:
        hint = f"--force leaves out those that {login.user} is denied; or give a superuser with --db-user"
    for item in items:
        reasons = beyond_load_role(item.entry["superuser"]) if login.superuser else item.entry["superuser"]
        if disables_file_fdw(destination, item):
            reasons = [reason for reason in reasons if not is_file_table(reason)]
        if reasons:
            reasons = [*reasons, *_privileged_extensions(server, item)]
            raise Refused(
                f"database {item.name} has objects that only a superuser can create: {'; '.join(reasons)}",
                hint=hint,
                code="restore.needs_superuser",
            )


def _privileged_extensions(server: ServerSurvey, item: DatabaseRestore) -> list[str]:
    """Name the extensions in a user schema that an unprivileged role cannot create.

    They only add detail to a refusal and never cause one, because the load creates them itself.
    """
    # "outside": its schema is public, pg_catalog or its own. "config": it has configuration tables.
    # `server.extensions` says whether the owner of a database may create it.
    return [
        f"extension {row['name']} in schema {row['schema']}"
        for row in item.entry["extensions"]
        if not row["outside"] and (row["config"] or not server.extensions[row["name"]])
    ]


def space_needed(items: Iterable[DatabaseRestore], wal_growth: int) -> tuple[int, int]:
    """Return the bytes that the restore needs on the data volume, and on the WAL volume.

    A load writes as much WAL as data. Checkpoints recycle the WAL once it reaches `wal_growth`, unless
    archiving or a replication slot retains it.
    """
    size = 0
    for item in items:
        dump_plus_a_fifth = item.section.length * 12 // 10
        size_at_backup = int(item.entry.get("bytes") or 0)
        size += max(dump_plus_a_fifth, size_at_backup)
    margin = 64 * MIB
    return size + margin, min(size, wal_growth) + margin
