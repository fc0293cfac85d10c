"""`pods/proxy`: forwards an HTTP request to a port of a pod."""

from __future__ import annotations

import ssl

import aiohttp
from aiohttp import web

from hasteward_lab.api.context import ApiContext
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.requests import Target
from hasteward_lab.api.resources import PODS

_DROPPED_REQUEST_HEADERS = {"authorization", "host", "connection", "upgrade", "accept-encoding"}
_DROPPED_REPLY_HEADERS = {"transfer-encoding", "content-length", "connection", "content-encoding"}
_TIMEOUT = 30.0


def _parse_address(name: str) -> tuple[str, str, int]:
    """Parse `[SCHEME:]POD[:PORT]` into scheme, pod and port. The defaults are http and 80."""
    parts = name.split(":")
    scheme = ""
    if len(parts) == 3 or parts[0] in {"http", "https"}:
        scheme = parts.pop(0)
    has_port = len(parts) > 1 and parts[1].isdigit()
    port = int(parts[1]) if has_port else 80
    return scheme or "http", parts[0], port


async def serve(request: web.Request, target: Target, context: ApiContext) -> web.Response:
    """Proxy a request; 503 if the pod does not answer."""
    scheme, name, port = _parse_address(target.name)
    pod = context.store.get(PODS, target.namespace, name)
    address = pod.get("status", {}).get("podIP")
    if not address:
        raise ApiError(503, f"address not allowed: pod {name} has no address yet", details={})
    url = f"{scheme}://{address}:{port}/{target.rest}"
    headers = {
        key: value for key, value in request.headers.items() if key.lower() not in _DROPPED_REQUEST_HEADERS
    }
    # The real API server does not verify the pod's certificate either.
    tls = ssl.create_default_context()
    tls.check_hostname = False
    tls.verify_mode = ssl.CERT_NONE
    timeout = aiohttp.ClientTimeout(total=_TIMEOUT)
    try:
        async with (
            aiohttp.ClientSession(timeout=timeout, auto_decompress=False) as session,
            session.request(
                request.method,
                url,
                params=request.query_string,
                headers=headers,
                data=await request.read(),
                ssl=tls,
                allow_redirects=False,
            ) as reply,
        ):
            reply_headers = {
                key: value
                for key, value in reply.headers.items()
                if key.lower() not in _DROPPED_REPLY_HEADERS
            }
            return web.Response(status=reply.status, body=await reply.read(), headers=reply_headers)
    except (aiohttp.ClientError, TimeoutError) as error:
        raise ApiError(
            503,
            f"error trying to reach service: {str(error) or 'context deadline exceeded'}",
            details={"causes": [{"reason": "UnexpectedServerResponse", "message": str(error)}]},
        ) from None
