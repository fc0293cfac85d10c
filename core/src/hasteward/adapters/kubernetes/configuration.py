"""Find the API server and our credentials as kubectl does: in kubeconfigs, or in the pod's service account.

The result is a configuration object of the official client, because we use its connection pool.
"""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from hasteward.adapters.kubernetes import kubeconfig as files
from hasteward.adapters.kubernetes.identity import (
    Authorization,
    TokenFile,
    authorization,
    file_or_data,
    impersonation,
)
from hasteward.adapters.kubernetes.kubeconfig import KubeconfigEntry, broken
from hasteward.domain.errors import InvalidInput

_SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_PROXIES = {"http": ("HTTP_PROXY", "http_proxy"), "https": ("HTTPS_PROXY", "https_proxy")}
_NO_PROXY = ("NO_PROXY", "no_proxy")
#: the size of the connection pool; larger than the number of the operator's threads
_CONNECTIONS = 32


@dataclass(frozen=True, slots=True)
class ClientAccess:
    """How to reach the cluster. `configuration` is an object of the official client; its `impersonation`
    attribute holds the headers for impersonation.

    `namespace` is the default namespace; `source` describes where the configuration comes from.
    """

    configuration: Any
    namespace: str
    source: str


def load(kubeconfig: Path | None = None, context: str | None = None) -> ClientAccess:
    """Read the given kubeconfig, else kubectl's default files, else the pod's service account.

    A `context` is searched for in kubeconfigs only. Raises InvalidInput (``kubeconfig.*``) if a file cannot
    be used, and DependencyError (``kubeconfig.exec_plugin``) if the credential plugin fails.
    """
    if kubeconfig is not None:
        if not kubeconfig.exists():
            raise InvalidInput(f"kubeconfig {kubeconfig} does not exist", code="kubeconfig.missing")
        merged = files.read([kubeconfig])
        if not merged.contexts and not merged.current:
            raise broken(kubeconfig, "it is empty")
        return _from_files(merged, str(kubeconfig), context)
    paths = os.environ.get("KUBECONFIG") or files.DEFAULT
    found = files.files(paths)
    merged = files.read(found)
    if context is None and not merged.current and os.environ.get("KUBERNETES_SERVICE_HOST"):
        return _in_cluster()
    if not found:
        raise InvalidInput(
            f"no Kubernetes cluster is configured: {paths} does not exist and this is not a pod",
            hint="give --kubeconfig or set KUBECONFIG",
            code="kubeconfig.missing",
        )
    return _from_files(merged, paths, context)


def _new() -> Any:
    """An empty configuration. The import takes half a second."""
    from kubernetes.client import Configuration

    return Configuration()


def _in_cluster() -> ClientAccess:
    port = os.environ.get("KUBERNETES_SERVICE_PORT") or "443"
    host = os.environ["KUBERNETES_SERVICE_HOST"]
    authority, token = _SERVICE_ACCOUNT / "ca.crt", TokenFile(_SERVICE_ACCOUNT / "token")
    try:
        token()
        authority.open("rb").close()
    except (InvalidInput, OSError) as error:
        why = error.message if isinstance(error, InvalidInput) else f"{authority}: {error.strerror}"
        raise InvalidInput(
            f"the service account of this pod cannot be used: {why}",
            hint="mount it (automountServiceAccountToken) or give --kubeconfig",
            code="kubeconfig.service_account",
        ) from None
    try:
        namespace = (_SERVICE_ACCOUNT / "namespace").read_text().strip()
    except OSError:
        namespace = ""
    configuration = _new()
    configuration.host = f"https://{f'[{host}]' if ':' in host else host}:{port}"
    configuration.ssl_ca_cert = str(authority)
    _set_token(configuration, token)
    _set_proxy(configuration, "")
    return ClientAccess(_finish(configuration), namespace or "default", "the service account of this pod")


