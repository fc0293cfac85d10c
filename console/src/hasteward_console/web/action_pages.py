"""The pages of an action, such as a restore: its form, its plan, and the confirmation."""

from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

from fastapi import APIRouter, Request, Response
from pydantic import ValidationError

import hasteward as hw
from hasteward_console.model.orders import Declarations
from hasteward_console.model.problem import Denied, denial, unknown
from hasteward_console.sites.base import Site
from hasteward_console.sites.plans import Plans
from hasteward_console.web.compare_form import compare_form
from hasteward_console.web.rendering import form_fields, page, redirect, remember_cluster
from hasteward_console.web.restore_form import restore_form

_LIST_FIELDS = {"database", "gap"}
_NAME_TAKEN_CODES = {"restore.exists", "restore.name_taken"}


def _query_fields(request: Request, *names: str) -> dict[str, str]:
    return {name: request.query_params.get(name, "") for name in names}


def acts(site: Site, plans: Plans, declarations: Declarations) -> APIRouter:
    """Return the routes of the restore and compare forms, and those that plan and confirm an action."""
    routes = APIRouter(include_in_schema=False)
    _add_form_routes(routes, site, declarations)
    _add_plan_routes(routes, site, plans, declarations)
    _add_confirmation_routes(routes, site, plans)
    return routes


def _add_form_routes(routes: APIRouter, site: Site, declarations: Declarations) -> None:
    """Add the restore and compare forms. A `zone` field makes a form ask for a point in time."""

    @routes.get("/restore")
    async def restore(
        request: Request, source: str, snapshot: str = "", repository: str = "", entry: str = ""
    ) -> Response:
        fields = {"fromCluster": source, "snapshot": snapshot, "repository": repository, "entry": entry}
        return await restore_form(request, site, declarations, fields)

    @routes.get("/restore/time")
    async def restore_to_a_time(
        request: Request, source: str, at: str = "", snapshot: str = "", repository: str = ""
    ) -> Response:
        repository = repository or site.cluster(source).protection.logs_repository
        fields = {
            "fromCluster": source,
            "zone": "UTC",
            "at": at,
            "snapshot": snapshot,
            "repository": repository,
        }
        return await restore_form(request, site, declarations, fields)

    @routes.get("/restore/nearest")
    async def nearest_moments(request: Request, source: str, at: str) -> Response:
        cluster = remember_cluster(request, site.cluster(source))
        time = hw.parse_moment(at, datetime.now(UTC), UTC, "at")
        values = {"recoverable": site.recoverable(cluster), "can_recover": "time" in site.recovers(cluster)}
        return page(request, "nearest", cluster=cluster, time=time, **values)

    @routes.get("/compare")
    async def compare(request: Request, source: str) -> Response:
        fields = _query_fields(request, "repository", "snapshot", "database", "table")
        return await compare_form(request, site, declarations, {"cluster": source, **fields})

    @routes.get("/compare/time")
    async def compare_with_a_time(request: Request, source: str) -> Response:
        fields = _query_fields(request, "database", "table")
        return await compare_form(request, site, declarations, {"cluster": source, "zone": "UTC", **fields})


def _add_plan_routes(routes: APIRouter, site: Site, plans: Plans, declarations: Declarations) -> None:
    """Add the routes that make a plan. A refused form is shown again with the error."""

    @routes.post("/plans")
    async def make(request: Request) -> Response:
        fields = await form_fields(request)
        command = fields.pop("command", "")
        if command not in site.acts:
            raise unknown("command", command)
        values = {name: [text] if name in _LIST_FIELDS else text for name, text in fields.items()}
        with suppress(Denied):  # An invalid field is reported before an unknown cluster.
            remember_cluster(request, site.cluster(fields.get("cluster", "")))
        try:
            validated = declarations.requests[command].model_validate(values)
            new_plan = await plans.make(command, validated, request.state.user)
        except (Denied, ValidationError, hw.HastewardError) as error:
            if command == "restore" and "fromCluster" in fields:
                return await restore_form(request, site, declarations, fields, denial(error))
            if command == "compare" and "cluster" in fields:
                return await compare_form(request, site, declarations, fields, denial(error))
            raise
        return redirect(f"/plans/{new_plan.id}")

    @routes.post("/restore/lost")
    async def restore_lost_data(request: Request) -> Response:
        fields = await form_fields(request)
        cluster = remember_cluster(request, site.cluster(fields.get("cluster", "")))
        choice = {name: fields.get(name, "") for name in ("gap", "repository", "entry")}
        order = await plans.lost_data.order(cluster, **choice)
        try:
            new_plan = await plans.plan_order(order, request.state.user)
        except Denied as denied:
            if denied.problem.code not in _NAME_TAKEN_CODES:
                raise
            status = denied.status
            return page(request, "refusal", status, problem=denied.problem, code=status, order=order)
        return redirect(f"/plans/{new_plan.id}")


def _add_confirmation_routes(routes: APIRouter, site: Site, plans: Plans) -> None:
    """Add the routes that show and confirm a plan."""

    def page_values(request: Request, plan: str) -> dict[str, Any]:
        pending_plan = plans.get(plan, request.state.user)
        order = plans.order_of(pending_plan)
        compares_rows = site.compares_rows(order.cluster)
        return {"plan": pending_plan, "order": order, "compares_rows": compares_rows, "hint": site.hint}

    @routes.get("/plans/{plan}")
    async def show(request: Request, plan: str) -> Response:
        return page(request, "plan", problem=None, typed="", **page_values(request, plan))

    @routes.post("/plans/{plan}")
    async def confirm(request: Request, plan: str) -> Response:
        values = page_values(request, plan)
        typed = (await form_fields(request)).get("name", "")
        try:
            run = await plans.confirm(plan, typed, request.state.user)
        except Denied as denied:
            return page(request, "plan", denied.status, problem=denied.problem, typed=typed, **values)
        return redirect(f"/runs/{run.id}")
