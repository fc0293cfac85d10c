"""Convert answers of the API server, and connection errors, to errors of hasteward."""

from __future__ import annotations

import json
import re
import socket
import ssl
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.ports.kubernetes import (
    SECRETS,
    ApiConflict,
    ApiForbidden,
    ApiNotFound,
    ApiUnauthorized,
    ApiUnavailable,
    Resource,
)

_MAX_LINE_LENGTH = 300
_CLIENT_ERROR = 400
_GONE = 410
_THROTTLED = 429
_SERVER_ERROR = 500
#: the longest Retry-After in seconds that we respect
RETRY_AFTER_LIMIT = 15.0
TRIES_OF_THROTTLED = 10


@dataclass(frozen=True, slots=True)
class ApiRequest:
    """The description of an API request, for error messages.

    `verbs` are the RBAC verbs that it needs; `act` is used in messages instead of the first verb.
    """

    verbs: tuple[str, ...]
    resource: Resource
    namespace: str = ""
    name: str = ""
    act: str = ""

    @property
    def what(self) -> str:
        """The object or kind, and its namespace."""
        kind = f"{self.resource.title} {self.name}" if self.name else self.resource.title
        return f"{kind} in namespace {self.namespace}" if self.namespace else kind

    @property
    def rule(self) -> str:
        """The RBAC rule that allows the request. For a Secret it is limited to that Secret's name."""
        named = f" resourceNames {json.dumps([self.name])}" if self.resource == SECRETS and self.name else ""
        return (
            f"grant: apiGroups {json.dumps([self.resource.group])}"
            f" resources {json.dumps([self.resource.plural])}{named} verbs {json.dumps(list(self.verbs))}"
        )

    def __str__(self) -> str:
        return f"{self.act or self.verbs[0]} {self.what}"


def status_of(body: bytes | None) -> dict[str, Any]:
    """Return the Kubernetes Status object in a response body, or an empty dict if there is none."""
    try:
        status = json.loads(body or b"")
    except ValueError:
        return {}
    return status if isinstance(status, dict) and status.get("kind") == "Status" else {}


def clip(text: str) -> str:
    """Return the text as a single line of limited length."""
    line = " ".join(text.split())
    return line if len(line) <= _MAX_LINE_LENGTH else f"{line[: _MAX_LINE_LENGTH - 1]}…"


def _server_message(request: ApiRequest, status: dict[str, Any], body: bytes | None) -> str:
    """Return the server's explanation of a failed request, shortened to one line.

    For Secrets only the reason is returned, because a validation error quotes the secret value.
    """
    if request.resource.group == SECRETS.group and request.resource.plural == SECRETS.plural:
        return str(status.get("reason") or "")
    if status:
        message = str(status.get("message") or "")
    else:
        message = (body or b"").decode("utf-8", "replace")
    if ": exceeded quota: " in message:
        # The quota's figures are at the end, so the message must not be shortened.
        return message
    return clip(message)


def retry_after(header: str | None) -> float:
    """Return the seconds in a Retry-After header, or 0 if it is missing or a date."""
    try:
        return max(0.0, float(header or 0))
    except ValueError:
        return 0.0


def throttle_delay(code: int, header: str | None) -> float:
    """Return the seconds to wait before repeating a request, given its HTTP status and Retry-After header.

    Only a throttled request (429) is repeated, which is safe because it has had no effect. 0 means not to
    repeat it: it was not throttled, or the server names no wait or too long a wait.
    """
    pause = retry_after(header)
    return pause if code == _THROTTLED and pause <= RETRY_AFTER_LIMIT else 0.0


def response_error(request: ApiRequest, code: int, body: bytes | None) -> HastewardError:
    """Return the error for an unsuccessful HTTP response of the API server."""
    status = status_of(body)
    message = _server_message(request, status, body)
    detail = f": {message}" if message else ""
    match code:
        case 401:
            failure: HastewardError = ApiUnauthorized(
                f"the API server did not accept our credentials to {request}",
                hint="log in again, or check the user of this kubeconfig context",
            )
        case 403:
            failure = _forbidden(request, status, detail)
        case 404:
            failure = _not_found(request, status, body)
        case 409 | 410:
            failure = _conflict(request, status, code)
        case _ if code == _THROTTLED or code >= _SERVER_ERROR:
            failure = ApiUnavailable(f"the API server answered {code} to {request}{detail}")
        case _ if code < _CLIENT_ERROR:
            # Redirects are not followed, because our token would be sent to another server.
            failure = ApiUnavailable(f"{request} was answered with a redirect ({code}), not by an API server")
        case _:
            failure = InvalidInput(
                f"the API server refused to {request} ({code}){detail}", code="kubernetes.invalid"
            )
    return failure


