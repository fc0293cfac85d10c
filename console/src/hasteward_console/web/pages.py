"""The pages. None of them waits for a command, except those that ask for a plan."""

import re
from collections.abc import Sequence
from http import HTTPStatus
from typing import Annotated, Any

from fastapi import APIRouter, Query, Request, Response

import hasteward as hw
from hasteward_console.access.guard import cookie_name
from hasteward_console.access.logins import SESSION_SECONDS, Logins
from hasteward_console.access.peers import peer_uid
from hasteward_console.model import figures, time_line
from hasteward_console.model.overview import Cluster
from hasteward_console.model.run_lines import log_of, runs_ended_by
from hasteward_console.sites.base import RUNS_SEARCHED, Listing, Site
from hasteward_console.sites.lost_data import LossReport
from hasteward_console.sites.plans import Plans
from hasteward_console.web.action_pages import acts
from hasteward_console.web.api import RunId
from hasteward_console.web.rendering import form_fields, page, redirect

__all__ = ["acts", "login", "views"]

_CLUSTERS_PER_PAGE = 100
_RUNS_SHOWN = 100
_CLUSTER_RUNS_SHOWN = 5
_MAX_MEASURED_REPOSITORIES = 8
#: a browser would take ``//host`` and ``/\host`` for another site
_OWN_PATH = re.compile(r"/(?![/\\])[!-~]*")


def login(logins: Logins) -> APIRouter:
    """Return the routes that exchange a token for a session, and end it."""
    routes = APIRouter(include_in_schema=False)

    @routes.get("/login")
    async def form(request: Request) -> Response:
        return page(request, "login", target="/", wrong=False)

    @routes.post("/login")
    async def log_in(request: Request) -> Response:
        """Exchange a token for a session cookie, and redirect to the wanted page if it is one of ours."""
        fields = await form_fields(request)
        target = fields.get("target", "")
        if not _OWN_PATH.fullmatch(target):
            target = "/"
        secret = logins.open(fields.get("token", "").strip(), peer_uid(request))
        if not secret:
            return page(request, "login", HTTPStatus.UNAUTHORIZED, target=target, wrong=True)
        response = redirect(target)
        secure = request.headers.get("origin", "").startswith("https:")
        response.set_cookie(cookie_name(request), secret, SESSION_SECONDS, secure=secure, httponly=True)
        return response

    @routes.post("/logout")
    async def log_out(request: Request) -> Response:
        logins.close(request.cookies.get(cookie_name(request), ""))
        response = redirect("/login")
        response.delete_cookie(cookie_name(request))
        return response

    return routes


def views(site: Site, plans: Plans) -> APIRouter:
    """Return the pages that show clusters, repositories and runs."""
    routes = APIRouter(include_in_schema=False)

    @routes.get("/")
    async def overview(
        request: Request, q: str = "", only: str = "", start: Annotated[int, Query(ge=0)] = 0
    ) -> Response:
        """List the clusters that match the search text `q`, limited to the group `only`."""
        clusters = site.overview.clusters
        groups = {
            "trouble": [cluster for cluster in clusters if cluster.reasons],
            "unverified": [cluster for cluster in clusters if cluster.unverified],
        }
        matching = [
            cluster
            for cluster in groups.get(only, clusters)
            if q.lower() in f"{cluster.key} {cluster.full_name} {cluster.kind}".lower()
        ]
        commands = [site.processes.line(words) for words in site.surveys]
        values = {
            "q": q,
            "only": only,
            "start": start,
            "step": _CLUSTERS_PER_PAGE,
            "pending": bool(site.outdated) or any(cluster.health.state == "pending" for cluster in clusters),
            "behind": site.behind,
            **_freshness(site),
            "local": bool(site.reads),
            "commands": commands,
        }
        return page(request, "overview", overview=site.overview, groups=groups, found=matching, **values)

    @routes.get("/cluster")
    async def cluster(
        request: Request, name: str, shown: Annotated[int, Query(ge=0)] = 10, span: str = ""
    ) -> Response:
        runs = await _runs_of(site, site.cluster(name))
        selected = site.cluster(name)  # the overview may have been read again meanwhile
        alerts = [(reason, plans.lost_data.report(selected, reason)) for reason in selected.reasons]
        values = _cluster_page_values(site, selected)
        recoverable = site.recoverable(selected)
        return page(
            request,
            "cluster",
            shown=shown,
            alerts=alerts,
            command_of=plans.lost_data.command,
            recoverable=recoverable,
            picture=time_line.picture(recoverable, span) if recoverable else None,
            **runs,
            **values,
            **_growth(site, selected, values["listing"], [report for _, report in alerts if report]),
        )

    @routes.get("/edition")
    async def edition() -> Response:
        """Tell an open page whether it is outdated. Unlike the page, this starts no command."""
        return Response(site.edition, media_type="text/plain")

    @routes.get("/repositories")
    async def repositories(request: Request, name: str = "") -> Response:
        return _repositories_page(request, site, name)

    @routes.get("/runs")
    async def runs(request: Request) -> Response:
        rows = [(record, _cluster_of(site, record)) for record in await site.runs(_RUNS_SHOWN)]
        return page(request, "runs", runs=rows, command=site.runs_command(), edition=site.edition)

    @routes.get("/runs/{run}")
    async def run(request: Request, run: RunId) -> Response:
        record, lines, offset = await plans.so_far(run)
        result = lines.pop() if lines and lines[-1]["type"] == "result" else None
        values = {
            "lines": list(log_of(lines)),
            "offset": offset,
            "result": result,
            "command": site.runs_command(run),
            "cancel_hint": site.cancel_hint(record),
            "ended_by": await _run_that_ended_undo(site, record, result),
            "edition": site.edition,
        }
        return page(request, "run", run=record, cluster=_cluster_of(site, record), hint=site.hint, **values)

    @routes.post("/runs/{run}/cancel")
    async def cancel(request: Request, run: RunId) -> Response:
        record = await plans.cancel(run, request.state.user)
        return redirect(f"/runs/{record.id}")

    return routes


