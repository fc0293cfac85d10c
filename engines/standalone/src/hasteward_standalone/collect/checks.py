"""Checks for `doctor`: the same steps as a backup, up to the first byte."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from hasteward import (
    Check,
    ClusterRef,
    EngineContext,
    HastewardError,
    Place,
    Verdict,
    check_programs,
)
from hasteward_sql import mysql
from hasteward_sql.postgresql.collect.admission import usual_role_hosts
from hasteward_sql.postgresql.collect.checks import restore_checks
from hasteward_sql.postgresql.restore.replay import restricts
from hasteward_standalone.collect import place
from hasteward_standalone.collect.files import measure
from hasteward_standalone.collect.primary import find_server
from hasteward_standalone.collect.servers import mongo_client, mysql_server
from hasteward_standalone.collect.tar import find_tar
from hasteward_standalone.facts import Choice, choice
from hasteward_standalone.resources import DbType

_TROUBLES = {
    "absent": "does not exist",
    "swapping": "is half restored: a restore is running, or was interrupted",
    "empty": "is empty",
}


def checks(context: EngineContext, cluster: ClusterRef) -> tuple[Check, ...]:
    """Run the checks. The first failure ends the list and says why."""
    return tuple(_until_failure(context, cluster))


def _until_failure(context: EngineContext, cluster: ClusterRef) -> Iterator[Check]:
    try:
        yield from _steps(context, cluster)
    except HastewardError as error:
        yield Check.failed("database", error)


def _steps(context: EngineContext, cluster: ClusterRef) -> Iterator[Check]:
    wanted = choice(context.options)
    if wanted.db_type is DbType.POSTGRES:
        yield from _postgresql(context, cluster, wanted)
        return
    where = place(context, cluster, wanted)
    match wanted.db_type:
        case DbType.MYSQL | DbType.MARIADB:
            found = mysql_server(context, cluster, wanted, where)
            yield Check("database", f"{found.flavour} {found.version} answers to {found.user}")
            yield Check("programs", f"{where} has {found.client} and {found.dumper}")
            yield from mysql.restore_checks(context, found)
        case DbType.MONGO:
            from hasteward_standalone.collect.mongo.rights import check_restore

            client = mongo_client(context, cluster, wanted, where)
            listing = client.listing(context)
            yield Check("database", f"MongoDB {listing.version} answers in {client}")
            yield check_programs(context, where, "mongodump", "mongorestore")
            yield from filter(None, [check_restore(context, client, listing)])
        case DbType.FILES:
            yield from _files(context, where, wanted)


def _postgresql(context: EngineContext, cluster: ClusterRef, wanted: Choice) -> Iterator[Check]:
    server = find_server(context, cluster, wanted)
    login = server.login
    yield Check("database", f"PostgreSQL {server.release.text} answers to {login.user}")
    yield check_programs(context, login.place, posixpath.join(login.programs, "pg_dump"))
    if not restricts(server.client.number):
        text = f"psql {server.client.text} has no \\restrict, so a restore here needs --as-superuser"
        yield Check("restore", text, Verdict.WARNING, f"install a current psql in {login.place}")
    yield from restore_checks(context, login, usual_role_hosts(login))


def _files(context: EngineContext, where: Place, wanted: Choice) -> Iterator[Check]:
    troubles = {folder: measure(context, where, folder)[1] for folder in wanted.path}
    all_empty = set(troubles.values()) == {"empty"}
    for folder, trouble in troubles.items():
        if trouble and not (trouble == "empty" and folder in wanted.may_be_empty and not all_empty):
            verdict = Verdict.WARNING if trouble == "empty" and not all_empty else Verdict.PROBLEM
            yield Check("database", f"directory {folder} in {where} {_TROUBLES[trouble]}", verdict)
        else:
            yield Check("database", f"directory {folder} in {where} can be read")
    if find_tar(context, where).gnu:
        yield Check("programs", f"{where} has GNU tar")
    else:
        lost = "does not save ACLs, extended attributes, capabilities or sparse files"
        yield Check("programs", f"the tar in {where} {lost}", Verdict.WARNING, "install GNU tar there")
