"""Handles the client programs' variables in hasteward's own environment, such as PGHOST.

No child process inherits them, so each variable is either applied here or named in a warning. An unused
variable that names another server or user than the run would get is refused.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping
from pathlib import Path

from hasteward import EngineContext, HostRef, InvalidInput, Place, PodRef, Warned, capture, located
from hasteward_standalone.databases import DbType
from hasteward_standalone.facts.settings import StandaloneSettings, parse_settings

#: variables that an option stands for; of two for one option, the later wins
_POSTGRESQL = {"PGHOST": "db_host", "PGPORT": "db_port", "PGUSER": "db_user", "PGPASSWORD": "secret_file"}
_MYSQL = {
    "MYSQL_UNIX_PORT": "db_host",
    "MYSQL_HOST": "db_host",
    "MARIADB_HOST": "db_host",
    "MYSQL_TCP_PORT": "db_port",
    "MYSQL_PWD": "secret_file",
}
#: the prefixes of the variables that are passed to libpq unchanged
_PASSED = (
    "PGSSL",
    "PGGSS",
    "PGREQUIRE",
    "PGPASSFILE",
    "PGDATABASE",
    "PGCHANNELBINDING",
    "PGKRBSRVNAME",
    "PGTARGETSESSIONATTRS",
)
#: never passed on: they would override the options, or the settings of our sessions
_DROPPED_POSTGRESQL = ("PGHOSTADDR", "PGSERVICE", "PGOPTIONS")
_DROPPED_MYSQL = ("MYSQL_HOME", "MARIADB_HOME", "MYSQL_GROUP_SUFFIX", "MARIADB_GROUP_SUFFIX")
_LOCAL = ("localhost", "127.0.0.1", "::1")
#: the variables that can name a server, and their values for the one that a client finds without them
_DEFAULTS = {
    "PGHOST": (*_LOCAL, "/run/postgresql", "/var/run/postgresql"),
    "PGHOSTADDR": _LOCAL,
    "PGPORT": ("5432",),
    "PGSERVICE": (),
    "MYSQL_UNIX_PORT": ("/run/mysqld/mysqld.sock", "/var/run/mysqld/mysqld.sock"),
    "MYSQL_HOST": _LOCAL,
    "MARIADB_HOST": _LOCAL,
    "MYSQL_TCP_PORT": ("3306",),
    "MYSQL_GROUP_SUFFIX": (),
    "MARIADB_GROUP_SUFFIX": (),
}
_CONNECTION = re.compile(rb"^\s*(?:[!?]include|(?:loose[-_])?(?:host|port|socket|user)\s*=)", re.MULTILINE)


def apply_environment(
    context: EngineContext, wanted: StandaloneSettings, where: Place
) -> tuple[StandaloneSettings, dict[str, str]]:
    """Fill missing options from variables such as PGHOST in our environment, which no client inherits.

    Return the completed options, and the other variables to pass to the client. The variables apply only to
    client programs that run directly on this machine. In a pod or behind a ``--via`` prefix they cause a
    warning, or InvalidInput if they name another server.
    """
    is_postgres = wanted.db_type is DbType.POSTGRES
    # `options` maps variables to options. The `dropped` variables would override ours, and are never passed
    # on.
    options, dropped = (_POSTGRESQL, _DROPPED_POSTGRESQL) if is_postgres else (_MYSQL, _DROPPED_MYSQL)
    names = [name for name, option in options.items() if not getattr(wanted, option)]
    names += dropped
    if is_postgres:
        names += [name for name in sorted(os.environ) if name.startswith(_PASSED)]
    variables = {name: os.environ[name] for name in names if os.environ.get(name)}
    if not variables:
        return wanted, {}
    if isinstance(where, PodRef) or (where.prefix and wanted.container_login):
        _warn_of_unused(context, f"{where}, which has its own environment", variables)
        return wanted, {}
    if where.prefix:
        _check_unused(context, wanted, where, variables)
        return wanted, {}
    if variables.get("PGTARGETSESSIONATTRS") == "read-write":
        # Our reading sessions are read-only, so libpq would reject even the primary.
        variables["PGTARGETSESSIONATTRS"] = "primary"
    given = {
        options[name]: variables.pop(name)
        for name in names
        if name in variables and _is_connection_variable(options, name)
    }
    unused = {name: variables.pop(name) for name in dropped if name in variables}
    _check_unused(context, wanted.model_copy(update=given), where, unused)
    if is_postgres and "," in given.get("db_host", ""):
        raise InvalidInput(
            "PGHOST lists several hosts", hint="give the list with --db-host", code="option.variable"
        )
    try:
        return parse_settings({**wanted.model_dump(), **given}), variables
    except InvalidInput as error:
        used = ", ".join(name for name in options if options[name] in given and os.environ.get(name))
        raise InvalidInput(f"{error.message} (taken from {used})", code="option.variable") from None


def options_in(variables: Mapping[str, str], kind: DbType) -> dict[str, str]:
    """Return the host, port and user options that these environment variables stand for."""
    options = {DbType.POSTGRES: _POSTGRESQL, DbType.MONGO: {}}.get(kind, _MYSQL)
    return {
        options[name]: variables[name]
        for name in options
        if name in variables and _is_connection_variable(options, name)
    }


def _is_connection_variable(options: dict[str, str], name: str) -> bool:
    """Return whether the variable `name` stands for the host, the port or the user.

    `options` maps variables to options: db_host, db_port, db_user, or secret_file for a password.
    """
    return options.get(name, "").startswith("db_")


def _check_unused(
    context: EngineContext, wanted: StandaloneSettings, where: HostRef, our_values: dict[str, str]
) -> None:
    """Warn of variables that are set here but do not reach the client programs.

    Raise InvalidInput instead if the client might then use another server or user than the variables name.
    """
    client_values = {name: _value_in(context, where, name) for name in our_values}
    lost = [name for name in our_values if client_values[name] != our_values[name]]
    if conflicting := [
        name for name in lost if _names_another(wanted, name, our_values[name], client_values[name])
    ]:
        options = _POSTGRESQL | _MYSQL
        flags = [f"--{options[name].replace('_', '-')}" for name in conflicting if name in options]
        raise InvalidInput(
            f"{', '.join(conflicting)}: set here, but not passed on to the client programs {located(where)},"
            " which may then use another server or user",
            hint=f"unset {' '.join(conflicting)}   # and give {', '.join(flags) or 'options'} if needed",
            code="option.variable",
        )
    # A PGUSER that has passed the check names the user that logs in anyway.
    _warn_of_unused(context, str(where), [name for name in lost if name != "PGUSER"])


def _value_in(context: EngineContext, where: HostRef, name: str) -> str:
    """Return the value that the environment variable `name` has for the client programs in `where`.

    Without a command prefix such as ``ssh HOST`` it is "", because our child processes do not inherit it.
    """
    return os.fsdecode(capture(context, where, ["printenv", name]).stdout)[:-1] if where.prefix else ""


def _names_another(wanted: StandaloneSettings, name: str, our_value: str, client_value: str) -> bool:
    """Return whether ignoring the environment variable `name` could lead to another server or user.

    `our_value` is what the user has set for hasteward, and `client_value` what the client program will see.
    """
    if name == "PGUSER":
        return our_value != wanted.user
    # MYSQL_HOME and MARIADB_HOME matter if the my.cnf there may set a host, port, socket or user.
    if name.endswith("_HOME"):
        try:
            return bool(_CONNECTION.search(Path(our_value, "my.cnf").read_bytes()))
        except OSError:
            return False  # often it only says where the programs are installed
    if name == "PGHOSTADDR":
        client_value = client_value or wanted.db_host
    # _DEFAULTS has the variables that can name a server, with the values that mean the default local server.
    if name not in _DEFAULTS or our_value == client_value:
        return False
    both_are_default = {our_value, client_value} <= {"", *_DEFAULTS[name]}
    return not both_are_default


def _warn_of_unused(context: EngineContext, where: str, names: Collection[str]) -> None:
    if names:
        text = f"set here, but not used {located(where)}: {', '.join(names)}"
        context.reporter.emit(Warned("variable.unused", f"{text}; give the values as flags"))
