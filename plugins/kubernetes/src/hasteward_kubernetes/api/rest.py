"""Read and write objects of the API server, as plain dicts.

Requests go through the official client's `ApiClient`. Its typed classes take a second and 90 MB to load.
"""

from __future__ import annotations

import json
import random
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlencode

import urllib3
from urllib3.exceptions import ConnectTimeoutError, NewConnectionError, ProtocolError, SSLError

from hasteward.ports.kubernetes import (
    LEASES,
    PODS,
    ApiConflict,
    ApiUnavailable,
    ExecStream,
    Json,
    Page,
    PodRef,
    Resource,
)
from hasteward_kubernetes.api.api_errors import (
    RETRY_AFTER_LIMIT,
    TRIES_OF_THROTTLED,
    ApiRequest,
    is_tls_failure,
    response_error,
    retry_after,
    throttle_delay,
    unreachable,
)
from hasteward_kubernetes.api.tls import client_context

if TYPE_CHECKING:
    from hasteward_kubernetes.api.client import ClientConfiguration

Items = list[Json]

_TRIES = 3
_PAGE = 500
#: seconds after which a watch that the server should have ended is taken for dead
_WATCH_GRACE = 20.0
_OK = range(200, 300)
_WATCH_LINE_LIMIT = 64 * 1024 * 1024
_LOG_BYTES = 4 * 1024 * 1024
_BAD_REQUEST = 400
_UNAUTHORIZED = 401
_LOGS = Resource("", "v1", "pods/log")
_VERSION = Resource("", "v1", "version")
_REVIEWS = Resource("authorization.k8s.io", "v1", "selfsubjectaccessreviews")


def path_of(resource: Resource, namespace: str, name: str = "") -> str:
    """Return the URL path of an object or collection. A plural like ``clusters/status`` is a subresource."""
    plural, _, subresource = resource.plural.partition("/")
    root = f"/apis/{resource.group}/{resource.version}" if resource.group else f"/api/{resource.version}"
    parts = [root]
    if namespace:
        parts.append(f"namespaces/{quote(namespace, safe='')}")
    parts.append(plural)
    if name:
        parts.append(quote(name, safe=""))
    if subresource:
        parts.append(subresource)
    return "/".join(parts)