def _repositories_page(request: Request, site: Site, name: str) -> Response:
    """Render the repository called `name`, or all for "", and start reading their sizes and locks."""
    repositories = [repository for repository in site.overview.repositories if name in {"", repository.name}]
    queries = [command for command in ("stats", "get locks") if command in site.reads]
    if len(repositories) > _MAX_MEASURED_REPOSITORIES:
        queries = []  # each repository takes two commands, so among many the user has to choose one
    rows = []
    for repository in repositories:
        answers = {}
        if repository.backups:
            answers = {query: site.peek(site.words(query, None, repository.name)) for query in queries}
        rows.append((repository, answers))
    commands = [site.processes.line(("get", "repositories"))]
    if rows:
        # the commands for the first repository serve as examples for all
        first, answers = rows[0]
        commands += [site.processes.line(site.words(query, None, first.name)) for query in answers]
    values = {"found": rows, "commands": commands, "local": bool(site.reads), **_freshness(site)}
    return page(request, "repositories", overview=site.overview, **values)


def _freshness(site: Site) -> dict[str, Any]:
    """Return the template values with which a page of the overview's figures says how current it is."""
    return {"edition": site.edition, "out_of_touch": site.out_of_touch, "read_at": site.overview.time}


async def _run_that_ended_undo(site: Site, run: hw.RunRecord, result: hw.Json | None) -> hw.RunRecord | None:
    """Return the later run that has undone this restore, or else one that has discarded its copies."""
    if run.command != "restore" or result is None:
        return None
    later = [other for other in await site.runs(RUNS_SEARCHED) if other.begun >= run.begun]
    for command in ("undo", "discard"):
        for other in later:
            if (other.command, other.state) == (command, "done"):
                lines, _ = await site.lines(other.id, 0)
                if lines and (result["runId"] or run.id) in runs_ended_by(command, lines[-1]):
                    return other
    return None


async def _runs_of(site: Site, cluster: Cluster) -> dict[str, Any]:
    """Return the template values for a cluster's runs. A failure to list them does not fail the page."""
    try:
        runs = list(filter(cluster.has_run, await site.runs(RUNS_SEARCHED)))
        site.notice(runs)
        older_running = [run for run in runs[_CLUSTER_RUNS_SHOWN:] if run.state == "running"]
        runs = runs[:_CLUSTER_RUNS_SHOWN] + older_running
        own_states = {run.id: await _own_state(site, cluster, run) for run in runs}
    except hw.HastewardError as error:
        return {"runs": [], "own_states": {}, "runs_problem": error}
    return {"runs": runs, "own_states": own_states, "runs_problem": None}


async def _own_state(site: Site, cluster: Cluster, run: hw.RunRecord) -> str:
    """Return the state of the cluster's jobs if a run has failed only for other clusters, otherwise ""."""
    if run.command != "run" or run.exit_code != hw.ExitCode.PARTIAL:
        return ""
    lines, _ = await site.lines(run.id, 0)
    result = lines[-1].get("data") if lines else None
    return cluster.state_despite_failure(result["jobs"]) if result else ""


def _cluster_page_values(site: Site, cluster: Cluster) -> dict[str, Any]:
    """Return the template values for a cluster's page. Commands are started, but not waited for."""
    triage = site.triage(cluster)
    return {
        "cluster": cluster,
        "outdated": cluster.key in site.outdated,
        "unjudged": site.overview.time is None or site.behind,
        "behind": site.behind,
        **_freshness(site),
        "acts": site.acts,
        "recovers": site.offered_recoveries(cluster),
        "can_recover": "time" in site.recovers(cluster),
        "compares_rows": site.compares_rows(cluster),
        "hint": site.hint,
        "commands": {
            command: site.processes.line(site.words(command, cluster))
            for command in ("triage", "repair", "discard", "get status")
        },
        "triage": triage,
        "lanes": figures.lanes(triage.data) if triage and triage.data else [],
        "listing": site.backups(cluster),
        "kept": site.kept(cluster) if cluster.reachable else None,
        "local": bool(site.reads),
    }


def _growth(site: Site, cluster: Cluster, listing: Listing, reports: Sequence[LossReport]) -> dict[str, Any]:
    """Return the template values for the chart of sizes, and for the changes since its first backup.

    After a loss, the changes count from the last good backup. Earlier growth would hide what is gone.
    """
    chart = figures.chart(listing.backups)
    if not (chart and "diff" in site.reads and all(listing.answers)):
        return {"chart": chart}
    if any(report.pending for report in reports):
        return {"chart": chart, "losses": [], "growth": None}
    losses = [
        loss
        for report in reports
        for loss in report.losses
        if loss.state != "unsaved" and loss.place and loss.entry["size"]
    ]
    older, newer = chart.points[0].backup, chart.points[-1].backup
    good = {report.good.id for report in reports if report.good and losses}
    older = next((point.backup for point in chart.points[:-1] if point.backup.id in good), older)
    growth = site.peek((*site.words("diff", cluster, newer.repository), older.id[:8], newer.id[:8]))
    return {"chart": chart, "losses": losses, "growth": growth, "growth_since": older}


def _cluster_of(site: Site, run: hw.RunRecord) -> Cluster | None:
    """Return the cluster that a run worked on, or None unless exactly one cluster matches."""
    if len(run.clusters) > 1:
        return None
    matching = [cluster for cluster in site.overview.clusters if cluster.has_run(run)]
    return matching[0] if len(matching) == 1 else None
