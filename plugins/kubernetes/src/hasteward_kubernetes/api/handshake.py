"""Open the connection of an exec, with the protocol v5.channel.k8s.io.

v5 is the first version that can close stdin alone. Without it, a process that reads until the end of its
input would never end. Older servers are refused.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Sequence
from typing import Any
from urllib.parse import quote, unquote, urlencode, urlsplit

from kubernetes.client.rest import is_socks_proxy_url
from kubernetes.utils import tcp_keepalive_socket_options

from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput
from hasteward.ports.kubernetes import ApiNotFound, ApiUnavailable, PodRef, Resource
from hasteward_kubernetes.api.api_errors import (
    TRIES_OF_THROTTLED,
    ApiRequest,
    response_error,
    status_of,
    throttle_delay,
    unreachable,
)
from hasteward_kubernetes.api.client import ClientConfiguration
from hasteward_kubernetes.api.tls import client_context

PROTOCOL = "v5.channel.k8s.io"
_EXEC = Resource("", "v1", "pods/exec")
_FORBIDDEN = 403
_BAD_REQUEST = 400
#: kubectl can use an older protocol
_KUBECTL_HINT = (
    "an engine that takes --via can go through kubectl: --via 'kubectl exec -i -n NAMESPACE POD --'"
)
_DUMMY_NO_PROXY = ["direct.invalid"]


class _Throttled(Exception):
    """The server has not started anything, and says when to retry."""

    def __init__(self, seconds: float, failure: HastewardError) -> None:
        super().__init__()
        self.seconds, self.failure = seconds, failure


def connect(
    configuration: ClientConfiguration,
    pod: PodRef,
    argv: Sequence[str],
    *,
    authorization: str,
    stdin: bool,
    timeout: float,
) -> socket.socket:
    """Start `argv` in the pod, and return the socket after the WebSocket handshake.

    A throttled request is repeated. Raises the Api* errors and DependencyError.
    """
    # A WebSocket exec needs the verb get, and since Kubernetes 1.35 also create.
    request = ApiRequest(("get", "create"), _EXEC, pod.namespace, pod.name, act="use")
    host = configuration.host.rstrip("/")
    path = _path(pod, argv, stdin=stdin)
    for attempt in range(1, TRIES_OF_THROTTLED + 1):
        try:
            return _handshake(
                configuration, request, host, path, authorization=authorization, timeout=timeout
            )
        except _Throttled as later:
            if attempt == TRIES_OF_THROTTLED:
                raise later.failure from None
            time.sleep(later.seconds)
        except HastewardError as error:
            raise _name_pod(error, pod) from error
    raise AssertionError("the last try returns or raises")


def _path(pod: PodRef, argv: Sequence[str], *, stdin: bool) -> str:
    """Return the URL path and query of the exec request."""
    query = [("container", pod.container), ("stdout", "true"), ("stderr", "true")]
    if stdin:
        query.append(("stdin", "true"))
    query += [("command", argument) for argument in argv]
    namespace, name = quote(pod.namespace, safe=""), quote(pod.name, safe="")
    # proxies limit a URL to 8 KiB, so what a query may contain as it is (RFC 3986) is not escaped
    arguments = urlencode(query, safe="()',:/*$@!")
    return f"/api/v1/namespaces/{namespace}/pods/{name}/exec?{arguments}"


def _name_pod(error: HastewardError, pod: PodRef) -> HastewardError:
    """Reword an error so that it names the pod and container instead of the resource ``pods/exec``."""
    if isinstance(error, ApiNotFound):
        return ApiNotFound(f"pod {pod} does not exist")
    if isinstance(error, InvalidInput):
        where = f"cannot run a command in container {pod.container} of {pod}"
        return InvalidInput(f"{where}: {error.message}", hint=error.hint, code="kubernetes.exec_refused")
    return error


def _handshake(
    configuration: ClientConfiguration,
    request: ApiRequest,
    host: str,
    path: str,
    *,
    authorization: str,
    timeout: float,
) -> socket.socket:
    """Make one attempt at the WebSocket upgrade, directly or through a proxy, and return the socket.

    A server that does not agree to protocol v5 is refused, because it cannot close stdin alone.
    """
    import websocket

    url = f"ws{host.removeprefix('http')}{path}"
    # A plain header: with its own option, the library would reject an older protocol with "invalid header".
    headers = [f"Sec-WebSocket-Protocol: {PROTOCOL}", "User-Agent: hasteward"]
    if authorization:
        headers.append(f"Authorization: {authorization}")
    headers += [f"{name}: {value}" for name, value in configuration.impersonation]
    options: dict[str, Any] = {"header": headers, "suppress_origin": True, "redirect_limit": 0}
    raw: socket.socket | None = None
    try:
        if proxy := _proxy_options(configuration):
            name = configuration.tls_server_name or urlsplit(host).hostname
            tls = {"context": client_context(configuration), "server_hostname": name}
            options |= proxy | {"sslopt": tls, "sockopt": tcp_keepalive_socket_options()}
        else:
            raw = options["socket"] = _connect_directly(configuration, host, timeout)
        connection: Any = websocket.create_connection(url, timeout=timeout, **options)
    except websocket.WebSocketBadStatusException as error:
        raise _upgrade_error(request, error) from None
    except (websocket.WebSocketException, OSError) as error:
        if raw is not None:
            raw.close()
        raise unreachable(request, host, error) from error
    agreed = (connection.handshake_response.headers or {}).get("sec-websocket-protocol")
    sock: socket.socket = connection.sock
    if agreed != PROTOCOL:
        sock.close()
        raise _old_server_error(f"it answered {agreed or 'with no protocol at all'}")
    return sock


def _old_server_error(detail: str) -> DependencyError:
    error = DependencyError(
        f"exec needs Kubernetes 1.30 or newer: the server does not speak {PROTOCOL} ({detail})",
        hint=_KUBECTL_HINT,
        code="kubernetes.too_old",
    )
    error.retryable = False
    return error


def _upgrade_error(request: ApiRequest, error: Any) -> HastewardError:
    """Return the error for a rejected WebSocket upgrade. Raise _Throttled if it should be retried."""
    headers = error.resp_headers or {}
    if error.status_code == _FORBIDDEN and not error.resp_body and "content-type" not in headers:
        # A kubelet that does not support the protocol; a 403 of the API server has a content type and a body.
        return _old_server_error(
            "it refused the upgrade; so does OpenShift 4.18 to 4.21, though its Kubernetes is newer"
        )
    failure = response_error(request, error.status_code, error.resp_body)
    if pause := throttle_delay(error.status_code, headers.get("retry-after")):
        raise _Throttled(pause, failure)
    if error.status_code == _BAD_REQUEST:
        message = str(status_of(error.resp_body).get("message") or failure.message)
        return InvalidInput(message)
    return failure


def _connect_directly(configuration: ClientConfiguration, host: str, timeout: float) -> socket.socket:
    """Open a TCP or TLS connection to the API server, without a proxy.

    If websocket-client opened it, it would pick a proxy from the environment by itself.
    """
    parts = urlsplit(host)
    secure = parts.scheme == "https"
    port = parts.port or (443 if secure else 80)
    raw = socket.create_connection((parts.hostname or "", port), timeout=timeout)
    try:
        for option in tcp_keepalive_socket_options():
            raw.setsockopt(*option)
        if not secure:
            return raw
        name = configuration.tls_server_name or parts.hostname
        return client_context(configuration).wrap_socket(raw, server_hostname=name)
    except BaseException:
        raw.close()
        raise


def _proxy_options(configuration: ClientConfiguration) -> dict[str, Any]:
    """Return the proxy options for websocket-client, or an empty dict for a direct connection.

    `configuration` already reflects the environment's proxy variables.
    """
    if not configuration.proxy:
        return {}
    parts = urlsplit(configuration.proxy)
    if parts.scheme != "http" and not is_socks_proxy_url(configuration.proxy):
        raise ApiUnavailable(f"proxies of the kind {parts.scheme} are not supported for exec")
    options: dict[str, Any] = {
        "http_proxy_host": parts.hostname,
        "http_proxy_port": parts.port or (80 if parts.scheme == "http" else 1080),
        "proxy_type": parts.scheme,
        # If this was empty, the library would read the environment again.
        "http_no_proxy": _DUMMY_NO_PROXY,
    }
    if parts.username:
        options["http_proxy_auth"] = (unquote(parts.username), unquote(parts.password or ""))
    return options
