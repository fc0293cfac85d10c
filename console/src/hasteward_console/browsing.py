"""The page that shows what a backup holds."""

import asyncio
import contextlib
from typing import Any

from fastapi import APIRouter, Request, Response

from hasteward_console.contents import PAGE, Contents
from hasteward_console.orders import Declarations
from hasteward_console.overview import Backup
from hasteward_console.problem import unknown
from hasteward_console.rendering import page
from hasteward_console.site import Site

#: seconds after which the page is sent without the listing, and fetches it later
_PATIENCE = 3


def asked_for(site: Site, declarations: Declarations, source: str, fields: dict[str, str]) -> Contents:
    """What the fields of a page or a form name, checked like a request to the API."""
    if "ls" not in declarations.requests:
        raise unknown("command", "ls")
    names = ("repository", "snapshot", "entry", "match", "offset")
    given = {name: fields[name] for name in names if fields.get(name)}
    request = declarations.requests["ls"].model_validate({"cluster": source, **given})
    values, cluster = request.model_dump(exclude_none=True, exclude={"cluster"}), site.cluster(source)
    site.require_repository(values.setdefault("repository", next(iter(cluster.protection.repositories), "")))
    return Contents(site, cluster, **values)


def router(site: Site, declarations: Declarations) -> APIRouter:
    """Its route."""
    routes = APIRouter(include_in_schema=False)

    @routes.get("/browse")
    async def browse(request: Request, source: str) -> Response:
        contents = asked_for(site, declarations, source, dict(request.query_params))
        command, local, answer = site.processes.line(contents.words()), "ls" in site.reads, None
        series: list[Backup] = []
        if local:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_PATIENCE):
                    answer, series = await asyncio.gather(contents.read(), contents.series())
        snapshot = answer.data["snapshot"][:8] if answer and answer.data else contents.snapshot
        values = {"contents": contents, "answer": answer, "command": command, "local": local, "step": PAGE}
        return page(request, "browse", snapshot=snapshot, **values, **_neighbours(series, snapshot))

    return routes


def _neighbours(series: list[Backup], snapshot: str) -> dict[str, Any]:
    series = [backup for backup in series if not backup.expires or backup.id.startswith(snapshot)]
    for later, backup, earlier in zip([None, *series], series, [*series[1:], None], strict=False):
        if backup.id.startswith(snapshot):
            return {"later": later, "backup": backup, "earlier": earlier}
    return {"later": None, "backup": None, "earlier": None}
