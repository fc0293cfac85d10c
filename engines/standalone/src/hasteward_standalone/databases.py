"""The table of the databases that this engine serves. The code for each is in its `folder`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from hasteward import DumpLayout, Feature


class DbType(StrEnum):
    """The values of ``--db-type``."""

    POSTGRES = "postgres"
    MYSQL = "mysql"
    MARIADB = "mariadb"
    MONGO = "mongo"
    FILES = "files"


#: Pairs of container variables for a user and its password, the superuser first. Without a variable for the
#: user, it is the default user. Alternative variables are separated by spaces.
LoginVariables = tuple[tuple[str, str], ...]


@dataclass(frozen=True, slots=True)
class Database:
    """What is known about a kind of database without importing its code."""

    title: str
    folder: str
    #: the file of a backup below ``<namespace>/<cluster>/``, and its format
    layout: DumpLayout
    default_user: str = ""
    default_port: int | None = None
    #: the names of its container images
    images: tuple[str, ...] = ()
    #: A variable that the official image sets itself, so images that are built on it have it too. Login
    #: variables prove nothing: an application has them as well.
    image_variable: str | None = None
    logins: LoginVariables = ()
    bitnami_logins: LoginVariables = ()


_MYSQL_LAYOUT = DumpLayout("mysqldump.sql", "mysql-sections-1", features=frozenset(Feature), saves_logs=True)
_MYSQL_LOGINS = (
    ("", "MARIADB_ROOT_PASSWORD"),
    ("", "MYSQL_ROOT_PASSWORD"),
    ("MARIADB_USER", "MARIADB_PASSWORD"),
    ("MYSQL_USER", "MYSQL_PASSWORD"),
)

DATABASES = {
    DbType.POSTGRES: Database(
        title="PostgreSQL",
        folder="postgres",
        layout=DumpLayout(
            "pgdumpall.sql",
            "postgresql-sections-2",
            features=frozenset(Feature),
            recovers=("time",),
            recovers_in_pods=False,
            saves_logs=True,
            has_base_backups=True,
        ),
        default_user="postgres",
        default_port=5432,
        images=("postgres", "postgresql"),
        image_variable="PG_MAJOR",
        logins=(("POSTGRES_USER", "POSTGRES_PASSWORD"),),
        bitnami_logins=(
            ("", "POSTGRESQL_POSTGRES_PASSWORD POSTGRES_POSTGRES_PASSWORD"),
            ("POSTGRESQL_USERNAME POSTGRES_USER POSTGRESQL_USER", "POSTGRESQL_PASSWORD POSTGRES_PASSWORD"),
        ),
    ),
    DbType.MARIADB: Database(
        title="MariaDB",
        folder="mysql",
        layout=_MYSQL_LAYOUT,
        default_user="root",
        default_port=3306,
        images=("mariadb",),
        image_variable="MARIADB_VERSION",
        logins=_MYSQL_LOGINS,
        bitnami_logins=(("MARIADB_ROOT_USER", "MARIADB_ROOT_PASSWORD"),),
    ),
    DbType.MYSQL: Database(
        title="MySQL",
        folder="mysql",
        layout=_MYSQL_LAYOUT,
        default_user="root",
        default_port=3306,
        images=("mysql",),
        image_variable="MYSQL_MAJOR",
        logins=_MYSQL_LOGINS,
        bitnami_logins=(("MYSQL_ROOT_USER", "MYSQL_ROOT_PASSWORD"),),
    ),
    DbType.MONGO: Database(
        title="MongoDB",
        folder="mongo",
        layout=DumpLayout(
            "mongodump.archive", "mongo-archive-1", features=frozenset(Feature) - {Feature.TABLE}, recovers=()
        ),
        default_user="root",
        default_port=27017,
        images=("mongo", "mongodb"),
        image_variable="MONGO_MAJOR",
        logins=(("MONGO_INITDB_ROOT_USERNAME", "MONGO_INITDB_ROOT_PASSWORD"),),
        bitnami_logins=(("MONGODB_ROOT_USER", "MONGODB_ROOT_PASSWORD"),),
    ),
    DbType.FILES: Database(
        title="Directory",
        folder="files",
        layout=DumpLayout(
            "files.tar",
            "tar-sections-1",
            tree_format="restic-tree-1",
            features=frozenset({Feature.FROM_CLUSTER}),
            recovers=(),
        ),
    ),
}
