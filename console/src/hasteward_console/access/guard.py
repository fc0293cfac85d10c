"""The checks that every request passes before routing. A new route needs a login unless it is listed here."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable
from dataclasses import dataclass
from http import HTTPStatus
from urllib.parse import urlsplit

from starlette.datastructures import MutableHeaders
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from hasteward_console.access.logins import Logins, User
from hasteward_console.access.peers import peer_uid
from hasteward_console.model.problem import Denied

BODY_BYTES = 16 * 1024
_BODY_SECONDS = 10
STATIC = ("console.css", "console.js", "icon.svg")
#: the paths that need no login
OPEN = frozenset({"/login", "/logout", *(f"/static/{name}" for name in STATIC)})
#: with any port, because a tunnel may change it
_LOOPBACK = re.compile(r"(localhost|127\.\d+\.\d+\.\d+|\[::1\])(:\d+)?")
_SECURITY_HEADERS = {
    "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self';"
    " connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    # with `no-referrer`, browsers would send `Origin: null` with our own forms
    "Referrer-Policy": "same-origin",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


def cookie_name(request: Request) -> str:
    """Return the name of the session cookie, which includes the port.

    Cookies ignore ports, so two consoles on one host would otherwise end each other's sessions.
    """
    port = request.headers["host"].rpartition(":")[2]
    return f"hasteward-{port}" if port.isdecimal() else "hasteward"


@dataclass
class Guard:
    """Middleware that checks host, origin, login, role and size. `refuse` builds the error response."""

    app: ASGIApp
    logins: Logins
    public_url: str
    refuse: Callable[[Request, Denied], Response]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Refuse a request that fails a check, or pass it on with its user. Add the security headers."""
        request = Request(scope, receive)
        request.state.user = None

        async def with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                for name, value in _SECURITY_HEADERS.items():
                    MutableHeaders(scope=message).setdefault(name, value)
            await send(message)

        try:
            self._require_host(request)
            self._require_origin(request)
            if scope["path"] not in OPEN:
                request.state.user = self._authenticate(request)
                _require_role(request, request.state.user)
            unread: list[Message] = [{"type": "http.request", "body": await _read_body(request)}]
        except Denied as denied:
            await self.refuse(request, denied)(scope, receive, with_headers)
            return

        async def replay_body() -> Message:
            # the size check has consumed the body, so the application gets our copy first
            return unread.pop() if unread else await receive()

        await self.app(scope, replay_body, with_headers)

    def _require_host(self, request: Request) -> None:
        """Raise Denied unless the Host header names loopback or the public URL.

        This prevents DNS rebinding: a foreign page could let its own name resolve to our address, and would
        then count as the same origin.
        """
        host = request.headers.get("host", "").lower()
        if not (_LOOPBACK.fullmatch(host) or (host and host == urlsplit(self.public_url).netloc)):
            message = "this is not the console's address"
            hint = "if it should be, start the console with --public-url"
            raise Denied(HTTPStatus.MISDIRECTED_REQUEST, "console.host", message, hint)

    def _require_origin(self, request: Request) -> None:
        """Raise Denied for a cross-site request (CSRF). Another site may link to a page, nothing more."""
        headers = request.headers
        origin = headers.get("origin")
        site = headers.get("sec-fetch-site")
        is_link = request.method == "GET" and headers.get("sec-fetch-dest") == "document"
        if origin is not None:
            is_allowed = origin == self.public_url or origin == f"http://{headers['host']}"
        elif site is not None:
            is_allowed = site in {"same-origin", "none"} or is_link
        else:
            # Browsers name the origin of every POST, so this should be a script. It must not change
            # anything with a login that a browser would add by itself.
            is_allowed = (
                request.method == "GET"
                or _bearer_token(request) is not None
                or not self._has_implicit_login(request)
            )
        if not is_allowed:
            raise Denied(HTTPStatus.FORBIDDEN, "console.origin", "the request comes from another site")

    def _has_implicit_login(self, request: Request) -> bool:
        """Whether the request has a cookie or proxy login, which a browser adds to requests of any site."""
        return cookie_name(request) in request.cookies or bool(self._name_from_proxy(request))

    def _name_from_proxy(self, request: Request) -> str:
        """Return the user name that the trusted proxy has sent, or "" if there is none."""
        proxy = self.logins.proxy
        if not proxy or not request.client:
            return ""
        return proxy.named(request.client.host, request.headers.getlist(proxy.header))

    def _authenticate(self, request: Request) -> User:
        """Return the user, by bearer token, proxy header or session cookie, in that order, or raise
        Denied.
        """
        token = _bearer_token(request)
        proxy = self.logins.proxy
        user = self.logins.by_token(token) if token else None
        # also with a token that is not ours: the proxy may pass on one of its own
        if user is None and proxy and (name := self._name_from_proxy(request)):
            user = proxy.user(name)
            if user is None:
                hint = "ask for a role; the console grants it with --proxy-user"
                raise Denied(HTTPStatus.FORBIDDEN, "console.role", f"{name} has no role here", hint)
        if user is None and token is None:
            user = self.logins.by_session(request.cookies.get(cookie_name(request), ""), peer_uid(request))
        if user is None:
            hint = "send the header `Authorization: Bearer TOKEN`"
            raise Denied(HTTPStatus.UNAUTHORIZED, "console.login", "a login is required", hint)
        return user


def _bearer_token(request: Request) -> str | None:
    scheme, _, token = request.headers.get("authorization", "").partition(" ")
    return token.strip() if scheme.lower() == "bearer" else None


def _require_role(request: Request, user: User) -> None:
    """Raise Denied if a user who may only view sends anything but a GET."""
    if request.method != "GET" and not user.operates:
        message = f"{user.name} has the role {user.role}, and this needs the role operate"
        raise Denied(HTTPStatus.FORBIDDEN, "console.role", message)


async def _read_body(request: Request) -> bytes:
    """Return the whole request body. Raise Denied if it is too large or arrives too slowly."""
    too_large = Denied(
        HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "console.too_large", f"the body exceeds {BODY_BYTES} bytes"
    )
    if int(request.headers.get("content-length", 0)) > BODY_BYTES:
        raise too_large
    body = b""
    try:
        async with asyncio.timeout(_BODY_SECONDS):
            async for chunk in request.stream():
                body += chunk
                if len(body) > BODY_BYTES:
                    raise too_large
    except TimeoutError, ClientDisconnect:
        message = f"the body did not arrive within {_BODY_SECONDS} s"
        raise Denied(HTTPStatus.REQUEST_TIMEOUT, "console.too_slow", message) from None
    return body
