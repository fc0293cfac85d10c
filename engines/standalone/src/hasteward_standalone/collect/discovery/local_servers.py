"""Finds the database servers of this machine by the Unix sockets on which they listen.

That works for every distribution and needs no login. Servers in containers have their own list of sockets.
"""

from __future__ import annotations

import os
import platform
import pwd
import re
import shutil
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from ipaddress import ip_address
from pathlib import Path

from hasteward import LocalCluster, Value
from hasteward_standalone.collect.connection.variables import options_in
from hasteward_standalone.databases import DATABASES, DbType
from hasteward_standalone.facts.members import parse_hosts
from hasteward_standalone.resources import LAYOUTS

#: Patroni passes its scope on the server's command line, which postmaster.opts records
_SCOPE = re.compile(r'"--cluster_name=([^"]+)"')

#: a line of /proc/net/unix with the flag of a listening socket, and its path
_LISTENING = re.compile(r"^\S+ \S+ \S+ 00010000 \S+ \S+ +\d+ (/.*)$", re.MULTILINE)
_POSTGRESQL = re.compile(r"\.s\.PGSQL\.(\d+)")
#: mysqlx.sock is the same server with another protocol
_MYSQL = re.compile(r"(?:mysql(?!x)d?|mariadbd?)(.*)\.sock")
_MONGO = re.compile(r"mongodb-(\d+)\.sock")
_FIRST_REGULAR_UID = 1000
_LOOPBACK = re.compile(r"|localhost|0\.0\.0\.0|127\.[\d.]+|::1")
_USUAL_MYSQL = re.compile(r"((/var)?/run/(mysqld?|mariadb)|/var/lib/mysql|/tmp)/(mysqld?|mariadbd?)\.sock")
#: where packages keep the settings of a server and its tools. MongoDB has only a file in /etc.
_CONFIG_DIRECTORIES = {
    DbType.POSTGRES: ("/etc/postgresql", "/etc/patroni", "/etc/pgbackrest"),
    DbType.MARIADB: ("/etc/mysql", "/etc/my.cnf.d"),
    DbType.MYSQL: ("/etc/mysql", "/etc/my.cnf.d"),
}


def survey(directories: tuple[str, ...]) -> tuple[LocalCluster, ...]:
    """Return the database servers that run on this machine, followed by one cluster for each directory."""
    servers: dict[str | Path, LocalCluster] = {}
    sockets: dict[str | Path, list[Path]] = {}
    for socket, owner in _sockets():
        if listener := _server_at(socket, owner):
            # PostgreSQL may listen in several directories; its lock files name the one process
            process = _postmaster_pid(socket) or socket
            servers.setdefault(process, replace(listener, socket=str(socket)))
            sockets.setdefault(process, []).append(socket)
    # `is_reached` tells whether a configured cluster connects to this server.
    kinds = [server.options["db_type"] for server in servers.values()]
    for process, server in servers.items():
        kind = DbType(str(server.options["db_type"]))
        servers[process] = replace(
            server,
            is_reached=partial(_is_reached, server, sockets[process], alone=kinds.count(kind) == 1),
            config_directories=tuple(filter(_can_be_saved, _CONFIG_DIRECTORIES.get(kind, ()))),
        )
    files = (
        LocalCluster(path, f"The directory {path}", {"db_type": DbType.FILES.value, "path": (path,)})
        for path in directories
    )
    return (*servers.values(), *files)


def _can_be_saved(directory: str) -> bool:
    """Return whether the directory has files, and this user can read all of them, as a backup must."""
    entries = [path for path in Path(directory).rglob("*") if not path.is_symlink()]
    return bool(entries) and all(os.access(path, os.R_OK) for path in entries)


def _is_this_machine(host: str) -> bool:
    """Return whether `host` is a name or an address of this machine, without asking a name server."""
    if _LOOPBACK.fullmatch(host) or host.partition(".")[0] == platform.node().partition(".")[0]:
        return True
    with suppress(OSError, ValueError):
        address = ip_address(host)
        if ":" in host:
            return f"{int(address):032x} " in Path("/proc/net/if_inet6").read_text(encoding="utf-8")
        return f"-- {address} /32 host LOCAL" in " ".join(
            Path("/proc/net/fib_trie").read_text(encoding="utf-8").split()
        )
    return False


def _is_reached(
    server: LocalCluster,
    sockets: Sequence[Path],
    options: Mapping[str, Value],
    prefix: Sequence[str],
    *,
    alone: bool,
) -> bool:
    """Return whether a cluster with these `options` and this command `prefix` connects to the local `server`.

    Variables such as PGHOST count too. `alone` means that no other server of its kind runs here, so clients
    find it by default.
    """
    kind = DbType(str(server.options["db_type"]))
    # MySQL and MariaDB share a layout, and count as one kind.
    if options.get("db_type") not in [alike for alike in DbType if LAYOUTS[alike] is LAYOUTS[kind]]:
        return False
    # Behind a prefix, only its own NAME=value words count, as in "env PGPORT=5433".
    variables = dict(word.split("=", 1) for word in prefix if "=" in word) if prefix else os.environ
    given = options_in(variables, kind) | {name: str(value) for name, value in options.items() if value}
    host = given.get("db_host", "")
    port = given.get("db_port", "")
    if kind is not DbType.POSTGRES or "," not in host:
        return _listens_at(server, sockets, host, port, alone=alone)
    try:
        members = parse_hosts(host, None)
    except ValueError:
        return False
    return any(
        _listens_at(server, sockets, member.host, str(member.port or port), alone=alone) for member in members
    )


