"""How a server is reached from its own machine, as its jobs and its loopback foreign servers do. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from hasteward_sql.postgresql.facts.quoting import setting_items

#: The settings from which an `Address` is made. pg_settings omits those that the login may not read.
ADDRESS: Final = """(SELECT json_object_agg(name, setting) FROM pg_settings
 WHERE name IN ('port', 'listen_addresses', 'unix_socket_directories', 'cron.host'))"""
DEFAULT_PORT: Final = "5432"
_LOOPBACK = frozenset({"localhost", "127.0.0.1", "::1"})
_EVERYWHERE = frozenset({"*", "0.0.0.0", "::"})  # noqa: S104  only compared
#: where libpq looks for a socket if it is given no host, depending on the build
_DEFAULT_SOCKETS = frozenset({"/var/run/postgresql", "/run/postgresql", "/tmp"})  # noqa: S108  only compared


@dataclass(frozen=True, slots=True)
class Address:
    """A server's `port`, the `hosts` on which it listens, and the folders of its `sockets`.

    `sockets` is None if the login may not read them. `cron_host` is the host that pg_cron gives to new jobs.
    """

    port: str = DEFAULT_PORT
    hosts: tuple[str, ...] = ()
    sockets: tuple[str, ...] | None = None
    cron_host: str = ""

    @classmethod
    def of(cls, settings: Mapping[str, str]) -> Address:
        """Return the address in the answer to `ADDRESS`."""
        sockets = settings.get("unix_socket_directories")
        return cls(
            port=settings.get("port", DEFAULT_PORT),
            hosts=tuple(host.strip() for host in settings.get("listen_addresses", "").split(",") if host),
            sockets=None if sockets is None else tuple(path.rstrip("/") for path in setting_items(sockets)),
            cron_host=settings.get("cron.host", ""),
        )

    def answers_at(self, host: str) -> bool:
        """Return whether a client on the server's machine reaches it under `host`, which "" leaves open."""
        if not host:
            return self.sockets is None or bool(_DEFAULT_SOCKETS.intersection(self.sockets))
        if host in {*self.hosts, self.cron_host} or host.rstrip("/") in (self.sockets or ()):
            return True
        return host in _LOOPBACK and bool((_LOOPBACK | _EVERYWHERE).intersection(self.hosts))

    def host_instead_of(self, host: str) -> str:
        """Return `host` if it leads to this server. Otherwise return one that does, at best of its kind."""
        if self.answers_at(host):
            return host
        sockets = list(self.sockets or ())
        names = ["localhost" if name in _EVERYWHERE else name for name in self.hosts]
        candidates = sockets + names if _is_socket(host) else names + sockets
        return candidates[0] if candidates else host


@dataclass(frozen=True, slots=True)
class Move:
    """The address of the dumped server, and of the one that it is restored into.

    `old` is None if the backup has not recorded it. pg_cron aims every job that it schedules at its own
    server, so each local job is then moved, but no foreign server.
    """

    old: Address | None
    new: Address

    def was_own(self, host: str, port: str) -> bool:
        """Return whether `host` and `port` led from the dumped server to itself."""
        if self.old is None:
            return host in _LOOPBACK or _is_socket(host)
        return port == self.old.port and (self.old.answers_at(host) or host == "localhost")


def _is_socket(host: str) -> bool:
    return not host or host.startswith("/")
