"""Checks for `doctor`: the same steps as a backup, up to the first byte."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from hasteward import Check, CheckStatus, ClusterRef, EngineContext, HastewardError, Place, check_programs
from hasteward_sql import mysql
from hasteward_sql.postgresql.collect.admission import usual_role_hosts
from hasteward_sql.postgresql.collect.doctor_checks import restore_checks
from hasteward_sql.postgresql.restore.scripts.replay import supports_restrict
from hasteward_standalone.collect import find_place
from hasteward_standalone.collect.connection.primary import find_server
from hasteward_standalone.collect.connection.servers import mongo_client, mysql_server
from hasteward_standalone.collect.files.shell import measure
from hasteward_standalone.collect.files.tar import find_tar
from hasteward_standalone.facts import StandaloneSettings, parse_settings
from hasteward_standalone.resources import DbType

_OBSTACLE_TEXTS = {
    "absent": "does not exist",
    "swapping": "is half restored: a restore is running, or was interrupted",
    "empty": "is empty",
}


def checks(context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
    """Return the checks of ``hasteward doctor``. An error ends the list with a failed check that says why."""
    return tuple(_until_failure(context, cluster))


def _until_failure(context: EngineContext, cluster: ClusterRef) -> Iterator[Check]:
    """Yield the checks. An error ends them and becomes a final failed check."""
    try:
        yield from _all_checks(context, cluster)
    except HastewardError as error:
        yield Check.failed("database", error)


def _all_checks(context: EngineContext, cluster: ClusterRef) -> Iterator[Check]:
    """Yield the checks of the login, the client programs and the restore privileges for ``--db-type``."""
    wanted = parse_settings(context.options)
    if wanted.db_type is DbType.POSTGRES:
        yield from _postgresql_checks(context, cluster, wanted)
        return
    where = find_place(context, cluster, wanted)
    match wanted.db_type:
        case DbType.MYSQL | DbType.MARIADB:
            server = mysql_server(context, cluster, wanted, where)
            yield Check("database", f"{server.flavour} {server.version} answers to {server.user}")
            yield Check("programs", f"{where} has {server.client} and {server.dumper}")
            yield from mysql.restore_checks(context, server)
        case DbType.MONGO:
            from hasteward_standalone.collect.mongo.privileges import check_restore

            client = mongo_client(context, cluster, wanted, where)
            listing = client.listing(context)
            yield Check("database", f"MongoDB {listing.version} answers in {client}")
            yield check_programs(context, where, "mongodump", "mongorestore")
            if limitation := check_restore(context, client, listing):
                yield limitation
        case DbType.FILES:
            yield from _directory_checks(context, where, wanted)


def _postgresql_checks(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings
) -> Iterator[Check]:
    """Yield the checks of ``hasteward doctor`` for PostgreSQL: the login, the programs, and restores."""
    server = find_server(context, cluster, wanted)
    login = server.login
    yield Check("database", f"PostgreSQL {server.release.text} answers to {login.user}")
    yield check_programs(context, login.place, posixpath.join(login.programs, "pg_dump"))
    if not supports_restrict(server.client.number):
        text = f"psql {server.client.text} has no \\restrict, so a restore here needs --as-superuser"
        yield Check("restore", text, CheckStatus.WARNING, f"install a current psql in {login.place}")
    yield from restore_checks(context, login, usual_role_hosts(login))


def _directory_checks(context: EngineContext, where: Place, wanted: StandaloneSettings) -> Iterator[Check]:
    """Check that each directory can be backed up, and whether GNU tar is installed."""
    obstacles = {folder: measure(context, where, folder).obstacle for folder in wanted.path}
    all_empty = set(obstacles.values()) == {"empty"}
    for folder, obstacle in obstacles.items():
        # An empty directory can be saved as long as another directory has files.
        is_tolerable = obstacle == "empty" and not all_empty
        if not obstacle or (is_tolerable and folder in wanted.may_be_empty):
            yield Check("database", f"directory {folder} in {where} can be read")
        else:
            status = CheckStatus.WARNING if is_tolerable else CheckStatus.PROBLEM
            yield Check("database", f"directory {folder} in {where} {_OBSTACLE_TEXTS[obstacle]}", status)
    if find_tar(context, where).gnu:
        yield Check("programs", f"{where} has GNU tar")
    else:
        lost = "does not save ACLs, extended attributes, capabilities or sparse files"
        yield Check("programs", f"the tar in {where} {lost}", CheckStatus.WARNING, "install GNU tar there")
