"""List requests: selectors, pagination over a consistent snapshot, and table output."""

from __future__ import annotations

import base64
import json
from typing import Any

from aiohttp import web

from hasteward_lab.api import events, quota, table
from hasteward_lab.api.context import ApiContext
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.requests import Target
from hasteward_lab.api.resources import CLAIMS, PODS, QUOTAS, Resource
from hasteward_lab.api.selectors import both

Object = dict[str, Any]

_STALE_TOKEN_MESSAGE = (
    "The provided continue parameter is too old to display a consistent list result. You can start a new "
    "list without the continue parameter, or use the continue token in this response to retrieve the "
    "remainder of the results. Continuing with the provided token results in an inconsistent list - objects "
    "that were created, modified, or deleted between the time the first chunk was returned and now may show "
    "up in the list."
)


def answer(request: web.Request, target: Target, context: ApiContext) -> web.Response:
    """Answer a list request with the matching objects, or with one page of them if it sets `limit`."""
    query = request.query
    match = both(query.get("labelSelector", ""), query.get("fieldSelector", ""), target.resource)
    namespace = target.namespace or None
    version, start = _list_position(query.get("continue", ""), query, context)
    stored = events.stored(target.resource)
    try:
        rows = context.store.listing_at(stored, namespace, version)
    except ApiError as error:
        if error.code == 410 and query.get("continue"):
            raise ApiError(410, _STALE_TOKEN_MESSAGE) from None
        raise
    rows = [events.shown(target.resource, item) for item in rows if _sort_key(item) > start]
    items = [item for item in rows if match(item)]
    if stored == QUOTAS and namespace:
        pods, claims = context.store.listing(PODS, namespace), context.store.listing(CLAIMS, namespace)
        items = [quota.with_status(item, pods, claims) for item in items]
    meta: Object = {"resourceVersion": str(version)}
    limit = int(query.get("limit") or 0)
    if limit and len(items) > limit:
        if not (query.get("labelSelector") or query.get("fieldSelector")):
            meta["remainingItemCount"] = len(items) - limit
        items = items[:limit]
        meta["continue"] = _continue_token(version, _sort_key(items[-1]))
    return respond(request, target.resource, items, meta, context)


def respond(
    request: web.Request, resource: Resource, items: list[Object], meta: Object, context: ApiContext
) -> web.Response:
    """Write a list in the form the client accepts."""
    accept = request.headers.get("Accept", "")
    if table.wanted(accept):
        include = request.query.get("includeObject", "")
        defined = context.catalog.version_of(resource)
        return web.json_response(table.render(resource, items, meta, include, defined))
    kind, api_version = f"{resource.kind}List", resource.api_version
    if "as=PartialObjectMetadataList" in accept:
        kind, api_version = "PartialObjectMetadataList", "meta.k8s.io/v1"
        items = [table.partial(item) for item in items]
    return web.json_response({"kind": kind, "apiVersion": api_version, "metadata": meta, "items": items})


def _sort_key(item: Object) -> tuple[str, str]:
    return item["metadata"].get("namespace", ""), item["metadata"]["name"]


def _list_position(token: str, query: Any, context: ApiContext) -> tuple[int, tuple[str, str]]:
    """Return the resourceVersion to list at, and the (namespace, name) to continue after.

    `token` is the request's `continue` parameter, which is empty for the first page.
    """
    current = context.store.version
    if token:
        try:
            decoded = json.loads(base64.urlsafe_b64decode(token + "=="))
            return int(decoded["rv"]), (decoded["start"][0], decoded["start"][1])
        except ValueError, KeyError, TypeError:
            raise ApiError(400, f"continue key is not valid: {token}") from None
    asked, match_mode = query.get("resourceVersion", ""), query.get("resourceVersionMatch", "")
    if not asked.isdigit() and asked:
        raise ApiError(400, f'Invalid value: "{asked}": strconv.ParseUint: parsing "{asked}": invalid syntax')
    if match_mode and not asked:
        raise ApiError(400, "resourceVersionMatch is forbidden unless resourceVersion is provided")
    if match_mode == "Exact":
        return int(asked), ("", "")
    if asked and int(asked) > current:
        # The store rejects a version that is too new.
        return int(asked), ("", "")
    return current, ("", "")


def _continue_token(version: int, last: tuple[str, str]) -> str:
    """Encode the position after the object `last` as the `continue` token for the next page."""
    data = {"v": "meta.k8s.io/v1", "rv": version, "start": list(last)}
    return base64.urlsafe_b64encode(json.dumps(data, separators=(",", ":")).encode()).rstrip(b"=").decode()