def _listens_at(server: LocalCluster, sockets: Sequence[Path], host: str, port: str, *, alone: bool) -> bool:
    """Return whether `host` and `port` lead to the local `server`. Either is "" if it was not given.

    `alone` means that no other server of its kind runs on this machine.
    """
    kind = DbType(str(server.options["db_type"]))
    if host.startswith("/"):
        paths = {os.path.realpath(path) for socket in sockets for path in (socket, socket.parent)}
        is_own_socket = os.path.realpath(host) in paths
        # PostgreSQL servers can share a socket directory, so for them the port has to match too.
        if not is_own_socket or kind is not DbType.POSTGRES:
            return is_own_socket
    elif {",", "/"} & set(host):
        return True  # a replica set, whose members need not all be named
    elif not _is_this_machine(host):
        return False
    default_port = str(DATABASES[kind].default_port)
    if server_port := server.options.get("db_port"):
        return str(server_port) == (port or default_port) or (alone and not port)
    # MySQL's socket does not tell its port. Assume that only the server on the usual socket has the usual
    # port.
    has_default_socket = bool(_USUAL_MYSQL.fullmatch(server.socket))
    wants_default_port = port in {"", default_port}
    return alone or has_default_socket == wants_default_port


def _sockets() -> Iterator[tuple[Path, str]]:
    """Yield the listening Unix sockets of system accounts and of our own user, each with its owner's name.

    Anybody can listen in /tmp, so the sockets of other people are left out.
    """
    listed = Path("/proc/net/unix").read_text(encoding="utf-8", errors="replace")
    for socket in map(Path, sorted(set(_LISTENING.findall(listed)))):
        try:
            uid = socket.stat().st_uid
            owner = pwd.getpwuid(uid).pw_name
        except OSError, KeyError:
            continue  # of a container that shares our network
        if uid < _FIRST_REGULAR_UID or uid == os.geteuid():
            yield socket, owner


def _postmaster_pid(socket: Path) -> str:
    """Return the process id in the lock file of a PostgreSQL socket; "" if it is missing or unreadable."""
    try:
        return Path(f"{socket}.lock").read_text(encoding="utf-8", errors="replace").partition("\n")[0]
    except OSError:
        return ""


def _server_at(socket: Path, owner: str) -> LocalCluster | None:
    """Describe the database server behind a socket, judging by its name. Return None for other sockets."""
    options: dict[str, Value]
    # PgBouncer names its socket alike, but has no lock file
    match = _POSTGRESQL.fullmatch(socket.name)
    if match and Path(f"{socket}.lock").exists():
        port = int(match[1])
        options = {"db_type": DbType.POSTGRES.value, "db_host": str(socket.parent), "db_port": port}
        if owner != "postgres":
            options["db_user"] = owner
        # the peer login is that of the server's own account
        prefix = ("runuser", "-u", owner, "--") if os.geteuid() == 0 else ()
        name = f"postgresql-{port}".removesuffix("-5432")
        return as_patroni_member(LocalCluster(name, f"PostgreSQL on port {port}", options, prefix), socket)
    if match := _MYSQL.fullmatch(socket.name):
        kind, title = (DbType.MARIADB, "MariaDB") if shutil.which("mariadb") else (DbType.MYSQL, "MySQL")
        options = {"db_type": kind.value, "db_host": str(socket)}
        return LocalCluster(f"{kind}{match[1]}", f"{title} at {socket}", options)
    if match := _MONGO.fullmatch(socket.name):
        port = int(match[1])
        options = {"db_type": DbType.MONGO.value, "db_host": "127.0.0.1", "db_port": port}
        return LocalCluster(f"mongodb-{port}".removesuffix("-27017"), f"MongoDB on port {port}", options)
    return None


def as_patroni_member(server: LocalCluster, socket: Path) -> LocalCluster:
    """If Patroni runs the server, name it after its Patroni cluster; otherwise return it unchanged.

    All members then store backups under one name, and only the primary runs jobs. Unrelated clusters often
    have the same name (scope), so the namespace gets the last digits of the system identifier.
    """
    try:
        lock_lines = Path(f"{socket}.lock").read_text(encoding="utf-8", errors="replace").splitlines()
        data = Path(lock_lines[1])
        if not (data / "patroni.dynamic.json").exists():
            return server
        scope = _SCOPE.search((data / "postmaster.opts").read_text(encoding="utf-8", errors="replace"))
        system_id = int.from_bytes((data / "global/pg_control").read_bytes()[:8], sys.byteorder)
    except OSError, IndexError:
        return server
    if scope is None:
        return server
    return replace(
        server,
        name=scope[1],
        namespace=f"patroni-{str(system_id)[-6:]}",
        about=f"{server.about}, a member of the Patroni cluster {scope[1]}",
        options={**server.options, "primary_only": True},
    )
