"""Set up the official Kubernetes client. Importing this module loads it, which takes 0.3 s."""

from __future__ import annotations

from urllib.parse import unquote, urlsplit

import urllib3
from kubernetes.client import ApiClient, Configuration
from kubernetes.client.rest import is_socks_proxy_url

from hasteward_kubernetes.api.credentials import Credentials

#: with the client's default, five for each core, the operator's threads would often have to reconnect
_CONNECTIONS = 32


class ClientConfiguration(Configuration):
    """The client's configuration, with what it lacks: impersonation, and credentials that are renewed."""

    def __init__(self, host: str, ssl_ca_cert: str | None = None, *, proxy: str = "") -> None:
        """`proxy` is used as it is, whatever the environment says; "" is a direct connection."""
        super().__init__(
            host, ssl_ca_cert=ssl_ca_cert, proxy=proxy, no_proxy="", connection_pool_maxsize=_CONNECTIONS
        )
        self.keep_alive = True
        # The library would send a write twice, and follow a redirect to a server that is not ours.
        self.retries = False
        login = urlsplit(proxy).netloc.rpartition("@")[0]
        if login and not is_socks_proxy_url(proxy):
            self.proxy_headers = urllib3.make_headers(proxy_basic_auth=unquote(login))
        self.credentials = Credentials()
        #: the names and values of the Impersonate-* headers
        self.impersonation: tuple[tuple[str, str], ...] = ()


def api_client(configuration: ClientConfiguration) -> ApiClient:
    """Return a client whose pool has no certificates yet. The caller gives it a TLS context with them."""
    if not configuration.verify_ssl:
        # The kubeconfig disables the check explicitly, so a warning for each request is useless.
        urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    client = ApiClient(configuration)
    # The pool would load these files into the context again, over a certificate that was renewed.
    for option in ("ca_certs", "cert_file", "key_file"):
        client.rest_client.pool_manager.connection_pool_kw.pop(option, None)
    return client
