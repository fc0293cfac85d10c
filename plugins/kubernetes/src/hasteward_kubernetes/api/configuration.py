"""Find the API server and our credentials as kubectl does: in kubeconfigs, or in a service account."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from hasteward.domain.errors import InvalidInput
from hasteward_kubernetes.api import kubeconfig as files
from hasteward_kubernetes.api.identity import TokenFile, credentials_of, file_or_data, impersonation
from hasteward_kubernetes.api.kubeconfig import KubeconfigEntry, kubeconfig_error
from hasteward_kubernetes.api.libraries import require_client

if TYPE_CHECKING:
    from hasteward.ports.kubernetes_clients import Terminal
    from hasteward_kubernetes.api.client import ClientConfiguration

_SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
_PROXIES = {"http": ("HTTP_PROXY", "http_proxy"), "https": ("HTTPS_PROXY", "https_proxy")}
_NO_PROXY = ("NO_PROXY", "no_proxy")


@dataclass(frozen=True, slots=True)
class ClientAccess:
    """How to reach the cluster.

    `namespace` is the default namespace; `source` describes where the configuration comes from.
    """

    configuration: ClientConfiguration
    namespace: str
    source: str


def load(
    kubeconfig: Path | None = None, context: str | None = None, terminal: Terminal | None = None
) -> ClientAccess:
    """Read the given kubeconfig, else kubectl's default files, else the pod's service account.

    A `context` is searched for in kubeconfigs only. A credential plugin may use the `terminal`.
    Raises InvalidInput (``kubeconfig.*``) if a file cannot be used, and DependencyError if the credential
    plugin fails or the official client is not installed.
    """
    require_client()
    if kubeconfig is not None:
        if files.is_missing(kubeconfig):
            raise InvalidInput(
                f"kubeconfig {kubeconfig} does not exist", hint="correct the path", code="kubeconfig.missing"
            )
        merged = files.read([kubeconfig])
        if not merged.contexts and not merged.current:
            raise kubeconfig_error(kubeconfig, "it is empty")
        return _from_files(merged, str(kubeconfig), context, terminal)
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
    return _from_files(merged, paths, context, terminal)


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
    configuration = _configuration(f"https://{host}:{port}", str(authority), proxy="")
    configuration.credentials = token.credentials()
    return ClientAccess(configuration, namespace or "default", "the service account of this pod")


def _from_files(
    merged: files.MergedKubeconfig, paths: str, context: str | None, terminal: Terminal | None
) -> ClientAccess:
    """Configure the client from a kubeconfig context (None: the current one). `paths` is for messages."""
    chosen = files.select_context(merged, paths, context)
    cluster = _referenced_entry(merged.clusters, chosen, "cluster")
    user = _referenced_entry(merged.users, chosen, "user")
    if cluster is None:
        raise kubeconfig_error(paths, f"{chosen} names no cluster")
    authority = file_or_data(cluster, "certificate-authority")
    verify = not cluster.flag("insecure-skip-tls-verify")
    certificate = key = None
    if user is not None:
        certificate = file_or_data(user, "client-certificate")
        key = file_or_data(user, "client-key")
    url = _server_url(cluster, paths, secure=bool(authority or certificate or not verify))
    configuration = _configuration(url, authority, proxy=cluster.text("proxy-url"))
    configuration.verify_ssl = verify
    configuration.tls_server_name = cluster.text("tls-server-name") or None
    configuration.cert_file = certificate
    configuration.key_file = key
    if user is not None:
        _set_credentials(configuration, user, cluster, terminal)
    namespace = chosen.text("namespace") or "default"
    return ClientAccess(configuration, namespace, f"{chosen} of {paths}")


def _configuration(url: str, authority: str | None, *, proxy: str) -> ClientConfiguration:
    """Return the client's configuration for the server at `url`. `proxy` is that of the kubeconfig, or ""."""
    from hasteward_kubernetes.api.client import ClientConfiguration

    return ClientConfiguration(url, authority, proxy=_proxy_for(url, proxy))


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


def _set_credentials(
    configuration: ClientConfiguration,
    user: KubeconfigEntry,
    cluster: KubeconfigEntry,
    terminal: Terminal | None,
) -> None:
    """Set the user's credentials. Over plain HTTP, none are sent."""
    configuration.impersonation = tuple(impersonation(user))
    if urlsplit(configuration.host).scheme != "https":
        return

    def use_certificate(certificate: str, key: str) -> None:
        configuration.cert_file, configuration.key_file = certificate, key

    configuration.credentials = credentials_of(user, cluster, use_certificate, terminal)
    configuration.credentials.header()  # so that unusable credentials are reported before the first request


def _proxy_for(url: str, configured: str) -> str:
    """Return the URL of the proxy through which the API server at `url` is reached, or "" for none.

    The proxy that is `configured` in the kubeconfig is used regardless of NO_PROXY.
    """
    proxy = configured or _environment_proxy(url)
    if proxy and "://" not in proxy:
        return f"http://{proxy}"
    return proxy


def _environment_proxy(url: str) -> str:
    """Return the environment's proxy for `url`; "" if NO_PROXY exempts it, or it is on this machine."""
    from kubernetes.client.rest import should_bypass_proxies

    parts = urlsplit(url)
    hostname = parts.hostname or ""
    is_local = hostname in {"localhost", "::1"} or hostname.startswith("127.")
    if is_local or should_bypass_proxies(url, _first_variable(_NO_PROXY)):
        return ""
    return _first_variable(_PROXIES[parts.scheme])


def _first_variable(names: tuple[str, ...]) -> str:
    """Return the first non-empty value of these environment variables, or ""."""
    for name in names:
        if value := os.environ.get(name):
            return value
    return ""
