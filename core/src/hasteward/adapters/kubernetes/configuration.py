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
from hasteward.adapters.kubernetes.kubeconfig import KubeconfigEntry, kubeconfig_error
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
            raise InvalidInput(
                f"kubeconfig {kubeconfig} does not exist", hint="correct the path", code="kubeconfig.missing"
            )
        merged = files.read([kubeconfig])
        if not merged.contexts and not merged.current:
            raise kubeconfig_error(kubeconfig, "it is empty")
        return _from_files(merged, str(kubeconfig), context)
    paths = os.environ.get("KUBECONFIG") or files.DEFAULT
    existing_files = files.files(paths)
    merged = files.read(existing_files)
    if context is None and not merged.current and os.environ.get("KUBERNETES_SERVICE_HOST"):
        return _from_service_account()
    if not existing_files:
        raise InvalidInput(
            f"no Kubernetes cluster is configured: {paths} does not exist and this is not a pod",
            hint="give --kubeconfig or set KUBECONFIG",
            code="kubeconfig.missing",
        )
    return _from_files(merged, paths, context)


def _empty_configuration() -> Any:
    """Return an empty client configuration. The import is local because it takes half a second."""
    from kubernetes.client import Configuration

    return Configuration()


def _from_service_account() -> ClientAccess:
    """Configure the client from this pod's service account. Raise InvalidInput if it cannot be read."""
    port = os.environ.get("KUBERNETES_SERVICE_PORT") or "443"
    host = os.environ["KUBERNETES_SERVICE_HOST"]
    if ":" in host:  # an IPv6 address
        host = f"[{host}]"
    authority = _SERVICE_ACCOUNT / "ca.crt"
    token = TokenFile(_SERVICE_ACCOUNT / "token")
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
    configuration = _empty_configuration()
    configuration.host = f"https://{host}:{port}"
    configuration.ssl_ca_cert = str(authority)
    _set_token(configuration, token)
    _set_proxy(configuration, "")
    return ClientAccess(
        _apply_common_settings(configuration), namespace or "default", "the service account of this pod"
    )


def _from_files(merged: files.MergedKubeconfig, paths: str, context: str | None) -> ClientAccess:
    """Configure the client from a kubeconfig context (None: the current one). `paths` is for messages."""
    chosen = files.select_context(merged, paths, context)
    cluster = _referenced_entry(merged.clusters, chosen, "cluster")
    user = _referenced_entry(merged.users, chosen, "user")
    if cluster is None:
        raise kubeconfig_error(paths, f"{chosen} names no cluster")
    configuration = _empty_configuration()
    authority = file_or_data(cluster, "certificate-authority")
    configuration.verify_ssl = not cluster.flag("insecure-skip-tls-verify")
    configuration.ssl_ca_cert = authority
    configuration.tls_server_name = cluster.text("tls-server-name") or None
    if user is not None:
        configuration.cert_file = file_or_data(user, "client-certificate")
        configuration.key_file = file_or_data(user, "client-key")
    secure = bool(authority or configuration.cert_file or not configuration.verify_ssl)
    configuration.host = _server_url(cluster, paths, secure=secure)
    _set_proxy(configuration, cluster.text("proxy-url"))
    if user is not None:
        _set_credentials(configuration, user, cluster)
    namespace = chosen.text("namespace") or "default"
    return ClientAccess(_apply_common_settings(configuration), namespace, f"{chosen} of {paths}")


def _referenced_entry(
    known: dict[str, KubeconfigEntry], context: KubeconfigEntry, kind: str
) -> KubeconfigEntry | None:
    """Return the cluster or user entry that the context refers to, or None if the context names none."""
    name = context.text(kind)
    if not name:
        return None
    if name not in known:
        raise kubeconfig_error(context.file, f"{context} names {kind} {name}, which is not there")
    return known[name]


def _server_url(cluster: KubeconfigEntry, paths: str, *, secure: bool) -> str:
    """Return the validated URL of the cluster's API server. `secure` selects the scheme if it has none."""
    server = cluster.text("server").strip().rstrip("/")
    if not server:
        raise kubeconfig_error(paths, f"{cluster} names no server")
    if "://" not in server:
        server = f"{'https' if secure else 'http'}://{server}"
    try:
        parts = urlsplit(server)
        valid = parts.scheme in {"http", "https"} and parts.hostname and parts.port != 0
    except ValueError:
        valid = False
    if not valid:
        raise kubeconfig_error(cluster.file, f"the server of {cluster} is not a valid address")
    return server


def _set_credentials(configuration: Any, user: KubeconfigEntry, cluster: KubeconfigEntry) -> None:
    """Set the user's credentials. Over plain HTTP, none are sent."""
    configuration.impersonation = tuple(impersonation(user))
    if urlsplit(configuration.host).scheme != "https":
        return

    def use_certificate(certificate: str, key: str) -> None:
        configuration.cert_file, configuration.key_file = certificate, key

    get_header = authorization(user, cluster, use_certificate)
    if get_header is not None:
        _set_token(configuration, get_header)


def _set_token(configuration: Any, get_header: Authorization) -> None:
    """Read the token again before every request, because files and plugins replace it when it expires."""

    def refresh(current: Any) -> None:
        current.api_key["BearerToken"] = get_header()

    refresh(configuration)
    configuration.refresh_api_key_hook = refresh


def _set_proxy(configuration: Any, proxy: str) -> None:
    """Configure the proxy through which the API server is reached.

    The kubeconfig's `proxy` is used regardless of NO_PROXY. If it is "", the environment's proxy is used,
    unless the API server is on this machine.
    """
    import urllib3

    parts = urlsplit(configuration.host)
    no_proxy = ""
    if not proxy:
        no_proxy = _first_variable(_NO_PROXY)
        hostname = parts.hostname or ""
        is_local = hostname in {"localhost", "::1"} or hostname.startswith("127.")
        if not is_local:
            proxy = _first_variable(_PROXIES[parts.scheme])
    if proxy and "://" not in proxy:
        proxy = f"http://{proxy}"
    configuration.proxy = proxy or None
    configuration.no_proxy = no_proxy
    login = urlsplit(proxy).netloc.rpartition("@")[0]
    if login:
        configuration.proxy_headers = urllib3.make_headers(proxy_basic_auth=unquote(login))


def _first_variable(names: tuple[str, ...]) -> str:
    """Return the first non-empty value of these environment variables, or ""."""
    for name in names:
        if value := os.environ.get(name):
            return value
    return ""


def _apply_common_settings(configuration: Any) -> Any:
    """Apply the connection settings that kubeconfigs and service accounts share; return `configuration`."""
    configuration.keep_alive = True
    # with the default, five for each core, the operator would have to reconnect for many requests
    configuration.connection_pool_maxsize = _CONNECTIONS
    if not configuration.verify_ssl:
        import urllib3

        # The kubeconfig disables the check explicitly, so a warning for each request is useless.
        urllib3.disable_warnings(urllib3.exceptions.InsecureRequestWarning)
    return configuration