class KubernetesApi:
    """Implements `hasteward.ports.kubernetes.Kubernetes`.

    `configuration` is from `configuration.load`. Several threads may use one instance. Reads are tried up to
    three times; writes are sent once, because a lost one may have been carried out. Throttled requests are
    repeated, and so is a request after a 401, with renewed credentials.

    A load balancer may cut a connection that is silent for longer than `silence_seconds`. So an exec is then
    pinged, and a watch that is cut has simply ended.
    """

    def __init__(
        self,
        configuration: ClientConfiguration,
        *,
        connect_seconds: float = 10.0,
        read_seconds: float = 60.0,
        lease_seconds: float = 10.0,
        silence_seconds: float = 10.0,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        from hasteward_kubernetes.api.client import api_client

        self._configuration = configuration
        self._client = api_client(configuration)
        self._host = configuration.host.rstrip("/")
        #: the files of the client certificate that the pool uses
        self._certificate: tuple[str | None, str | None] | None = None
        self._update_tls()
        self._connect_seconds = connect_seconds
        self._read_seconds = read_seconds
        # Whoever renews a Lease must be able to try again before it expires.
        self._lease_seconds = min(read_seconds, lease_seconds)
        self._sleep = sleep
        self._silence_seconds = silence_seconds

    def close(self) -> None:
        """Close the connections."""
        self._client.close()

    def version(self) -> str:
        """Return the version of the API server, for example ``v1.31.4``."""
        return str(self._read(ApiRequest(("get",), _VERSION), "/version").get("gitVersion", ""))

    def get(self, resource: Resource, namespace: str, name: str) -> Json:
        """Read one object."""
        return self._read(ApiRequest(("get",), resource, namespace, name), path_of(resource, namespace, name))

    def list(self, resource: Resource, namespace: str, *, labels: str = "") -> Items:
        """Return all objects of a namespace ("" for all namespaces) that match a label selector."""
        try:
            return self._list_all_pages(resource, namespace, labels)
        except ApiConflict:
            # The continue token has expired, so start again.
            return self._list_all_pages(resource, namespace, labels)

    def _list_all_pages(self, resource: Resource, namespace: str, labels: str) -> Items:
        items: Items = []
        for page in self.pages(resource, namespace, labels=labels):
            items.extend(page.items)
        return items

    def pages(self, resource: Resource, namespace: str, *, labels: str = "") -> Iterator[Page]:
        """Yield the matching objects page by page. Raise ApiConflict if the continue token has expired."""
        request = ApiRequest(("list",), resource, namespace)
        query = {"limit": str(_PAGE)}
        if labels:
            query["labelSelector"] = labels
        while True:
            page = self._read(request, f"{path_of(resource, namespace)}?{urlencode(query)}")
            meta = page.get("metadata") or {}
            yield Page(page.get("items") or [], str(meta.get("resourceVersion") or ""))
            if not meta.get("continue"):
                return
            query["continue"] = meta["continue"]

    def create(self, resource: Resource, namespace: str, body: Mapping[str, Any]) -> Json:
        """Create an object; ApiConflict if it exists."""
        name = str((body.get("metadata") or {}).get("name") or "")
        request = ApiRequest(("create",), resource, namespace, name)
        return self._send(request, "POST", path_of(resource, namespace), body)

    def try_create(self, resource: Resource, namespace: str, body: Mapping[str, Any]) -> None:
        """Raise what `create` would, also for quotas and policies, but create nothing (``dryRun=All``)."""
        request = ApiRequest(("create",), resource, namespace, str(body["metadata"]["name"]))
        self._send(request, "POST", f"{path_of(resource, namespace)}?dryRun=All", body)

    def replace(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        """Replace an object; ApiConflict if the resourceVersion in `body` is not the current one."""
        request = ApiRequest(("update",), resource, namespace, name)
        return self._send(request, "PUT", path_of(resource, namespace, name), body)

    def patch(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        """Apply a JSON merge patch."""
        request = ApiRequest(("patch",), resource, namespace, name)
        path = path_of(resource, namespace, name)
        return self._send(request, "PATCH", path, body, content_type="application/merge-patch+json")

    def delete(
        self,
        resource: Resource,
        namespace: str,
        name: str,
        *,
        grace: int | None = None,
        orphan: bool = False,
    ) -> None:
        """Delete an object. Raise ApiNotFound if it does not exist.

        `grace` overrides a pod's grace period, in seconds. With `orphan`, the objects that it owns are kept.
        """
        request = ApiRequest(("delete",), resource, namespace, name)
        query = {} if grace is None else {"gracePeriodSeconds": str(grace)}
        if resource.group == "batch":
            # by default a Job's pods are orphaned, for compatibility with very old clients
            query["propagationPolicy"] = "Background"
        if orphan:
            query["propagationPolicy"] = "Orphan"
        path = path_of(resource, namespace, name)
        self._send(request, "DELETE", f"{path}?{urlencode(query)}" if query else path, None)

    def watch(
        self, resource: Resource, namespace: str, *, since: str, seconds: int, labels: str = ""
    ) -> Iterator[Json]:
        """Watch events after resourceVersion `since`, for at most `seconds`.

        If `since` is empty, the server first sends all existing objects as ADDED. A BOOKMARK event only
        carries a newer resourceVersion. Raises ApiConflict (``kubernetes.expired``) if `since` has expired:
        start again with an empty one. Raises ApiUnavailable if the connection is lost, unless it was idle.
        """
        request = ApiRequest(("watch",), resource, namespace)
        query = {"watch": "1", "allowWatchBookmarks": "true", "timeoutSeconds": str(seconds)}
        if since:
            query["resourceVersion"] = since
        if labels:
            query["labelSelector"] = labels
        path = f"{path_of(resource, namespace)}?{urlencode(query)}"
        # The server ends the watch in time; our timeout is for a dead server.
        limit = seconds + min(self._read_seconds, _WATCH_GRACE)
        response = self._request(request, "GET", path, read_seconds=limit)
        if response.status not in _OK:
            raise response_error(request, response.status, self._read_body(request, response))
        return self._events(request, response)

    def _events(self, request: ApiRequest, response: Any) -> Iterator[Json]:
        """Yield the events of a watch response, one per line. An ERROR event is raised as an error."""
        silent_since = time.monotonic()
        try:
            for line in _lines(response.stream(65536)):
                event = json.loads(line)
                if not isinstance(event, dict):
                    raise ApiUnavailable(f"{request}: the API server sent an event that is not an object")
                if event.get("type") == "ERROR":
                    payload = event.get("object")
                    status = payload if isinstance(payload, dict) else {}
                    raise response_error(request, int(status.get("code") or 500), json.dumps(status).encode())
                yield event
                silent_since = time.monotonic()
        except (urllib3.exceptions.HTTPError, OSError) as error:
            # A watch cannot be pinged. The next one resumes from the last event, so none is missed.
            was_idle = time.monotonic() - silent_since >= self._silence_seconds
            if was_idle and isinstance(error, ProtocolError | SSLError):
                return
            raise unreachable(request, self._host, error) from error
        except ValueError as error:
            raise ApiUnavailable(
                f"{request}: the API server sent an event that was not understood"
            ) from error
        finally:
            response.close()

    def log(self, pod: PodRef, *, previous: bool = False, lines: int = 500) -> str:
        """Return the last lines of a container's log, or "" if the container has not run."""
        query = {"container": pod.container, "tailLines": str(lines), "limitBytes": str(_LOG_BYTES)}
        if previous:
            query["previous"] = "true"
        request = ApiRequest(("get",), _LOGS, pod.namespace, pod.name)
        path = f"{path_of(_LOGS, pod.namespace, pod.name)}?{urlencode(query)}"
        response = self._request(request, "GET", path)
        body = self._read_body(request, response)
        if response.status == _BAD_REQUEST:
            # the container is waiting to start, or has no previous run
            return ""
        if response.status not in _OK:
            raise response_error(request, response.status, body)
        return body.decode("utf-8", "replace")

    def may(
        self, verb: str, resource: Resource, namespace: str, subresource: str = "", *, name: str = ""
    ) -> bool:
        """Ask the API server whether we have a permission, with a SelfSubjectAccessReview."""
        attributes = {"verb": verb, "group": resource.group, "resource": resource.plural}
        if namespace:
            attributes["namespace"] = namespace
        if subresource:
            attributes["subresource"] = subresource
        if name:
            attributes["name"] = name
        review = {
            "apiVersion": f"{_REVIEWS.group}/{_REVIEWS.version}",
            "kind": "SelfSubjectAccessReview",
            "spec": {"resourceAttributes": attributes},
        }
        answer = self._send(ApiRequest(("create",), _REVIEWS), "POST", path_of(_REVIEWS, ""), review)
        return (answer.get("status") or {}).get("allowed") is True

    def pod_uid(self, pod: PodRef) -> str:
        """Return the uid of the pod that has this name now."""
        metadata = self.get(PODS, pod.namespace, pod.name).get("metadata") or {}
        return str(metadata.get("uid") or "")

    def exec(
        self, pod: PodRef, argv: Sequence[str], *, stdin: bool, stall_seconds: float
    ) -> AbstractContextManager[ExecStream]:
        """Run a process in a container. Leaving the context closes the connection."""
        from hasteward_kubernetes.api.exec import open_exec

        return open_exec(
            self._configuration,
            pod,
            argv,
            stdin=stdin,
            stall_seconds=stall_seconds,
            connect_seconds=self._connect_seconds,
            silence_seconds=self._silence_seconds,
        )

    # -- one request -------------------------------------------------------------------------------------

    def _update_tls(self) -> None:
        """Give the connection pool a new TLS context if the client certificate has changed.

        A credential plugin may renew the certificate. With a new context, the pool opens new connections.
        """
        with self._configuration.credentials.lock:
            current = self._configuration.cert_file, self._configuration.key_file
            if current != self._certificate and self._host.startswith("https:"):
                pool = self._client.rest_client.pool_manager
                pool.connection_pool_kw["ssl_context"] = client_context(self._configuration)
                self._certificate = current

    def _request(
        self,
        request: ApiRequest,
        method: str,
        path: str,
        *,
        body: Mapping[str, Any] | None = None,
        content_type: str = "",
        read_seconds: float = 0,
    ) -> Any:
        """Send a request, repeating it while it is throttled. Return urllib3's response with an unread
        body.
        """
        from kubernetes.client import ApiException

        default_read_seconds = self._lease_seconds if request.resource == LEASES else self._read_seconds
        timeouts = self._connect_seconds, read_seconds or default_read_seconds

        def send(authorization: str) -> Any:
            self._update_tls()
            headers = self._headers(authorization, content_type)
            try:
                answer = self._client.call_api(
                    method, self._host + path, header_params=headers, body=body, _request_timeout=timeouts
                )
            # The client raises ApiException only in place of an error of TLS.
            except (urllib3.exceptions.HTTPError, OSError, ApiException) as error:
                raise self._connection_error(request, error) from error
            if answer.status == _UNAUTHORIZED:
                raise response_error(request, answer.status, self._read_body(request, answer.response))
            return answer.response

        for attempt in range(1, TRIES_OF_THROTTLED + 1):
            response = self._configuration.credentials.authorized(send)
            pause = throttle_delay(response.status, response.headers.get("Retry-After"))
            if not pause or attempt == TRIES_OF_THROTTLED:
                return response
            self._read_body(request, response)
            self._sleep(pause)
        raise AssertionError("the last try returns or raises")

    def _headers(self, authorization: str, content_type: str) -> urllib3.HTTPHeaderDict:
        """Return the headers of a request. A plain dict could hold only one group to impersonate."""
        headers = urllib3.HTTPHeaderDict({"Accept": "application/json", "User-Agent": "hasteward"})
        for name, value in self._configuration.impersonation:
            headers.add(name, value)
        if content_type:
            headers["Content-Type"] = content_type
        if authorization:
            headers["Authorization"] = authorization
        return headers

    def _connection_error(self, request: ApiRequest, error: Exception) -> ApiUnavailable:
        """Return the error for a failed connection, which says whether a write may have taken effect."""
        is_unsent = isinstance(error, ConnectTimeoutError | NewConnectionError) or is_tls_failure(error)
        is_write = request.verbs[0] in {"create", "update", "patch", "delete"}
        return unreachable(request, self._host, error, wrote=is_write and not is_unsent)

    def _read_body(self, request: ApiRequest, response: Any) -> bytes:
        """Read the whole response body, and return the connection to the pool."""
        try:
            return bytes(response.read())
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise self._connection_error(request, error) from error
        finally:
            response.release_conn()

    def _send(
        self,
        request: ApiRequest,
        method: str,
        path: str,
        body: Mapping[str, Any] | None,
        *,
        content_type: str = "application/json",
    ) -> Json:
        """Send a write request and return the answer. A lost request is not retried: it may have
        succeeded.
        """
        kind = "" if body is None else content_type
        response = self._request(request, method, path, body=body, content_type=kind)
        return self._parse_response(request, response.status, self._read_body(request, response))

    def _read(self, request: ApiRequest, path: str) -> Json:
        """Read, with retries if the server is busy or the connection was lost."""
        for attempt in range(1, _TRIES + 1):
            asked_to_wait = 0.0
            is_last_try = attempt == _TRIES
            try:
                response = self._request(request, "GET", path)
                asked_to_wait = retry_after(response.headers.get("Retry-After"))
                if throttle_delay(response.status, response.headers.get("Retry-After")):
                    # `_request` has already retried a throttled request.
                    is_last_try = True
                return self._parse_response(request, response.status, self._read_body(request, response))
            except ApiUnavailable as error:
                if is_last_try or not error.retryable or asked_to_wait > RETRY_AFTER_LIMIT:
                    raise
            # Random delays prevent many clients from retrying at the same time.
            backoff = 0.2 * 2**attempt * random.SystemRandom().uniform(0.5, 1.5)
            self._sleep(max(asked_to_wait, backoff))
        raise AssertionError("the last try returns or raises")

    def _parse_response(self, request: ApiRequest, status: int, body: bytes) -> Json:
        """Return the JSON object of a successful response; raise an error for any other response."""
        if status not in _OK:
            raise response_error(request, status, body)
        try:
            answer = json.loads(body)
        except ValueError:
            answer = None
        if not isinstance(answer, dict):
            raise ApiUnavailable(f"{request} was answered with something that is not a Kubernetes object")
        return answer


def _lines(chunks: Iterator[bytes]) -> Iterator[bytes]:
    """Split a stream into non-empty lines.

    An incomplete last line means that the connection was lost, so it is dropped.
    """
    rest = bytearray()
    for chunk in chunks:
        start = len(rest)
        rest += chunk
        if b"\n" not in chunk:
            if len(rest) > _WATCH_LINE_LIMIT:
                raise ValueError("an oversized watch event")
            continue
        cut = rest.rindex(b"\n", start) + 1
        whole = bytes(rest[:cut])
        del rest[:cut]
        yield from (line for line in whole.split(b"\n") if line)
