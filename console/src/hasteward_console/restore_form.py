"""The form of a restore: the fields that fit the kind of data, and the clusters that can take it."""

from http import HTTPStatus

from fastapi import Request, Response

import hasteward as hw
from hasteward_console.form_lists import read_form_lists
from hasteward_console.orders import Declarations
from hasteward_console.overview import Cluster
from hasteward_console.problem import Denied, refused
from hasteward_console.rendering import page
from hasteward_console.site import Site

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
    lists = await read_form_lists(site, declarations, source, fields)
    layout = site.layout(source)
    offers = [name for name, feature in _FIELDS.items() if layout is None or feature in layout.features]
    targets = [cluster for cluster in site.overview.clusters if _takes(site, cluster, source, layout)]
    return page(
        request,
        "restore",
        denied.status if denied else HTTPStatus.OK,
        source=source,
        fields=fields | {"repository": lists.repository},
        offers=offers,
        moment=site.recovers(source) if "zone" in fields else [],
        changes=site.processes.line(site.words("get changes", source)),
        targets=sorted(targets, key=lambda cluster: cluster.title),
        local="ls" in site.reads,
        problem=denied.problem if denied else None,
        lists=lists,
        compares_rows=site.compares_rows(source),
    )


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
