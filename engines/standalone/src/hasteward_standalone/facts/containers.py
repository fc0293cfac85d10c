"""What a container holds, and how its variables log in. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping

from hasteward import Container, ContainerUse, InvalidInput, Value
from hasteward_standalone.facts import choice
from hasteward_standalone.resources import USERS, DbType

#: Variables that the official images set themselves, so images that are built on them have them too. Those of
#: a login say nothing: an application has them as well.
_MARKS = {
    "PG_MAJOR": DbType.POSTGRES,
    "MARIADB_VERSION": DbType.MARIADB,
    "MYSQL_MAJOR": DbType.MYSQL,
    "MONGO_MAJOR": DbType.MONGO,
}
_IMAGES = {
    "postgres": DbType.POSTGRES,
    "postgresql": DbType.POSTGRES,
    "mariadb": DbType.MARIADB,
    "mysql": DbType.MYSQL,
    "mongo": DbType.MONGO,
    "mongodb": DbType.MONGO,
}
_LABELS = frozenset(
    {"db-type", "db-user", "db-port", "auth-database", "paths", "exclude-paths", "may-be-empty"}
)
_MYSQL = (
    ("", "MARIADB_ROOT_PASSWORD"),
    ("", "MYSQL_ROOT_PASSWORD"),
    ("MARIADB_USER", "MARIADB_PASSWORD"),
    ("MYSQL_USER", "MYSQL_PASSWORD"),
)
RANDOM = ("MARIADB_RANDOM_ROOT_PASSWORD", "MYSQL_RANDOM_ROOT_PASSWORD")
#: the variables for a user and its password; without the first, it is the usual superuser
LOGINS = {
    DbType.POSTGRES: (("POSTGRES_USER", "POSTGRES_PASSWORD"),),
    DbType.MARIADB: _MYSQL,
    DbType.MYSQL: _MYSQL,
    DbType.MONGO: (("MONGO_INITDB_ROOT_USERNAME", "MONGO_INITDB_ROOT_PASSWORD"),),
}
#: Bitnami's images: the names for a user and for its password, the superuser first
_BITNAMI = {
    DbType.POSTGRES: (
        ("", "POSTGRESQL_POSTGRES_PASSWORD POSTGRES_POSTGRES_PASSWORD"),
        ("POSTGRESQL_USERNAME POSTGRES_USER POSTGRESQL_USER", "POSTGRESQL_PASSWORD POSTGRES_PASSWORD"),
    ),
    DbType.MARIADB: (("MARIADB_ROOT_USER", "MARIADB_ROOT_PASSWORD"),),
    DbType.MYSQL: (("MYSQL_ROOT_USER", "MYSQL_ROOT_PASSWORD"),),
    DbType.MONGO: (("MONGODB_ROOT_USER", "MONGODB_ROOT_PASSWORD"),),
}
#: all of them set it; in other images, the same names may be those of a user with fewer rights
_OF_BITNAMI = "BITNAMI_APP_NAME"


def use_of(container: Container) -> ContainerUse | None:
    """Its database, or else its named volumes. Raises InvalidInput for a label that is wrong."""
    kind = _kind(container)
    excluded = container.items("exclude-paths")
    volumes = tuple(path for path in _outermost(container.volumes) if path not in excluded)
    paths = container.items("paths") or (volumes if kind is DbType.FILES else ())
    # a mount outside of the paths is named only so that it is not missed, and is no pattern
    inside = tuple(f"{path.rstrip('/')}/" for path in paths)
    patterns = tuple(path for path in excluded if path not in container.mounts or path.startswith(inside))
    if kind is DbType.FILES and not paths:
        return None
    port = container.label("db-port")
    if not re.fullmatch("[0-9]{0,5}", port):
        raise InvalidInput(f"the label db-port is {port!r}, not a number", code="option.invalid")
    options: dict[str, Value] = {
        "db_type": kind.value,
        "container_login": kind is not DbType.FILES,
        "db_user": container.label("db-user"),
        "db_port": int(port) if port else None,
        "auth_database": container.label("auth-database"),
        "path": paths,
        "exclude_path": patterns,
        "may_be_empty": container.items("may-be-empty"),
    }
    choice(options)
    # only root can read every file, and give it its owner back
    user = "0" if kind is DbType.FILES else ""
    return ContainerUse(
        kind.value, options, kind is not DbType.FILES, _LABELS, user, frozenset({"secret_file"})
    )


def _kind(container: Container) -> DbType:
    if label := container.label("db-type"):
        if label.lower() not in set(DbType):
            raise InvalidInput(
                f"the label db-type is {label!r}",
                hint=f"give one of {', '.join(DbType)}",
                code="option.invalid",
            )
        return DbType(label.lower())
    marked = (kind for name, kind in _MARKS.items() if name in container.variables)
    image = container.image.partition("@")[0].rpartition("/")[2].partition(":")[0]
    return next(marked, _IMAGES.get(image, DbType.FILES))


def _outermost(paths: tuple[str, ...]) -> tuple[str, ...]:
    """A volume inside another is saved with that."""
    return tuple(one for one in paths if not any(one.startswith(f"{other}/") for other in paths))


def login_variables(kind: DbType) -> list[str]:
    """The names of the variables that `login_of` reads."""
    names = (name for pair in (*LOGINS[kind], *_BITNAMI[kind]) for name in " ".join(pair).split())
    return [*dict.fromkeys(names), *RANDOM, _OF_BITNAMI]


def login_of(kind: DbType, user: str, variables: Mapping[str, str]) -> tuple[str, str]:
    """User and password; "" for what the variables do not say. `user` is the one that was asked for, if any.

    The application's user sees less than root, so it is taken only if root's password is a random one.
    """
    for pair in _BITNAMI[kind] if variables.get(_OF_BITNAMI) else ():
        name, word = (next(filter(None, map(variables.get, names.split())), "") for names in pair)
        if word and user in {"", name or USERS[kind]}:
            return name or USERS[kind], word
    logins = [(variables.get(name) or USERS[kind], variables.get(word, "")) for name, word in LOGINS[kind]]
    if user:
        return user, next((word for name, word in logins if name == user and word), "")
    if not any(variables.get(name) for name in RANDOM):
        logins = [login for login in logins if login[0] == logins[0][0]]
    return next((login for login in logins if login[1]), (variables.get(LOGINS[kind][0][0], ""), ""))
