"""`pods/exec`: negotiates the protocol, starts the command and reports a failure to start."""

from __future__ import annotations

import json
import secrets
from typing import TYPE_CHECKING

from aiohttp import hdrs, web

from hasteward_lab.api import exec_spdy
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.messages import ERROR, STDOUT
from hasteward_lab.api.resources import PODS
from hasteward_lab.api.runtime import CommandNotFoundError, ContainerNotRunningError
from hasteward_lab.api.stream import Codec, Session
from hasteward_lab.api.tunnel import plain
from hasteward_lab.faults import STREAM_KINDS, Fault

if TYPE_CHECKING:
    from hasteward_lab.api.context import ApiContext
    from hasteward_lab.api.requests import Target
    from hasteward_lab.api.store import Object
    from hasteward_lab.api.tunnel import Tunnel
    from hasteward_lab.faults import Call

# The real server's protocols, in its order of preference. The client's order is ignored.
PROTOCOLS = (
    "v5.channel.k8s.io",
    "v4.channel.k8s.io",
    "channel.k8s.io",
    "v4.base64.channel.k8s.io",
    "base64.channel.k8s.io",
)
_SIGNAL_EXIT_BASE = 128
_DEFAULT_PROTOCOL = "v4.channel.k8s.io"


def negotiate(offered: list[str]) -> str | None:
    """Choose the subprotocol; None if none of those offered is supported.

    Like the real server, it picks a default if the client offers none.
    """
    if not offered:
        return _DEFAULT_PROTOCOL
    return next((name for name in PROTOCOLS if name in offered), None)


def container_of(pod: Object, asked: str, *more: str) -> str:
    """Return the container name `asked`, or the name of the first container if `asked` is empty.

    Raises 400 if the pod has no such container. `more` names further lists of the pod spec to search,
    such as "initContainers".
    """
    names: list[str] = []
    for field in ("containers", *more):
        names += [container["name"] for container in pod["spec"].get(field) or []]
    if asked and asked not in names:
        raise ApiError(400, f"container {asked} is not valid for pod {pod['metadata']['name']}")
    return str(asked or names[0])


def _query_flag(request: web.Request, name: str) -> bool:
    return request.query.get(name) in {"1", "true"}


async def serve(request: web.Request, target: Target, context: ApiContext, call: Call) -> web.StreamResponse:
    """Handle an exec request; returns when the stream has ended."""
    pod = context.store.get(PODS, target.namespace, target.name)
    container = container_of(pod, request.query.get("container", ""))
    argv = request.query.getall("command", [])
    if not argv:
        raise ApiError(400, "you must specify at least 1 command for the container")
    if request.headers.get("Upgrade", "").lower() == exec_spdy.UPGRADE:
        return await _serve_spdy(request, target, context, container)
    if request.headers.get("Upgrade", "").lower() != "websocket":
        raise ApiError(400, "unable to upgrade: missing upgrade headers in request")
    return await _serve_websocket(request, target, context, call, container)


async def _serve_websocket(
    request: web.Request, target: Target, context: ApiContext, call: Call, container: str
) -> web.StreamResponse:
    """Exec over WebSocket, as kubectl and the official clients use it."""
    argv = request.query.getall("command")
    header = request.headers.get(hdrs.SEC_WEBSOCKET_PROTOCOL, "")
    offered = [part.strip() for part in header.split(",") if part.strip()]
    protocol = negotiate(offered)
    if protocol is None:
        return web.Response(status=403)
    failure = ""
    process = None
    fault = context.faults.take(call, *STREAM_KINDS)
    if fault and fault.kind == "exit":
        argv = _replace_program(argv, fault)
    try:
        process = context.runtime.spawn(
            target.namespace,
            target.name,
            argv,
            stdin=_query_flag(request, "stdin"),
            tty=_query_flag(request, "tty"),
            container=container,
        )
    except ContainerNotRunningError:
        failure = f'unable to upgrade connection: container not found ("{container}")'
        if not protocol.startswith("v5"):
            return web.Response(status=500, text=f'container not found ("{container}")')
    except CommandNotFoundError as error:
        failure = _program_not_found_message(str(error))
    socket = web.WebSocketResponse(
        protocols=(protocol,), compress=False, max_msg_size=0, timeout=2.0, autoping=True
    )
    socket.headers[hdrs.SEC_WEBSOCKET_PROTOCOL] = protocol
    await socket.prepare(request)
    codec = Codec(protocol)
    if process is None:
        await codec.send(socket, STDOUT, b"")
        if codec.has_status:
            await codec.send(socket, ERROR, json.dumps(_internal_error_status(failure)).encode())
        await socket.close(code=1000)
        return socket
    await Session(request, socket, codec, process, runtime=context.runtime, fault=fault).run()
    return socket


def _replace_program(argv: list[str], fault: Fault) -> list[str]:
    """Replace the program in `argv` with a script that writes `fault.after` bytes and exits.

    The exit status is `fault.code`; above 128 the script kills itself with that signal. The arguments before
    `fault.command`, such as a wrapper, are kept.
    """
    starts = (index for index in range(len(argv)) if " ".join(argv[index:]).startswith(fault.command))
    program_index = next(starts, len(argv))
    # A lab started in the background ignores SIGINT, so an explicit exit follows the signal.
    signal = f"kill -{fault.code - _SIGNAL_EXIT_BASE} $$; " if fault.code > _SIGNAL_EXIT_BASE else ""
    script = f"echo the program says why >&2; head -c {fault.after} /dev/zero; {signal}exit {fault.code}"
    return [*argv[:program_index], "sh", "-c", script]


async def _serve_spdy(
    request: web.Request, target: Target, context: ApiContext, container: str
) -> web.StreamResponse:
    """Exec over SPDY, as older kubectl versions use it."""
    offered = ",".join(request.headers.getall("X-Stream-Protocol-Version", []))
    if exec_spdy.PROTOCOL not in [part.strip() for part in offered.split(",")]:
        return web.Response(status=403)
    argv = request.query.getall("command")
    tty = _query_flag(request, "tty")
    failure = ""
    process = None
    try:
        process = context.runtime.spawn(
            target.namespace,
            target.name,
            argv,
            stdin=_query_flag(request, "stdin"),
            tty=tty,
            container=container,
        )
    except ContainerNotRunningError:
        raise ApiError(
            500,
            f'unable to upgrade connection: container not found ("{container}")',
            details={},
        ) from None
    except CommandNotFoundError as error:
        failure = _program_not_found_message(str(error))
    wanted = {name for name in ("stdin", "stdout", "stderr") if _query_flag(request, name)}

    async def carry(tunnel: Tunnel) -> None:
        session = exec_spdy.Session(tunnel, wanted)
        if process is None:
            await session.refuse(_internal_error_status(failure))
        else:
            await session.run(process, context.runtime)

    return await plain(request, exec_spdy.PROTOCOL, carry)


def _program_not_found_message(program: str) -> str:
    """Return the container runtime's error message for a program that does not exist."""
    steps = (
        "error executing command in container",
        "failed to exec in container",
        f'failed to start exec "{secrets.token_hex(32)}"',
        "OCI runtime exec failed",
        "exec failed",
        "unable to start container process",
        f'exec: "{program}"',
        "executable file not found in $PATH",
    )
    return ": ".join(steps)


def _internal_error_status(message: str) -> Object:
    return {
        "metadata": {},
        "status": "Failure",
        "message": f"Internal error occurred: {message}",
        "reason": "InternalError",
        "details": {"causes": [{"message": message}]},
        "code": 500,
    }
