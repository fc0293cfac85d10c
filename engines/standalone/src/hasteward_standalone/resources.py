"""The engine's options, and the backup layout that follows from them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward import DumpLayout, InvalidInput, Kind, OptionSpec, Value
from hasteward_standalone.databases import DATABASES, DbType

if TYPE_CHECKING:
    from hasteward import Manifest

#: the API group and the plural of the custom resource that declares a database without an operator
GROUP = "clinic.hasteward.prplanit.com"
PLURAL = "standalonedatabases"
MAX_TABLE_LOCK_SECONDS = 3600


def db_type(options: Mapping[str, Value]) -> DbType:
    """Return the value of ``--db-type``. Raise InvalidInput if it is missing."""
    given = options.get("db_type")
    if not given:
        raise InvalidInput(
            "--db-type is required", hint=f"give one of {', '.join(DbType)}", code="setting.missing"
        )
    return DbType(str(given))


LAYOUTS = {kind: DATABASES[kind].layout for kind in DbType}
DEFAULT_USERS = {kind: DATABASES[kind].default_user for kind in DbType}


def kind_of(options: Mapping[str, Value], stored_format: str) -> str:
    """Return the display name of the database, such as "PostgreSQL"; "" if it is unknown.

    Without ``--db-type`` the backup's format decides, which cannot tell MariaDB from MySQL.
    """
    if given := options.get("db_type"):
        return next((database.title for kind, database in DATABASES.items() if kind == given), "")
    return " or ".join(
        database.title for database in DATABASES.values() if database.layout.reads(stored_format)
    )


def folder_name(path: str) -> str:
    """Return the canonical name of a directory: its path without a trailing slash."""
    # "/" stays as it is.
    return path.rstrip("/") or path


def layout(options: Mapping[str, Value]) -> DumpLayout:
    """Return the backup layout for ``--db-type``; for files, with the selected and excluded paths."""
    kind = db_type(options)
    if kind is DbType.FILES:
        return replace(
            LAYOUTS[kind], selection=_paths(options, "path"), excluded=_paths(options, "exclude_path")
        )
    return LAYOUTS[kind]


def options_of(stored: DumpLayout) -> dict[str, Value]:
    """Return the options that a backup of this layout was made with, so that its id can imply them.

    `mysql` also stands for MariaDB. An unknown layout gives no options.
    """
    kind = next((kind for kind, known in LAYOUTS.items() if known.file == stored.file), None)
    if kind is DbType.FILES:
        return {"db_type": kind.value, "path": stored.selection, "exclude_path": stored.excluded}
    return {"db_type": kind.value} if kind else {}


def _paths(options: Mapping[str, Value], name: str) -> tuple[str, ...]:
    """Return the paths in the list option `name`, without trailing slashes."""
    given = options.get(name)
    return tuple(map(folder_name, given)) if isinstance(given, tuple | list) else ()


def is_postgres(options: Mapping[str, Value]) -> bool:
    """Return whether the options name PostgreSQL, whose WAL archive exists only if somebody wants it."""
    return options.get("db_type") == DbType.POSTGRES


def assigns_owner(options: Mapping[str, Value]) -> bool:
    """Return whether a restore accepts ``--owner``. Raise InvalidInput if ``--db-type`` is missing."""
    return db_type(options) is DbType.POSTGRES


def has_binlog_lock(options: Mapping[str, Value]) -> bool:
    """Return whether ``--binlog-lock`` is set, which serves only a point-in-time recovery."""
    return bool(options.get("binlog_lock"))


def is_local(options: Mapping[str, Value]) -> bool:
    """Return whether the client programs should run on this machine, even without ``--via``.

    They do if the options give ``--db-host``, wherever that host is, and name nothing in Kubernetes.
    """
    uses_kubernetes = any(options.get(name) for name in ("pod", "selector", "container", "secret_name"))
    return bool(options.get("db_host")) and not uses_kubernetes


def is_remote(options: Mapping[str, Value]) -> bool:
    """Return whether ``--db-host`` may name another machine: a list, or neither a socket nor loopback."""
    host = str(options.get("db_host") or "/")
    return "," in host or not (host.startswith("/") or host in {"localhost", "127.0.0.1", "::1"})


def saved_folders(manifest: Manifest) -> tuple[str, ...]:
    """Return the paths of the directories and single files in a backup."""
    # A backup is either a restic tree, or a stream with a tar section for each directory.
    if manifest.tree:
        return tuple(manifest.catalog["folders"])
    return tuple(folder_name(section.name) for section in manifest.sections if section.kind == "files")


OPTIONS = (
    OptionSpec(
        "db_type",
        "Type of database, or `files`.",
        Kind.CHOICE,
        choices=tuple(DbType),
        essential_for=("backup",),
    ),
    OptionSpec(
        "pod", "Name or app label of the pod, if it differs from the cluster name (-c).", metavar="NAME"
    ),
    OptionSpec(
        "selector",
        "Labels of the pods, such as application=spilo,cluster-name=shop. For postgres the primary among them"
        " is used; otherwise exactly one must be running.",
        metavar="LABELS",
    ),
    OptionSpec("container", "Container in the pod, if it has several.", metavar="NAME"),
    OptionSpec(
        "secret_name",
        "Kubernetes Secret with the database password; without one the local login is used.",
        metavar="NAME",
    ),
    OptionSpec("secret_key", "Key of the password in the Secret.", default="password", metavar="KEY"),
    OptionSpec("secret_file", "File on this machine that holds the database password.", metavar="FILE"),
    OptionSpec(
        "container_login",
        "Log in with the container's environment variables, such as POSTGRES_USER or MARIADB_ROOT_PASSWORD.",
        Kind.BOOLEAN,
        default=False,
    ),
    OptionSpec("db_user", "Database user; postgres or root if not given.", metavar="NAME"),
    OptionSpec(
        "auth_database",
        "Database to log in to. Default: admin for mongo, postgres for postgres.",
        metavar="NAME",
    ),
    OptionSpec(
        "db_host",
        "Host or socket of the database. The client programs run on this machine, unless you give --via or"
        " --pod. For postgres, you can list members as HOST[:PORT],HOST[:PORT], and the primary is used. For"
        " mongo, list them as [SET/]HOST:PORT,HOST:PORT.",
        metavar="HOST",
    ),
    OptionSpec("db_port", "Port of the database.", Kind.INTEGER, metavar="PORT"),
    OptionSpec(
        "primary_only",
        "For postgres: skip jobs and refuse backups on a standby. Use this if every member has a timer.",
        Kind.BOOLEAN,
        default=False,
    ),
    OptionSpec(
        "binlog_lock",
        "For a busy MySQL server: block writes for up to 2 seconds, if the backup cannot otherwise get the"
        " binlog position for point-in-time recovery.",
        Kind.BOOLEAN,
        default=False,
    ),
    OptionSpec(
        "table_lock_seconds",
        "For mariadb and mysql: how long writes to MyISAM, Aria and MEMORY tables may wait, so that"
        " these tables are dumped at the same moment as the others. Default: 10. 0 takes no lock.",
        Kind.INTEGER,
        metavar="SECONDS",
        maximum=MAX_TABLE_LOCK_SECONDS,
    ),
    OptionSpec(
        "db_tls",
        "TLS mode for --db-host: `require` encrypts, and `verify` also checks the certificate.",
        Kind.CHOICE,
        choices=("disable", "require", "verify"),
    ),
    OptionSpec(
        "db_ca",
        "CA certificate file, on the host where the client programs run. Implies --db-tls verify.",
        metavar="FILE",
    ),
    OptionSpec(
        "db_cert", "Client certificate file, on the host where the client programs run.", metavar="FILE"
    ),
    OptionSpec("db_key", "Key of the client certificate, if it is not in the same file.", metavar="FILE"),
    OptionSpec(
        "path",
        "Directory or file to back up with --db-type files; may be repeated.",
        Kind.LIST,
        metavar="PATH",
        essential_for=("backup",),
    ),
    OptionSpec(
        "exclude_path",
        "Leave out the files that match, such as cache or '*.log'; a restore leaves them where they are. May"
        " be repeated.",
        Kind.LIST,
        metavar="PATTERN",
    ),
    OptionSpec(
        "may_be_empty",
        "Back up this --path even if it has become empty, as an inbox may; may be repeated.",
        Kind.LIST,
        metavar="DIR",
    ),
    OptionSpec(
        "include_path",
        "Restore only the files that match; may be repeated.",
        Kind.LIST,
        metavar="PATTERN",
        in_file=False,
        in_environment=False,
        verbs=("restore", "undo", "get kept", "discard"),
        essential_for=("restore",),
    ),
    OptionSpec(
        "ownership_by_name",
        "Restore file ownership by user and group name, instead of by numeric id.",
        Kind.BOOLEAN,
        default=False,
        in_file=False,
        in_environment=False,
        verbs=("restore",),
    ),
    OptionSpec(
        "ownership_by_id",
        "Keep the numeric ids of the owners, even if they mean other users now, as a container needs.",
        Kind.BOOLEAN,
        default=False,
        in_file=False,
        in_environment=False,
        verbs=("restore",),
    ),
    OptionSpec(
        "into",
        "Restore files into this directory instead of their original location. For PostgreSQL, with --at:"
        " write a whole data directory there.",
        metavar="DIR",
        in_file=False,
        in_environment=False,
        verbs=("restore", "undo", "get kept", "discard"),
        essential_for=("restore",),
    ),
)
