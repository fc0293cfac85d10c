"""Delete and deletecollection, with preconditions, grace and propagation."""

from __future__ import annotations

from typing import Any

from aiohttp import web

from hasteward_lab.api import events, lists
from hasteward_lab.api.context import ApiContext
from hasteward_lab.api.errors import ApiError, qualified
from hasteward_lab.api.requests import Target
from hasteward_lab.api.resources import PODS
from hasteward_lab.api.selectors import both
from hasteward_lab.api.wire import body as bodies

Object = dict[str, Any]


async def answer(request: web.Request, target: Target, context: ApiContext) -> web.Response:
    """Handle a delete: returns the object while it is terminating, a Status once it is gone."""
    options = await bodies.read(request, required=False)
    query = request.query
    requested_grace = query.get("gracePeriodSeconds", options.get("gracePeriodSeconds"))
    propagation = query.get("propagationPolicy") or options.get("propagationPolicy") or "Background"
    if options.get("orphanDependents"):
        propagation = "Orphan"
    if propagation not in {"Background", "Foreground", "Orphan"}:
        raise ApiError(
            422, f'DeleteOptions "" is invalid: propagationPolicy: Unsupported value: "{propagation}"'
        )
    dry = "All" in (query.getall("dryRun", []) or options.get("dryRun") or [])
    grace = None if requested_grace is None else int(requested_grace)
    if target.verb == "deletecollection":
        return _delete_collection(request, target, context, grace, propagation, dry=dry)
    stored = events.stored(target.resource)
    old = context.store.get(stored, target.namespace, target.name)
    _check_preconditions(options, target, old)
    item = context.store.delete(
        stored, target.namespace, target.name, grace=grace, propagation=propagation, dry=dry
    )
    # The API server returns a deleted pod itself, and a Status for other kinds.
    if target.resource == PODS or "deletionTimestamp" in item["metadata"]:
        return web.json_response(item)
    meta = item["metadata"]
    group = {"group": target.resource.group} if target.resource.group else {}
    details = {"name": meta["name"], **group, "kind": target.resource.plural, "uid": meta["uid"]}
    status = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"}
    return web.json_response({**status, "details": details})


def _delete_collection(
    request: web.Request,
    target: Target,
    context: ApiContext,
    grace: int | None,
    propagation: str,
    *,
    dry: bool,
) -> web.Response:
    """Delete every object that matches the request's selectors, and respond with the list of them."""
    query = request.query
    match = both(query.get("labelSelector", ""), query.get("fieldSelector", ""), target.resource)
    stored = events.stored(target.resource)
    selected = [item for item in context.store.listing(stored, target.namespace or None) if match(item)]
    for item in selected:
        meta = item["metadata"]
        context.store.delete(
            stored, meta.get("namespace", ""), meta["name"], grace=grace, propagation=propagation, dry=dry
        )
    version = {"resourceVersion": str(context.store.version)}
    return lists.respond(request, target.resource, selected, version, context)


def _check_preconditions(options: Object, target: Target, old: Object) -> None:
    """Raise 409 if the stored object lacks the UID or resourceVersion that the DeleteOptions require."""
    meta, resource = old["metadata"], target.resource
    named = f'{qualified(resource.plural, resource.group)} "{target.name}"'
    labels = {"uid": "UID", "resourceVersion": "ResourceVersion"}
    for field, value in (options.get("preconditions") or {}).items():
        if value and meta.get(field) != value:
            label = labels.get(field, field)
            if field == "uid":
                hint = " The object might have been deleted and then recreated"
            else:
                hint = " The object might have been modified"
            raise ApiError(
                409,
                f"Operation cannot be fulfilled on {named}: the {label} in the precondition ({value}) does "
                f"not match the {label} in record ({meta.get(field)}).{hint}",
                details={"name": target.name, "kind": resource.plural},
            )
