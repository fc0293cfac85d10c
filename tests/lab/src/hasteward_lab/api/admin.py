"""The lab's control endpoints under `/lab/`: faults, the audit log, and direct access to the kubelet."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Protocol

from aiohttp import web

from hasteward_lab.api.context import ApiContext
from hasteward_lab.api.errors import ApiError
from hasteward_lab.faults import Fault

Json = dict[str, Any]


class Hands(Protocol):
    """Kubelet operations that bypass the Kubernetes API."""

    async def stop(self, namespace: str, pod: str, *, gentle: bool = False) -> None:
        """Stop the container, gracefully if `gentle`, and keep it stopped."""

    async def start(self, namespace: str, pod: str) -> None:
        """Let the container start again."""

    async def kill(self, namespace: str, pod: str) -> None:
        """Kill -9 the container."""

    def processes(self, namespace: str, pod: str) -> list[str]:
        """Return the command lines of all processes in the pod."""

    def fill(self, namespace: str, pod: str, leave: int) -> int:
        """Fill the volume until `leave` bytes are free; a negative value removes the filler."""


def authorize(request: web.Request, context: ApiContext) -> None:
    """Reject any token but the lab's control token."""
    if request.headers.get("Authorization") != f"Bearer {context.lab_token}":
        raise ApiError(401, "Unauthorized")


async def serve(request: web.Request, context: ApiContext, hands: Hands) -> web.Response:
    """Handle a request to a control endpoint."""
    authorize(request, context)
    action = request.path.removeprefix("/lab/").strip("/")
    body: Json = await request.json() if request.can_read_body else {}
    if action == "faults":
        return web.json_response(_handle_faults(request.method, body, context))
    if action == "audit":
        records = [record.to_json() for record in context.audit]
        if request.method == "DELETE":
            context.audit.clear()
        return web.json_response(records)
    if action == "objects":
        return web.json_response([item for _, item in context.store.everything()])
    if action == "compact":
        context.store.compact()
        return web.json_response({})
    if action == "logins":
        return web.json_response(_handle_logins(request.method, body, context))
    if action in context.extra:
        return web.json_response(await context.extra[action](body))
    return web.json_response(await _handle_pod_action(action, body, hands))


def _handle_faults(method: str, body: Json, context: ApiContext) -> Any:
    """Add a fault (POST) or clear all faults (DELETE), and return the list of faults."""
    if method == "DELETE":
        context.faults.clear()
    elif method == "POST":
        try:
            context.faults.add(Fault.from_json(body))
        except (ValueError, TypeError) as error:
            raise ApiError(400, str(error)) from None
    return context.faults.listing()


def _handle_logins(method: str, body: Json, context: ApiContext) -> Json:
    """Give out a token that can expire (POST), or let all such tokens expire (DELETE)."""
    if method == "DELETE":
        context.authenticator.expire_logins()
        return {}
    return {"token": context.authenticator.log_in(body["token"])}


async def _handle_pod_action(action: str, body: Json, kubelet: Hands) -> Any:
    """Have the kubelet perform `action` on the pod that `body` names, and return the response body."""
    lifecycle_actions: dict[str, Callable[[str, str], Awaitable[None]]] = {
        "stop": partial(kubelet.stop, gentle=bool(body.get("gentle"))),
        "start": kubelet.start,
        "kill": kubelet.kill,
    }
    namespace, pod = body.get("namespace", ""), body.get("pod", "")
    if action in lifecycle_actions:
        await lifecycle_actions[action](namespace, pod)
        return {}
    if action == "processes":
        return kubelet.processes(namespace, pod)
    if action == "fill":
        return {"free": kubelet.fill(namespace, pod, int(body.get("leave", 0)))}
    raise ApiError(404, "no such endpoint")
