"""Assembles the API server: authentication, authorization, faults, audit and routing."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace

from aiohttp import web

from hasteward_lab.api import admin, discovery, logs, openapi, openapi_v2, portforward, proxy, rest, watch
from hasteward_lab.api import exec as exec_stream
from hasteward_lab.api.auth.identity import User
from hasteward_lab.api.auth.rbac import Attributes
from hasteward_lab.api.auth.reviews import allows
from hasteward_lab.api.context import ApiContext, AuditRecord
from hasteward_lab.api.errors import ApiError, forbidden, injected, no_path
from hasteward_lab.api.requests import Target, group_version, parse
from hasteward_lab.faults import Call

Handler = Callable[[web.Request], Awaitable[web.StreamResponse]]

_MAX_BODY = 8 << 20
_STREAMING_SUBRESOURCES = {"exec", "attach", "portforward"}


def build(context: ApiContext, hands: admin.Hands) -> web.Application:
    """Build the API as an aiohttp application."""

    async def handle(request: web.Request) -> web.StreamResponse:
        if request.path.startswith("/lab/"):
            return await admin.serve(request, context, hands)
        if context.away and request.transport:
            request.transport.abort()
            return web.Response()
        request["user"] = context.authenticator.user(request)
        target = parse(request, context.catalog)
        if target is None:
            return _serve_non_resource(request, context)
        return await _serve_resource(request, target, context)

    @web.middleware
    async def errors(request: web.Request, handler: Handler) -> web.StreamResponse:
        try:
            return await handler(request)
        except ApiError as error:
            headers = {"Retry-After": "1"} if error.code == 429 else {}
            return web.json_response(error.body(), status=error.code, headers=headers)

    async def audit(request: web.Request, response: web.StreamResponse) -> None:
        # Record the status when the response starts, because a stream may stay open for long.
        record: AuditRecord | None = request.get("audit")
        if record:
            record.code = response.status

    application = web.Application(middlewares=[errors], client_max_size=_MAX_BODY)
    application.on_response_prepare.append(audit)
    application.router.add_route("*", "/{path:.*}", handle)
    return application


def _serve_non_resource(request: web.Request, context: ApiContext) -> web.Response:
    """Authorize and serve a non-resource URL: version, health, discovery or OpenAPI."""
    user: User = request["user"]
    verb = {"GET": "get", "HEAD": "head", "POST": "post"}.get(request.method, request.method.lower())
    allowed, _ = allows(context, Attributes(user, verb, path=request.path))
    if not allowed:
        raise no_path(user.name, verb, request.path)
    catalog = context.catalog
    path = request.path.rstrip("/")
    documents: dict[str, Callable[[], object]] = {
        "/version": lambda: discovery.VERSION,
        "/api": discovery.core_versions,
        "/apis": lambda: discovery.groups(catalog),
        "/openapi/v3": lambda: openapi.index(catalog),
    }
    if path in documents:
        return web.json_response(documents[path]())
    if path == "/openapi/v2":
        return web.Response(body=openapi_v2.document(catalog), content_type=openapi_v2.CONTENT_TYPE)
    if path in {"/healthz", "/livez", "/readyz"}:
        return web.Response(text="ok")
    parts = path.strip("/").split("/")
    if parts[0] == "openapi" and len(parts) > 3:
        # /openapi/v3/apis/GROUP/VERSION, or /openapi/v3/api/VERSION for the core group.
        group_name = parts[3] if parts[2] == "apis" else ""
        return web.json_response(openapi.document(catalog, group_name, parts[-1]))
    if parts[0] == "apis" and len(parts) == 2:
        api_group = discovery.group(catalog, parts[1])
        return web.json_response({"kind": "APIGroup", "apiVersion": "v1", **api_group})
    group_and_version = group_version(request)
    if group_and_version is None or not discovery.resources(catalog, *group_and_version)["resources"]:
        raise ApiError(404, "the server could not find the requested resource", details={})
    return web.json_response(discovery.resources(catalog, *group_and_version))


def _authorize(target: Target, call: Call, request: web.Request, context: ApiContext) -> None:
    """Raise 403 unless the user is authorized. A WebSocket to a pod needs both `get` and `create`."""
    user: User = request["user"]
    wanted = target.attributes(user)
    allowed, reason = allows(context, wanted)
    if not allowed:
        _note_if_roles_deny(wanted, request, context)
        raise forbidden(
            user.name,
            wanted.verb,
            wanted.combined,
            wanted.group,
            namespace=wanted.namespace,
            name=wanted.name,
            reason=reason,
        )
    if target.subresource in _STREAMING_SUBRESOURCES and request.method == "GET":
        wanted = replace(wanted, verb="create")
        allowed, reason = allows(context, wanted)
        if not allowed:
            _note_if_roles_deny(wanted, request, context)
            details = {"name": target.name, "kind": "pods"}
            raise ApiError(403, f'pods "{target.name}" is forbidden: {reason}', details=details)


def _note_if_roles_deny(wanted: Attributes, request: web.Request, context: ApiContext) -> None:
    """Record a denial, unless only an injected fault has caused it."""
    if not context.authorizer.decide(wanted).allowed:
        context.record_denial(replace(request["audit"], code=403))


async def _serve_resource(request: web.Request, target: Target, context: ApiContext) -> web.StreamResponse:
    """Audit and authorize a resource request, inject matching faults, and pass it to its handler."""
    command = " ".join(request.query.getall("command", []))
    call = target.call(request["user"].name, command)
    call = replace(call, name=target.said_name)
    request["audit"] = AuditRecord(call, target.resource.group)
    context.audit.append(request["audit"])
    delay = context.faults.take(call, "delay")
    if delay:
        await asyncio.sleep(delay.seconds)
    _authorize(target, call, request, context)
    if not target.resource.kind:
        # Authorization comes first: an unauthorized user gets 403 even for an unknown kind.
        raise ApiError(404, "the server could not find the requested resource", details={})
    fault = context.faults.take(call, "http")
    if fault:
        raise injected(fault.code, call.resource, call.name)
    if target.subresource == "exec":
        return await exec_stream.serve(request, target, context, call)
    if target.subresource == "portforward":
        return await portforward.serve(request, target, context)
    if target.subresource == "log":
        return await logs.serve(request, target, context)
    if target.subresource == "proxy":
        return await proxy.serve(request, target, context)
    if target.verb == "watch":
        return await watch.watch(request, target, context, call)
    return await rest.serve(request, target, context)