def _conflict(request: ApiRequest, status: dict[str, Any], code: int) -> ApiConflict:
    """Return the error for a 409 or 410: an expired version, an existing object, or a concurrent change."""
    if code == _GONE:
        return ApiConflict(
            f"{request}: the resourceVersion has expired; list again",
            code="kubernetes.expired",
        )
    if status.get("reason") == "AlreadyExists":
        return ApiConflict(f"{request.what} exists already", code="kubernetes.already_exists")
    return ApiConflict(f"{request.what} was changed by another client in the meantime")


def _forbidden(request: ApiRequest, status: dict[str, Any], detail: str) -> ApiForbidden:
    """Return the error for a 403, with the RBAC rule as a hint if a permission is missing.

    A refusal by a policy (admission, quota) gets no such hint, because no RBAC rule would change it.
    """
    message = str(status.get("message") or "")
    if message and not re.search(r"cannot \w+ (?:resource|path)", message):
        return ApiForbidden(f"the API server's policy does not allow to {request}{detail}")
    return ApiForbidden(f"not allowed to {request}", hint=request.rule)


def _not_found(request: ApiRequest, status: dict[str, Any], body: bytes | None) -> HastewardError:
    """Return the error for a 404: a missing object, an unknown kind, or an answer from another server.

    Only a 404 of the API server itself proves that the object does not exist; a load balancer's does not.
    """
    if status.get("reason") == "NotFound" and (status.get("details") or {}).get("name"):
        return ApiNotFound(f"{request.what} does not exist")
    if status or (body or b"").startswith(b"404 page not found"):
        return ApiNotFound(
            f"the API server does not serve {request.resource.title} ({request.resource.version})",
            hint="check the context of the kubeconfig, or install the CustomResourceDefinition",
            code="kubernetes.kind_unknown",
        )
    return ApiUnavailable(f"{request} was answered with a 404 that is not from an API server")


def _error_chain(error: BaseException) -> Iterator[BaseException]:
    """Yield the error and all errors that it wraps, outermost first."""
    seen: set[int] = set()
    todo: list[object] = [error]
    while todo:
        item = todo.pop(0)
        if isinstance(item, BaseException) and id(item) not in seen:
            seen.add(id(item))
            yield item
            todo += [getattr(item, "reason", None), item.__cause__, item.__context__, *item.args]


def describe_connection_error(error: BaseException) -> str:
    """Describe the cause of a connection error in a few words."""
    for item in _error_chain(error):
        match item:
            case ssl.SSLCertVerificationError():
                return f"its certificate was not accepted ({item.verify_message})"
            case ssl.SSLEOFError() | ssl.SSLZeroReturnError():
                return "the connection was closed"
            case ssl.SSLError():
                return f"TLS failed ({item.reason or item})"
            case socket.gaierror():
                return "its name could not be resolved"
            case TimeoutError():
                return "it did not answer in time"
            case OSError() if item.strerror:
                return item.strerror
            case _:
                pass
    return clip(str(error)) or type(error).__name__


def is_tls_failure(error: BaseException) -> bool:
    """Return whether TLS itself has failed, as opposed to a connection that was closed beneath it."""
    causes = [item for item in _error_chain(error) if isinstance(item, ssl.SSLError)]
    return bool(causes) and not isinstance(causes[0], ssl.SSLEOFError | ssl.SSLZeroReturnError)


def unreachable(
    request: ApiRequest, host: str, error: BaseException, *, wrote: bool = False
) -> ApiUnavailable:
    """Return the error for a request that got no answer. It is retryable, unless TLS has failed.

    `wrote` means that the request was a write which the server may have carried out.
    """
    is_tls_error = is_tls_failure(error)
    uncertainty = "; it is not known whether it was carried out" if wrote else ""
    failure = ApiUnavailable(
        f"could not {request}: no answer from {host}: {describe_connection_error(error)}{uncertainty}",
        hint="check the certificate authority of this kubeconfig cluster" if is_tls_error else "",
        code="kubernetes.tls" if is_tls_error else "",
    )
    failure.retryable = not is_tls_error
    return failure
