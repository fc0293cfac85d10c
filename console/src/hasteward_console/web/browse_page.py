"""The page that shows what a backup holds."""

import asyncio
import contextlib
from typing import Any

from fastapi import APIRouter, Request, Response

from hasteward_console.model.orders import Declarations
from hasteward_console.model.overview import Backup
from hasteward_console.model.problem import unknown
from hasteward_console.sites.backup_contents import PAGE_SIZE, Contents
from hasteward_console.sites.base import Site
from hasteward_console.web.rendering import page, remember_cluster

#: seconds after which the page is sent without the listing, and fetches it later
_TIMEOUT = 3


def requested_contents(
    site: Site, declarations: Declarations, source: str, fields: dict[str, str]
) -> Contents:
    """Return the part of a backup that the fields of a page or form select, validated like an API request.

    `source` is the key of the cluster. The repository defaults to the one with its newest backup.
    """
    if "ls" not in declarations.requests:
        raise unknown("command", "ls")
    names = ("repository", "snapshot", "entry", "match", "offset")
    given = {name: fields[name] for name in names if fields.get(name)}
    request = declarations.requests["ls"].model_validate({"cluster": source, **given})
    values = request.model_dump(exclude_none=True, exclude={"cluster"})
    cluster = site.cluster(source)
    values.setdefault("repository", cluster.protection.first_repository)
    site.require_repository(values["repository"])
    return Contents(site, cluster, **values)


def router(site: Site, declarations: Declarations) -> APIRouter:
    """Return the route of the page that lists a backup's contents."""
    routes = APIRouter(include_in_schema=False)

    @routes.get("/browse")
    async def browse(request: Request, source: str) -> Response:
        """Show a page of a backup's contents. A slow listing is left out, and fetched by the page later."""
        remember_cluster(request, site.cluster(source))
        contents = requested_contents(site, declarations, source, dict(request.query_params))
        command = site.processes.line(contents.words())
        local = "ls" in site.reads
        answer = None
        series: list[Backup] = []
        if local:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_TIMEOUT):
                    answer, series = await asyncio.gather(contents.read(), contents.series())
        snapshot = answer.data["snapshot"][:8] if answer and answer.data else contents.snapshot
        values = {
            "contents": contents,
            "answer": answer,
            "command": command,
            "local": local,
            "step": PAGE_SIZE,
        }
        return page(request, "browse", snapshot=snapshot, **values, **_neighbours(series, snapshot))

    return routes


def _neighbours(series: list[Backup], snapshot: str) -> dict[str, Any]:
    """Return the backup whose id starts with `snapshot`, and the backups before and after it, for links.

    `series` is newest first. Recovered and imported snapshots do not count as neighbours.
    """
    series = [backup for backup in series if not backup.is_derived or backup.id.startswith(snapshot)]
    for index, backup in enumerate(series):
        if backup.id.startswith(snapshot):
            later = series[index - 1] if index > 0 else None
            earlier = series[index + 1] if index + 1 < len(series) else None
            return {"later": later, "backup": backup, "earlier": earlier}
    return {"later": None, "backup": None, "earlier": None}
