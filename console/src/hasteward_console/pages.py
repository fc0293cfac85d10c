"""The pages. None of them waits for a command, except those that ask for a plan."""

import re
from http import HTTPStatus
from typing import Annotated, Any

from fastapi import APIRouter, Query, Request, Response

import hasteward as hw
from hasteward_console import figures
from hasteward_console.acts import acts
from hasteward_console.api import RunId
from hasteward_console.guard import cookie_name
from hasteward_console.logins import SESSION_SECONDS, Logins
from hasteward_console.overview import Cluster
from hasteward_console.plans import Plans
from hasteward_console.rendering import form_fields, page, see
from hasteward_console.site import Site

__all__ = ["acts", "login", "views"]

_PAGE = 100
_RUNS = 100
#: the runs among which those of one cluster are looked for
_SEARCHED = 300
_MEASURED = 8
#: a browser would take ``//host`` and ``/\host`` for another site
_OWN_PATH = re.compile(r"/(?![/\\])[!-~]*")


def login(logins: Logins) -> APIRouter:
    """The routes that exchange a token for a session, and end it."""
    routes = APIRouter(include_in_schema=False)

    @routes.get("/login")
    async def form(request: Request) -> Response:
        return page(request, "login", target="/", wrong=False)

    @routes.post("/login")
    async def log_in(request: Request) -> Response:
        fields = await form_fields(request)
        target = given if _OWN_PATH.fullmatch(given := fields.get("target", "")) else "/"
        if not (secret := logins.open(fields.get("token", "").strip())):
            return page(request, "login", HTTPStatus.UNAUTHORIZED, target=target, wrong=True)
        response, secure = see(target), request.headers.get("origin", "").startswith("https:")
        response.set_cookie(cookie_name(request), secret, SESSION_SECONDS, secure=secure, httponly=True)
        return response

    @routes.post("/logout")
    async def log_out(request: Request) -> Response:
        logins.close(request.cookies.get(cookie_name(request), ""))
        response = see("/login")
        response.delete_cookie(cookie_name(request))
        return response

    return routes


def views(site: Site, plans: Plans) -> APIRouter:
    """The pages that show clusters, repositories and runs."""
    routes = APIRouter(include_in_schema=False)

    @routes.get("/")
    async def overview(
        request: Request, q: str = "", only: str = "", start: Annotated[int, Query(ge=0)] = 0
    ) -> Response:
        every = site.overview.clusters
        groups = {
            "trouble": [one for one in every if one.reasons],
            "unverified": [one for one in every if one.unverified],
        }
        found = [
            one
            for one in groups.get(only, every)
            if q.lower() in f"{one.key} {one.full_name} {one.kind}".lower()
        ]
        commands = [site.processes.line(words) for words in site.surveys]
        values = {
            "q": q,
            "only": only,
            "start": start,
            "step": _PAGE,
            "pending": bool(site.outdated) or any(cluster.health.state == "pending" for cluster in every),
            "local": bool(site.reads),
            "commands": commands,
        }
        return page(request, "overview", overview=site.overview, groups=groups, found=found, **values)

    @routes.get("/cluster")
    async def cluster(request: Request, name: str, shown: Annotated[int, Query(ge=0)] = 10) -> Response:
        found = site.cluster(name)
        return page(request, "cluster", shown=shown, **await _runs_of(site, found), **_cluster(site, found))

    @routes.get("/repositories")
    async def repositories(request: Request, name: str = "") -> Response:
        every = [one for one in site.overview.repositories if name in {"", one.name}]
        # each takes two commands, so of many the user chooses one
        measured = [one for one in ("stats", "get locks") if one in site.reads and len(every) <= _MEASURED]
        found = [
            (one, {each: site.peek(site.words(each, None, one.name)) for each in measured if one.backups})
            for one in every
        ]
        # those for the first repository stand for all
        asked = [site.words(command, None, one.name) for one, own in found[:1] for command in own]
        commands = [site.processes.line(words) for words in (("get", "repositories"), *asked)]
        return page(
            request,
            "repositories",
            overview=site.overview,
            found=found,
            commands=commands,
            local=bool(site.reads),
        )

    @routes.get("/runs")
    async def runs(request: Request) -> Response:
        found = [(one, _cluster_of(site, one)) for one in await site.runs(_RUNS)]
        return page(request, "runs", runs=found, command=site.runs_command())

    @routes.get("/runs/{run}")
    async def run(request: Request, run: RunId) -> Response:
        record, lines, offset = await plans.so_far(run)
        result = lines.pop() if lines and lines[-1]["type"] == "result" else None
        values = {"lines": lines, "offset": offset, "result": result, "command": site.runs_command(run)}
        values["cancel_hint"] = site.cancel_hint(record)
        return page(request, "run", run=record, cluster=_cluster_of(site, record), hint=site.hint, **values)

    @routes.post("/runs/{run}/cancel")
    async def cancel(request: Request, run: RunId) -> Response:
        return see(f"/runs/{(await plans.cancel(run, request.state.user)).id}")

    return routes


async def _runs_of(site: Site, cluster: Cluster) -> dict[str, Any]:
    """The rest of its page is of use also if the runs cannot be listed."""
    try:
        return {"runs": list(filter(cluster.has_run, await site.runs(_SEARCHED))), "runs_problem": None}
    except hw.HastewardError as error:
        return {"runs": [], "runs_problem": error}


def _cluster(site: Site, cluster: Cluster) -> dict[str, Any]:
    triage, listing = site.triage(cluster), site.backups(cluster)
    chart = figures.chart(listing.backups)
    values = {
        "cluster": cluster,
        "outdated": cluster.key in site.outdated,
        "unjudged": site.overview.time is None or site.behind,
        "acts": site.acts,
        "recovers": site.recovers(cluster),
        "compares_rows": site.compares_rows(cluster),
        "hint": site.hint,
        "commands": {
            one: site.processes.line(site.words(one, cluster)) for one in ("triage", "repair", "discard")
        },
        "triage": triage,
        "lanes": figures.lanes(triage.data) if triage and triage.data else [],
        "listing": listing,
        "kept": site.kept(cluster) if cluster.reachable else None,
        "local": bool(site.reads),
        "chart": chart,
    }
    if chart and "diff" in site.reads and all(listing.answers):
        older, newer = chart.points[0][2], chart.points[-1][2]
        values["growth"] = site.peek(
            (*site.words("diff", cluster, newer.repository), older.id[:8], newer.id[:8])
        )
    return values


def _cluster_of(site: Site, run: hw.RunRecord) -> Cluster | None:
    """None if it is about several, or several tables could be meant."""
    if len(run.clusters) > 1:
        return None
    found = [cluster for cluster in site.overview.clusters if cluster.has_run(run)]
    return found[0] if len(found) == 1 else None
