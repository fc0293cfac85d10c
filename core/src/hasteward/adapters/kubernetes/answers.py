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

_CLIP = 300
_CLIENT_ERROR = 400
_GONE = 410
_THROTTLED = 429
_SERVER_ERROR = 500
#: the longest Retry-After in seconds that we respect
RETRY_AFTER_LIMIT = 15.0
TRIES_OF_THROTTLED = 10


@dataclass(frozen=True, slots=True)
class ApiRequest:
    """A request, for messages.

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
        """The RBAC rule that allows the request. For a Secret it names the object, so that no others are
        included.
        """
        named = f" resourceNames {json.dumps([self.name])}" if self.resource == SECRETS and self.name else ""
        return (
            f"grant: apiGroups {json.dumps([self.resource.group])}"
            f" resources {json.dumps([self.resource.plural])}{named} verbs {json.dumps(list(self.verbs))}"
        )

    def __str__(self) -> str:
        return f"{self.act or self.verbs[0]} {self.what}"


def status_of(body: bytes | None) -> dict[str, Any]:
    """The Status object in `body`; empty if there is none."""
    try:
        status = json.loads(body or b"")
    except ValueError:
        return {}
    return status if isinstance(status, dict) and status.get("kind") == "Status" else {}


def clip(text: str) -> str:
    """The text in a single line of limited length."""
    line = " ".join(text.split())
    return line if len(line) <= _CLIP else f"{line[: _CLIP - 1]}…"


def _words(request: ApiRequest, status: dict[str, Any], body: bytes | None) -> str:
    """The server's message. Not for Secrets, because a validation error quotes the value."""
    if request.resource.group == SECRETS.group and request.resource.plural == SECRETS.plural:
        return str(status.get("reason") or "")
    text = status.get("message") if status else (body or b"").decode("utf-8", "replace")
    # the figures of a quota are at the end of its message
    return str(text) if ": exceeded quota: " in str(text) else clip(str(text or ""))


def retry_after(header: str | None) -> float:
    """The seconds in a Retry-After header; 0 if it is missing or a date."""
    try:
        return max(0.0, float(header or 0))
    except ValueError:
        return 0.0


def put_off(code: int, header: str | None) -> float:
    """Seconds after which to repeat a throttled request, which had no effect; 0 if it was not throttled."""
    pause = retry_after(header)
    return pause if code == _THROTTLED and pause <= RETRY_AFTER_LIMIT else 0.0


def refusal(request: ApiRequest, code: int, body: bytes | None) -> HastewardError:
    """The error for an HTTP answer."""
    status = status_of(body)
    words = _words(request, status, body)
    said = f": {words}" if words else ""
    match code:
        case 401:
            failure: HastewardError = ApiUnauthorized(
                f"the API server did not accept our credentials to {request}",
                hint="log in again, or check the user of this kubeconfig context",
            )
        case 403:
            failure = _forbidden(request, status, said)
        case 404:
            failure = _not_found(request, status, body)
        case 409 | 410:
            failure = _conflict(request, status, code)
        case _ if code == _THROTTLED or code >= _SERVER_ERROR:
            failure = ApiUnavailable(f"the API server answered {code} to {request}{said}")
        case _ if code < _CLIENT_ERROR:
            # Redirects are not followed, because our token would be sent to another server.
            failure = ApiUnavailable(f"{request} was answered with a redirect ({code}), not by an API server")
        case _:
            failure = InvalidInput(
                f"the API server refused to {request} ({code}){said}", code="kubernetes.invalid"
            )
    return failure


def _conflict(request: ApiRequest, status: dict[str, Any], code: int) -> ApiConflict:
    if code == _GONE:
        return ApiConflict(
            f"{request}: the resourceVersion has expired; list again",
            code="kubernetes.expired",
        )
    if status.get("reason") == "AlreadyExists":
        return ApiConflict(f"{request.what} exists already", code="kubernetes.already_exists")
    return ApiConflict(f"{request.what} was changed by another client in the meantime")


def _forbidden(request: ApiRequest, status: dict[str, Any], said: str) -> ApiForbidden:
    """Distinguish a missing right from a policy (admission, quota), which no RBAC rule would change."""
    message = str(status.get("message") or "")
    if message and not re.search(r"cannot \w+ (?:resource|path)", message):
        return ApiForbidden(f"the API server's policy does not allow to {request}{said}")
    return ApiForbidden(f"not allowed to {request}", hint=request.rule)


def _not_found(request: ApiRequest, status: dict[str, Any], body: bytes | None) -> HastewardError:
    """Only a 404 of the API server itself proves that the object does not exist; a load
    balancer's does not.
    """
    if status.get("reason") == "NotFound" and (status.get("details") or {}).get("name"):
        return ApiNotFound(f"{request.what} does not exist")
    if status or (body or b"").startswith(b"404 page not found"):
        return ApiNotFound(
            f"the API server does not serve {request.resource.title} ({request.resource.version})",
            code="kubernetes.kind_unknown",
        )
    return ApiUnavailable(f"{request} was answered with a 404 that is not from an API server")


def _chain(error: BaseException) -> Iterator[BaseException]:
    """The error and all errors that it wraps, outermost first."""
    seen: set[int] = set()
    todo: list[object] = [error]
    while todo:
        item = todo.pop(0)
        if isinstance(item, BaseException) and id(item) not in seen:
            seen.add(id(item))
            yield item
            todo += [getattr(item, "reason", None), item.__cause__, item.__context__, *item.args]


def why(error: BaseException) -> str:
    """The cause of a connection error in a few words."""
    for item in _chain(error):
        match item:
            case ssl.SSLCertVerificationError():
                return f"its certificate was not accepted ({item.verify_message})"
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


def unreachable(
    request: ApiRequest, host: str, error: BaseException, *, wrote: bool = False
) -> ApiUnavailable:
    """The error for a request without an answer. With `wrote`, the request may have been carried out."""
    tls = any(isinstance(item, ssl.SSLError) for item in _chain(error))
    doubt = "; it is not known whether it was carried out" if wrote else ""
    failure = ApiUnavailable(
        f"could not {request}: no answer from {host}: {why(error)}{doubt}",
        hint="check the certificate authority of this kubeconfig cluster" if tls else "",
        code="kubernetes.tls" if tls else "",
    )
    failure.retryable = not tls
    return failure
