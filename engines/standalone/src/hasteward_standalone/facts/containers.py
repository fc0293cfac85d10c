"""What a container holds, and how its variables log in. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping

from hasteward import Container, ContainerUse, InvalidInput, Value
from hasteward_standalone.databases import DATABASES, DbType
from hasteward_standalone.facts.settings import parse_settings
from hasteward_standalone.resources import DEFAULT_USERS

_LABELS = frozenset(
    {
        "db-type",
        "db-user",
        "db-port",
        "auth-database",
        "paths",
        "exclude-paths",
        "may-be-empty",
        "binlog-lock",
        "table-lock-seconds",
    }
)
RANDOM_PASSWORD_VARIABLES = ("MARIADB_RANDOM_ROOT_PASSWORD", "MYSQL_RANDOM_ROOT_PASSWORD")
#: Every Bitnami image sets it. In other images, the same variables may name a user with fewer privileges.
_BITNAMI_MARKER = "BITNAMI_APP_NAME"


def use_of(container: Container) -> ContainerUse | None:
    """Return how to back up a container: its database, or else its mounts; None if it has neither.

    Raise InvalidInput for an invalid label.
    """
    kind = _detect_db_type(container)
    excluded = container.items("exclude-paths")
    volumes = [path for path in _outermost(container.volumes) if path not in excluded]
    other_mounts = [path for path in container.mounts if path not in {*container.volumes, *excluded}]
    mounts = _outermost(tuple(sorted((*volumes, *other_mounts))))
    paths = container.items("paths") or (mounts if kind is DbType.FILES else ())
    # Excluding a mount outside the saved paths only says that it needs no backup, so it gives no pattern.
    inside = tuple(f"{path.rstrip('/')}/" for path in paths)
    mounted = {*container.mounts, *container.data_files}
    patterns = tuple(path for path in excluded if path not in mounted or path.startswith(inside))
    if kind is DbType.FILES and not paths:
        return None
    port = container.label("db-port")
    if not re.fullmatch("[0-9]{0,5}", port):
        raise InvalidInput(f"the label db-port is {port!r}, not a number", code="option.invalid")
    binlog_lock = container.label("binlog-lock").lower()
    if binlog_lock not in {"", "true", "false"}:
        raise InvalidInput(
            f"the label binlog-lock is {binlog_lock!r}, not true or false", code="option.invalid"
        )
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
    if binlog_lock == "true":
        options["binlog_lock"] = True
    if seconds := container.label("table-lock-seconds"):
        if not re.fullmatch("[0-9]{1,9}", seconds):
            raise InvalidInput(
                f"the label table-lock-seconds is {seconds!r}, not a number", code="option.invalid"
            )
        options["table_lock_seconds"] = int(seconds)
    parse_settings(options)  # only to validate them
    # only root can read every file, and give it its owner back
    user = "0" if kind is DbType.FILES else ""
    # A database logs in with its container's own variables, so it does not inherit a global secret_file.
    return ContainerUse(
        kind.value, options, kind is not DbType.FILES, _LABELS, user, frozenset({"secret_file"})
    )


def _detect_db_type(container: Container) -> DbType:
    """Return what runs in a container, by its db-type label, its variables or its image name, in this order.

    A container that is not recognised as a database is backed up as files.
    """
    if label := container.label("db-type"):
        if label.lower() not in set(DbType):
            raise InvalidInput(
                f"the label db-type is {label!r}",
                hint=f"give one of {', '.join(DbType)}",
                code="option.invalid",
            )
        return DbType(label.lower())
    marked = (kind for kind, database in DATABASES.items() if database.image_variable in container.variables)
    image = container.image.partition("@")[0].rpartition("/")[2].partition(":")[0]
    named = (kind for kind, database in DATABASES.items() if image in database.images)
    return next(marked, None) or next(named, DbType.FILES)


def _outermost(paths: tuple[str, ...]) -> tuple[str, ...]:
    """Return the paths that are not inside another. A nested volume is saved with the volume around it."""
    return tuple(path for path in paths if not any(path.startswith(f"{other}/") for other in paths))


def login_variables(kind: DbType) -> list[str]:
    """Return the names of the container variables that can hold the login for this kind of database."""
    names = []
    for user_variables, password_variables in (*DATABASES[kind].logins, *DATABASES[kind].bitnami_logins):
        names += user_variables.split() + password_variables.split()
    return [*dict.fromkeys(names), *RANDOM_PASSWORD_VARIABLES, _BITNAMI_MARKER]


def login_of(kind: DbType, user: str, variables: Mapping[str, str]) -> tuple[str, str]:
    """Return the user and the password that a container's variables give; "" for what they do not say.

    `user` is the requested user, or "". The application's user sees less than root, so it is chosen only if
    root's password is random.
    """
    bitnami_logins = DATABASES[kind].bitnami_logins if variables.get(_BITNAMI_MARKER) else ()
    for user_variables, password_variables in bitnami_logins:
        name = _first_value(variables, user_variables) or DEFAULT_USERS[kind]
        password = _first_value(variables, password_variables)
        if password and user in {"", name}:
            return name, password
    logins = [
        (variables.get(user_variable) or DEFAULT_USERS[kind], variables.get(password_variable, ""))
        for user_variable, password_variable in DATABASES[kind].logins
    ]
    superuser, _ = logins[0]
    takes_any_user = not user and any(variables.get(name) for name in RANDOM_PASSWORD_VARIABLES)
    for name, password in logins:
        if password and (takes_any_user or name == (user or superuser)):
            return name, password
    superuser_variable, _ = DATABASES[kind].logins[0]
    return user or variables.get(superuser_variable, ""), ""


def _first_value(variables: Mapping[str, str], names: str) -> str:
    """Return the value of the first variable in the space-separated `names` that is not empty, or ""."""
    for name in names.split():
        if value := variables.get(name):
            return value
    return ""
