"""Finds the database servers of this machine by the Unix sockets on which they listen.

That works for every distribution and needs no login. Servers in containers have their own list of sockets.
"""

from __future__ import annotations

import os
import pwd
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

from hasteward import LocalCluster, Value
from hasteward_standalone.resources import DbType

#: a line of /proc/net/unix with the flag of a listening socket, and its path
_LISTENING = re.compile(r"^\S+ \S+ \S+ 00010000 \S+ \S+ +\d+ (/.*)$", re.MULTILINE)
_POSTGRESQL = re.compile(r"\.s\.PGSQL\.(\d+)")
#: mysqlx.sock is the same server with another protocol
_MYSQL = re.compile(r"(?:mysql(?!x)d?|mariadbd?)(.*)\.sock")
_MONGO = re.compile(r"mongodb-(\d+)\.sock")
_FIRST_PERSON = 1000


def survey(directories: tuple[str, ...]) -> tuple[LocalCluster, ...]:
    """The running servers, then one cluster for each directory."""
    servers: dict[object, LocalCluster] = {}
    for socket, owner in _sockets():
        if found := _server(socket, owner):
            # PostgreSQL may listen in several directories; its lock files name the one process
            servers.setdefault(_postmaster(socket) or socket, found)
    files = (
        LocalCluster(one, f"The directory {one}", {"db_type": DbType.FILES.value, "path": (one,)})
        for one in directories
    )
    return (*servers.values(), *files)


def _sockets() -> Iterator[tuple[Path, str]]:
    """The sockets of system accounts and our own, each with its owner. Anybody can listen in /tmp, so those
    of other people are left out.
    """
    listed = Path("/proc/net/unix").read_text(encoding="utf-8", errors="replace")
    for socket in map(Path, sorted(set(_LISTENING.findall(listed)))):
        try:
            uid = socket.stat().st_uid
            owner = pwd.getpwuid(uid).pw_name
        except (OSError, KeyError):
            continue  # of a container that shares our network
        if uid < _FIRST_PERSON or uid == os.geteuid():
            yield socket, owner


def _postmaster(socket: Path) -> str:
    """The process id in PostgreSQL's lock file; "" if there is none, or we may not read it."""
    try:
        return Path(f"{socket}.lock").read_text(encoding="utf-8", errors="replace").partition("\n")[0]
    except OSError:
        return ""


def _server(socket: Path, owner: str) -> LocalCluster | None:
    options: dict[str, Value]
    # PgBouncer names its socket alike, but has no lock file
    if (found := _POSTGRESQL.fullmatch(socket.name)) and Path(f"{socket}.lock").exists():
        port = int(found[1])
        options = {"db_type": DbType.POSTGRES.value, "db_host": str(socket.parent), "db_port": port}
        if owner != "postgres":
            options["db_user"] = owner
        # the peer login is that of the server's own account
        prefix = ("runuser", "-u", owner, "--") if os.geteuid() == 0 else ()
        name = f"postgresql-{port}".removesuffix("-5432")
        return LocalCluster(name, f"PostgreSQL on port {port}", options, prefix)
    if found := _MYSQL.fullmatch(socket.name):
        kind, title = (DbType.MARIADB, "MariaDB") if shutil.which("mariadb") else (DbType.MYSQL, "MySQL")
        options = {"db_type": kind.value, "db_host": str(socket)}
        return LocalCluster(f"{kind}{found[1]}", f"{title} at {socket}", options)
    if found := _MONGO.fullmatch(socket.name):
        port = int(found[1])
        options = {"db_type": DbType.MONGO.value, "db_host": "127.0.0.1", "db_port": port}
        return LocalCluster(f"mongodb-{port}".removesuffix("-27017"), f"MongoDB on port {port}", options)
    return None
