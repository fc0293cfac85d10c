"""The variables of the client programs in our own environment, such as PGHOST. No process inherits them, so
each is honoured here, or named in a warning. One that names another server or user than the run would get is
refused.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Mapping
from pathlib import Path

from hasteward import EngineContext, HostRef, InvalidInput, Place, PodRef, Warned, capture
from hasteward_standalone.facts import Choice, choice
from hasteward_standalone.resources import DbType

#: variables that an option stands for; of two for one option, the later wins
_POSTGRESQL = {"PGHOST": "db_host", "PGPORT": "db_port", "PGUSER": "db_user", "PGPASSWORD": "secret_file"}
_MYSQL = {
    "MYSQL_UNIX_PORT": "db_host",
    "MYSQL_HOST": "db_host",
    "MARIADB_HOST": "db_host",
    "MYSQL_TCP_PORT": "db_port",
    "MYSQL_PWD": "secret_file",
}
#: the beginnings of those that libpq gets as they are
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
_DROPPED_MYSQL = ("MYSQL_HOME", "MARIADB_HOME", "MYSQL_GROUP_SUFFIX")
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
}
_CONNECTION = re.compile(rb"^\s*(?:!include|(?:loose[-_])?(?:host|port|socket|user)\s*=)", re.MULTILINE)


def inherit(context: EngineContext, wanted: Choice, where: Place) -> tuple[Choice, dict[str, str]]:
    """`wanted` with the variables in the place of missing options, and the other variables for the client.

    They count only for the client programs of this machine.
    """
    postgres = wanted.db_type is DbType.POSTGRES
    options, dropped = (_POSTGRESQL, _DROPPED_POSTGRESQL) if postgres else (_MYSQL, _DROPPED_MYSQL)
    names = [name for name, option in options.items() if not getattr(wanted, option)]
    names += [*dropped, *(name for name in sorted(os.environ) if postgres and name.startswith(_PASSED))]
    found = {name: os.environ[name] for name in names if os.environ.get(name)}
    if not found:
        return wanted, {}
    if isinstance(where, PodRef) or (where.prefix and wanted.container_login):
        _warn(context, f"{where}, which has its own environment", found)
        return wanted, {}
    if where.prefix:
        _check_unused(context, wanted, where, found)
        return wanted, {}
    if found.get("PGTARGETSESSIONATTRS") == "read-write":
        # Our reading sessions are read-only, so libpq would reject even the primary.
        found["PGTARGETSESSIONATTRS"] = "primary"
    given = {options[name]: found.pop(name) for name in names if name in found and _is_option(options, name)}
    unused = {name: found.pop(name) for name in dropped if name in found}
    _check_unused(context, wanted.model_copy(update=given), where, unused)
    if postgres and "," in given.get("db_host", ""):
        raise InvalidInput(
            "PGHOST lists several hosts", hint="give the list with --db-host", code="option.variable"
        )
    try:
        return choice({**wanted.model_dump(), **given}), found
    except InvalidInput as error:
        used = ", ".join(name for name in options if options[name] in given and os.environ.get(name))
        raise InvalidInput(f"{error.message} (taken from {used})", code="option.variable") from None


def options_in(variables: Mapping[str, str], kind: DbType) -> dict[str, str]:
    """Host, port and user, as far as the variables give them."""
    options = {DbType.POSTGRES: _POSTGRESQL, DbType.MONGO: {}}.get(kind, _MYSQL)
    return {
        options[name]: variables[name] for name in options if name in variables and _is_option(options, name)
    }


def _is_option(options: dict[str, str], name: str) -> bool:
    return options.get(name, "").startswith("db_")


def _check_unused(context: EngineContext, wanted: Choice, where: HostRef, ours: dict[str, str]) -> None:
    """Refuse, or warn of, the variables that do not reach the client programs."""
    theirs = {name: _value_in(context, where, name) for name in ours}
    lost = [name for name in ours if theirs[name] != ours[name]]
    if other := [name for name in lost if _names_another(wanted, name, ours[name], theirs[name])]:
        options = _POSTGRESQL | _MYSQL
        flags = [f"--{options[name].replace('_', '-')}" for name in other if name in options]
        raise InvalidInput(
            f"{', '.join(other)}: set here, but not passed on to the client programs in {where}, which may"
            " then use another server or user",
            hint=f"unset {' '.join(other)}   # and give {', '.join(flags) or 'options'} if needed",
            code="option.variable",
        )
    _warn(context, str(where), [name for name in lost if name != "PGUSER"])


def _value_in(context: EngineContext, where: HostRef, name: str) -> str:
    return os.fsdecode(capture(context, where, ["printenv", name]).stdout)[:-1] if where.prefix else ""


def _names_another(wanted: Choice, name: str, ours: str, theirs: str) -> bool:
    """Whether our value may name another server or user than the client gets with `theirs`."""
    if name == "PGUSER":
        return ours != wanted.user
    if name.endswith("_HOME"):
        try:
            return bool(_CONNECTION.search(Path(ours, "my.cnf").read_bytes()))
        except OSError:
            return False  # often it only says where the programs are installed
    if name == "PGHOSTADDR":
        theirs = theirs or wanted.db_host
    return name in _DEFAULTS and ours != theirs and not {ours, theirs} <= {"", *_DEFAULTS[name]}


def _warn(context: EngineContext, where: str, names: Collection[str]) -> None:
    if names:
        text = f"set here, but not used in {where}: {', '.join(names)}"
        context.reporter.emit(Warned("variable.unused", text))
