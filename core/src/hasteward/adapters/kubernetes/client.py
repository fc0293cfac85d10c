"""The settings of a connection to the API server, and the connection pool that follows them.

The official client has both, but importing it loads 300 modules, which takes longer than a triage.
"""

from __future__ import annotations

import socket
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import unquote, urlsplit

import urllib3

#: a dead peer is detected after about two minutes, even if nothing is sent
KEEPALIVE = (
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 30),
    (socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 15),
    (socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 8),
    (socket.IPPROTO_TCP, socket.TCP_NODELAY, 1),
)
SOCKS_SCHEMES = frozenset({"socks4", "socks4a", "socks5", "socks5h"})
#: the size of the connection pool; larger than the number of the operator's threads
_CONNECTIONS = 32


@dataclass(slots=True)
class ApiConnection:
    """How to connect to the API server at the URL `host`. Certificates and keys are paths."""

    host: str
    ssl_ca_cert: str | None = None
    verify_ssl: bool = True
    tls_server_name: str | None = None
    #: a credential plugin may replace the client certificate and its key at any time
    cert_file: str | None = None
    key_file: str | None = None
    #: returns the Authorization header; called before every request, because tokens expire
    authorization: Callable[[], str] | None = None
    #: the names and values of the Impersonate-* headers
    impersonation: tuple[tuple[str, str], ...] = ()
    #: the URL of the proxy, which may have a password; "" for a direct connection
    proxy: str = field(default="", repr=False)


def connection_pool(connection: ApiConnection) -> urllib3.PoolManager:
    """Return a pool for requests to the API server. The caller adds the TLS context, which may change."""
    if not connection.verify_ssl:
        # The kubeconfig disables the check explicitly, so a warning for each request is useless.
        urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    options: dict[str, Any] = {
        "cert_reqs": "CERT_REQUIRED" if connection.verify_ssl else "CERT_NONE",
        "server_hostname": connection.tls_server_name,
        "socket_options": list(KEEPALIVE),
        "maxsize": _CONNECTIONS,
    }
    if not connection.proxy:
        return urllib3.PoolManager(**options)
    proxy = urlsplit(connection.proxy)
    if proxy.scheme in SOCKS_SCHEMES:
        from urllib3.contrib.socks import SOCKSProxyManager  # needs PySocks, which is optional

        return SOCKSProxyManager(connection.proxy, **options)
    if login := proxy.netloc.rpartition("@")[0]:
        options["proxy_headers"] = urllib3.make_headers(proxy_basic_auth=unquote(login))
    return urllib3.ProxyManager(connection.proxy, **options)
