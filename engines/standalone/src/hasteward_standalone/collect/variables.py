"""The variables of the client programs in our own environment, such as PGHOST. No process inherits them, so
each is honoured or refused here: to drop one would lead to another server than the user means.
"""

from __future__ import annotations

import os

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
#: these would override the options, or the settings of our sessions
_REFUSED_POSTGRESQL = ("PGHOSTADDR", "PGSERVICE", "PGOPTIONS")
_REFUSED_MYSQL = ("MYSQL_HOME", "MARIADB_HOME", "MYSQL_GROUP_SUFFIX")


def inherit(context: EngineContext, wanted: Choice, where: Place) -> tuple[Choice, dict[str, str]]:
    """`wanted` with the variables in the place of missing options, and the other variables for the client.

    They count for the client programs of this machine. Behind a prefix they could name another server than
    the one there, so they are refused unless the prefix sets them too.
    """
    postgres = wanted.db_type is DbType.POSTGRES
    options, refused = (_POSTGRESQL, _REFUSED_POSTGRESQL) if postgres else (_MYSQL, _REFUSED_MYSQL)
    names = [name for name, option in options.items() if not getattr(wanted, option)]
    names += [*refused, *(name for name in sorted(os.environ) if postgres and name.startswith(_PASSED))]
    found = {name: os.environ[name] for name in names if os.environ.get(name)}
    if not found:
        return wanted, {}
    if isinstance(where, PodRef):
        text = f"set here, but not used in {where}, which has its own environment: {', '.join(found)}"
        context.reporter.emit(Warned("variable.unused", text))
        return wanted, {}
    if lost := [name for name in found if not _arrives(context, where, name, found[name], refused)]:
        flags = [f"--{options[name].replace('_', '-')}" for name in lost if name in options]
        raise InvalidInput(
            f"{', '.join(lost)}: set here, but not passed on to the client programs in {where}",
            hint=f"unset {' '.join(lost)}   # and give {', '.join(flags) or 'options'} if needed",
            code="option.variable",
        )
    if where.prefix:
        return wanted, {}
    given = {options[name]: found.pop(name) for name in names if name in found and _is_option(options, name)}
    try:
        return choice({**context.options, **given}), found
    except InvalidInput as error:
        used = ", ".join(name for name in options if options[name] in given and os.environ.get(name))
        raise InvalidInput(f"{error.message} (taken from {used})", code="option.variable") from None


def _is_option(options: dict[str, str], name: str) -> bool:
    return options.get(name, "").startswith("db_")


def _arrives(context: EngineContext, where: HostRef, name: str, value: str, refused: tuple[str, ...]) -> bool:
    if not where.prefix:
        return name not in refused
    return capture(context, where, ["printenv", name]).stdout == os.fsencode(f"{value}\n")
