"""The form of a restore: the fields that fit the kind of data, and the lists to pick from."""

import asyncio
import contextlib
from dataclasses import replace
from http import HTTPStatus
from typing import Any

from fastapi import Request, Response
from pydantic import ValidationError

import hasteward as hw
from hasteward_console.browsing import asked_for
from hasteward_console.contents import Contents, entry_name
from hasteward_console.orders import Declarations
from hasteward_console.overview import Cluster
from hasteward_console.problem import Denied, refused
from hasteward_console.rendering import page
from hasteward_console.site import Site

#: seconds after which the form is sent without its lists
_PATIENCE = 30
_FIELDS = {"database": hw.Feature.SELECTION, "table": hw.Feature.TABLE, "as": hw.Feature.RENAME}


async def restore_form(
    request: Request,
    site: Site,
    declarations: Declarations,
    fields: dict[str, str],
    denied: Denied | None = None,
) -> Response:
    """The form, filled with `fields`; with a zone, for a point in time. `denied` is why they were refused."""
    source = site.cluster(fields["fromCluster"])
    if "zone" in fields and not site.recovers(source):
        raise refused("engine.unsupported", f"{source.title} cannot be restored to a point in time")
    lists: dict[str, Any] = {"series": [], "listed": None, "tables": []}
    # names can be typed too, and the plan tells what is wrong with them
    with contextlib.suppress(Denied, ValidationError, TimeoutError):
        contents = asked_for(site, declarations, source.key, fields)
        fields = fields | {"repository": contents.repository}
        async with asyncio.timeout(_PATIENCE):
            await _read_lists(contents, fields.get("database", ""), lists)
    layout = site.layout(source)
    offers = [name for name, feature in _FIELDS.items() if layout is None or feature in layout.features]
    targets = [cluster for cluster in site.overview.clusters if _takes(site, cluster, source, layout)]
    return page(
        request,
        "restore",
        denied.status if denied else HTTPStatus.OK,
        source=source,
        fields=fields,
        offers=offers,
        moment=site.recovers(source) if "zone" in fields else [],
        changes=site.processes.line(site.words("get changes", source)),
        targets=sorted(targets, key=lambda cluster: cluster.title),
        local="ls" in site.reads,
        problem=denied.problem if denied else None,
        **lists,
    )


async def _read_lists(contents: Contents, database: str, lists: dict[str, Any]) -> None:
    """Fills `lists` one by one, so that a failure leaves those that were read."""
    lists["series"] = await contents.series()
    if not contents.repository:  # none has a backup of it
        return
    lists["listed"] = listed = (await contents.read()).data
    if listed and listed["kind"] == "databases" and not contents.entry:
        chosen = [entry for entry in listed["entries"] if database in {"", entry["name"]}]
        if len(chosen) == 1:
            tables = (await replace(contents, entry=entry_name(chosen[0]["place"])).read()).data
            lists["tables"] = tables["entries"] if tables else []


def _takes(site: Site, target: Cluster, source: Cluster, saved: hw.DumpLayout | None) -> bool:
    """Whether `target` may take a backup of `source`. Where that is not known, the plan decides."""
    if not target.reachable or target.key == source.key:
        return target.reachable
    own = site.layout(target)
    if any(layout and hw.Feature.FROM_CLUSTER not in layout.features for layout in (own, saved)):
        return False
    if own is None or saved is None:
        return True
    # files go back to the path that they had
    elsewhere = own.selection and saved.selection and set(own.selection).isdisjoint(saved.selection)
    return own.reads(saved.format) and not elsewhere
