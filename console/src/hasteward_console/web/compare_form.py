"""The form of a comparison of rows. It reads only the repository: the live data is dumped by the run."""

from http import HTTPStatus

from fastapi import Request, Response

from hasteward_console.model.orders import Declarations
from hasteward_console.model.problem import Denied, refused
from hasteward_console.sites.base import Site, require_reachable
from hasteward_console.sites.processes import flag
from hasteward_console.web.form_lists import read_form_lists
from hasteward_console.web.rendering import page, remember_cluster


async def compare_form(
    request: Request,
    site: Site,
    declarations: Declarations,
    fields: dict[str, str],
    denied: Denied | None = None,
) -> Response:
    """Return the form, filled with `fields`. With a zone, it asks for a point in time instead of a snapshot.

    `denied` is why the fields were refused. A site that cannot compare shows the command instead.
    """
    source = remember_cluster(request, site.cluster(fields["cluster"]))
    require_reachable(source)
    if not site.compares_rows(source):
        raise refused("engine.unsupported", f"the rows of {source.title} cannot be compared")
    if "zone" in fields and not site.recovers(source):
        raise refused("engine.unsupported", f"{source.title} cannot be recovered to a point in time")
    lists = await read_form_lists(site, declarations, source, fields)
    words = site.words("compare", source, lists.repository)
    for name in ("snapshot", "database", "table"):
        if fields.get(name):
            words += flag(name, fields[name])
    return page(
        request,
        "compare",
        denied.status if denied else HTTPStatus.OK,
        source=source,
        fields=fields | {"repository": lists.repository},
        lists=lists,
        recovers=site.recovers(source) if "zone" in fields else site.offered_recoveries(source),
        changes=site.processes.line(site.words("get changes", source)),
        command=site.processes.line(words),
        local="compare" in site.acts,
        problem=denied.problem if denied else None,
    )
