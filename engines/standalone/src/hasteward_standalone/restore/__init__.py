"""Restores a database or directory, depending on ``--db-type``. Only what that needs is imported."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
)
from hasteward_standalone.collect import find_place
from hasteward_standalone.collect.connection.primary import find_server
from hasteward_standalone.collect.connection.servers import mongo_client, mysql_server
from hasteward_standalone.facts import check_superuser, parse_settings
from hasteward_standalone.facts.patterns import check_patterns
from hasteward_standalone.resources import DbType, saved_folders


def restore(
    context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
) -> RestoreOutcome:
    """Find the container, log in, restore beside the live data, and swap."""
    wanted = parse_settings(context.options, some_paths=True)
    check_superuser(wanted, as_superuser=options.as_superuser)
    if wanted.db_type is DbType.POSTGRES:
        from hasteward_standalone.restore import postgres

        databases = context.databases or tuple(source.manifest.catalog.get("databases", ()))
        postgres_server = find_server(replace(context, databases=databases), cluster, wanted)
        return postgres.restore(context, cluster, postgres_server, source, options)
    where = find_place(context, cluster, wanted)
    match wanted.db_type:
        case DbType.FILES:
            from hasteward_standalone.restore.files import run as files

            folders = sorted({*wanted.path, *saved_folders(source.manifest)})
            check_patterns("--exclude-path", wanted.exclude_path, folders)
            return files.restore(
                context,
                cluster,
                where,
                source,
                options,
                into=wanted.targets,
                include=wanted.include_path,
                exclude=wanted.exclude_path,
                ownership_by_name=wanted.ownership_by_name,
            )
        case DbType.MONGO:
            from hasteward_standalone.restore import mongo

            return mongo.restore(
                context, cluster, mongo_client(context, cluster, wanted, where), source, options
            )
        case DbType.MYSQL | DbType.MARIADB:
            from hasteward_sql import mysql

            server = mysql_server(context, cluster, wanted, where)
            return mysql.restore(context, cluster, server, source, options)