def _from_files(merged: files.Merged, paths: str, context: str | None) -> ClientAccess:
    chosen = files.chosen(merged, paths, context)
    cluster, user = _named(merged.clusters, chosen, "cluster"), _named(merged.users, chosen, "user")
    if cluster is None:
        raise broken(paths, f"{chosen} names no cluster")
    configuration = _new()
    authority = file_or_data(cluster, "certificate-authority")
    configuration.verify_ssl = not cluster.flag("insecure-skip-tls-verify")
    configuration.ssl_ca_cert = authority
    configuration.tls_server_name = cluster.text("tls-server-name") or None
    if user is not None:
        configuration.cert_file = file_or_data(user, "client-certificate")
        configuration.key_file = file_or_data(user, "client-key")
    secure = bool(authority or configuration.cert_file or not configuration.verify_ssl)
    configuration.host = _address(cluster, paths, secure=secure)
    _set_proxy(configuration, cluster.text("proxy-url"))
    if user is not None:
        _set_credentials(configuration, user, cluster)
    namespace = chosen.text("namespace") or "default"
    return ClientAccess(_finish(configuration), namespace, f"{chosen} of {paths}")


def _named(known: dict[str, KubeconfigEntry], context: KubeconfigEntry, kind: str) -> KubeconfigEntry | None:
    """The cluster or user that the context refers to; None if it refers to none."""
    if not (name := context.text(kind)):
        return None
    if name not in known:
        raise broken(context.file, f"{context} names {kind} {name}, which is not there")
    return known[name]


def _address(cluster: KubeconfigEntry, paths: str, *, secure: bool) -> str:
    server = cluster.text("server").strip().rstrip("/")
    if not server:
        raise broken(paths, f"{cluster} names no server")
    if "://" not in server:
        server = f"{'https' if secure else 'http'}://{server}"
    try:
        parts = urlsplit(server)
        valid = parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0
    except ValueError:
        valid = False
    if not valid:
        raise broken(cluster.file, f"the server of {cluster} is no address")
    return server


def _set_credentials(configuration: Any, user: KubeconfigEntry, cluster: KubeconfigEntry) -> None:
    """Set the user's credentials. Over plain HTTP, none are sent."""
    configuration.impersonation = tuple(impersonation(user))
    if urlsplit(configuration.host).scheme != "https":
        return

    def certified(certificate: str, key: str) -> None:
        configuration.cert_file, configuration.key_file = certificate, key

    if (told := authorization(user, cluster, certified)) is not None:
        _set_token(configuration, told)


def _set_token(configuration: Any, told: Authorization) -> None:
    """Read the token again before every request, because files and plugins replace it when it expires."""

    def refresh(current: Any) -> None:
        current.api_key["BearerToken"] = told()

    refresh(configuration)
    configuration.refresh_api_key_hook = refresh


def _set_proxy(configuration: Any, proxy: str) -> None:
    """Use the kubeconfig's proxy, regardless of NO_PROXY; otherwise the environment's, except for this
    machine.
    """
    import urllib3

    parts = urlsplit(configuration.host)
    direct = ""
    if not proxy:
        direct = next((value for name in _NO_PROXY if (value := os.environ.get(name))), "")
        local = (parts.hostname or "") in {"localhost", "::1"} or (parts.hostname or "").startswith("127.")
        names = () if local else _PROXIES[parts.scheme]
        proxy = next((value for name in names if (value := os.environ.get(name))), "")
    if proxy and "://" not in proxy:
        proxy = f"http://{proxy}"
    configuration.proxy = proxy or None
    configuration.no_proxy = direct
    login = urlsplit(proxy).netloc.rpartition("@")[0]
    if login:
        configuration.proxy_headers = urllib3.make_headers(proxy_basic_auth=unquote(login))


def _finish(configuration: Any) -> Any:
    """Settings that do not depend on the source."""
    configuration.keep_alive = True
    # with the default, five for each core, the operator would have to reconnect for many requests
    configuration.connection_pool_maxsize = _CONNECTIONS
    if not configuration.verify_ssl:
        import urllib3

        # The kubeconfig disables the check explicitly, so a warning for each request is useless.
        urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    return configuration
