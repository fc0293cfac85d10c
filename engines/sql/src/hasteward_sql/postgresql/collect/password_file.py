"""Takes a login's password from a password file (.pgpass) whose lines name single databases.

libpq then has no password for any other database, such as the one that a restore loads into. But a password
belongs to a role, so it holds for all of that server's databases. From here on it is passed like any other.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace

from hasteward import EngineContext, capture
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.facts.encoding import decoded

_READ = 'exec cat -- "${PGPASSFILE:-$HOME/.pgpass}"'
_FIELD = r"((?:\\.|[^\\:])*)"
_LINE = re.compile(":".join([_FIELD] * 5))
#: libpq names the server that has asked, wherever its address came from; before version 14 it does not.
_ASKING_SERVER = re.compile(
    r'server (?:at "(?P<host>[^"]+)"[^\n]*?, port (?P<port>\d+)'
    r'|on socket "(?P<folder>[^"]+)/\.s\.PGSQL\.(?P<socket_port>\d+)")'
    " failed: fe_sendauth: no password supplied"
)
#: libpq ignores such a file
_UNSAFE_FILE = "has group or world access"
#: "localhost" also stands for the default socket, which is in one of these folders
_DEFAULT_SOCKETS = ("/var/run/postgresql", "/run/postgresql", "/tmp")  # noqa: S108  only compared
_ANY = "*"


@dataclass(frozen=True, slots=True)
class PasswordLine:
    """A line of a password file. All fields but the password can be ``*``."""

    host: str
    port: str
    database: str
    user: str
    password: str = field(repr=False)


def parse_lines(text: str) -> Iterator[PasswordLine]:
    """Yield the lines of a password file, without their escapes."""
    for line in text.split("\n"):
        fields = _LINE.match(line.removesuffix("\r"))
        if fields and not line.startswith("#"):
            yield PasswordLine(*(re.sub(r"\\(.)", r"\1", value) for value in fields.groups()))


def read_lines(context: EngineContext, login: Login) -> list[PasswordLine]:
    """Return the lines for the user of `login` that name a single database."""
    answer = capture(context, login.place, ["env", *login.variables, "sh", "-c", _READ])
    lines = parse_lines(decoded(answer.stdout))
    return [line for line in lines if line.user in {login.user, _ANY} and line.database != _ANY]


def with_saved_password(
    login: Login, lines: Sequence[PasswordLine], failure: str, preferred: Sequence[str]
) -> Login | None:
    """Return `login` with the password that `lines` have for the server which asked for one in a `failure`.

    Returns None if no line is for that server: a password is never sent to another one. Lines may be out of
    date, so those of the `preferred` databases win, in that order.
    """
    server = _ASKING_SERVER.search(failure)
    if server is None or _UNSAFE_FILE in failure:
        return None
    hosts = {server["host"] or server["folder"], _ANY}
    if server["folder"] in _DEFAULT_SOCKETS:
        hosts.add("localhost")
    ports = {server["port"] or server["socket_port"], _ANY}
    matching = [line for line in lines if line.host in hosts and line.port in ports and line.password]
    best = min(matching, key=lambda line: [*preferred, line.database].index(line.database), default=None)
    return replace(login, password=best.password) if best else None
