"""Where a server listens, as its client programs see it. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from hasteward import HostRef, Place

_LOOPBACK = ("localhost", "127.0.0.1", "::1")


class Tls(StrEnum):
    """The values of ``--db-tls``."""

    DISABLE = "disable"
    #: encrypted, whatever certificate the server shows
    REQUIRE = "require"
    #: encrypted, and the certificate is of a trusted CA and names the host
    VERIFY = "verify"


@dataclass(frozen=True, slots=True)
class Address:
    """Where and how the client programs connect. Empty fields are left to their defaults.

    `host` is a socket if it is a path. `ca`, and the client's `cert` and `key`, are files where the client
    programs run. If `key` is empty, the private key is in `cert`.
    """

    host: str = ""
    port: int = 0
    tls: Tls | None = None
    ca: str = ""
    cert: str = ""
    key: str = ""

    def __bool__(self) -> bool:
        return bool(self.host or self.port)

    @property
    def socket(self) -> bool:
        """Whether `host` is a Unix socket."""
        return self.host.startswith("/")

    @property
    def remote(self) -> bool:
        """Whether the server is on another machine, so that the client programs cannot see its files."""
        return bool(self.host) and not self.socket and self.host not in _LOOPBACK

    @property
    def text(self) -> str:
        """The address for display: ``db.example.com:5432``, ``[::1]:5432``, a socket, or a list of hosts."""
        ipv6 = self.host.count(":") > 1 and not {"/", ","} & set(self.host)
        host = f"[{self.host}]" if ipv6 else self.host
        return f"{host or 'localhost'}:{self.port}" if self.port else host

    def seen_from(self, place: Place) -> str:
        """Return the server's name for messages, with the `place` where the client programs run."""
        if self.socket and isinstance(place, HostRef) and place.is_local:
            return self.text
        return f"{self.text} (from {place})" if self else str(place)
