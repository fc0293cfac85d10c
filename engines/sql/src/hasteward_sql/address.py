"""Where a server listens, as its client programs see it. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from hasteward import Place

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
    """What is empty is left to the client programs. `host` is a socket if it is a path. `ca`, and the
    client's `cert` and `key`, are files where the client programs run; without `key`, it is in `cert`.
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
        """Whether it names another machine, so that files beside the client programs are not the server's."""
        return bool(self.host) and not self.socket and self.host not in _LOOPBACK

    @property
    def text(self) -> str:
        """``db.example.com:5432``, ``[::1]:5432``, the socket, or a list of members."""
        ipv6 = self.host.count(":") > 1 and not {"/", ","} & set(self.host)
        host = f"[{self.host}]" if ipv6 else self.host
        return f"{host or 'localhost'}:{self.port}" if self.port else host

    def seen_from(self, place: Place) -> str:
        """The server's name in messages."""
        return f"{self.text} (from {place})" if self else str(place)
