"""The form of a restore: the fields that fit the kind of data, and the clusters that can take it."""

from http import HTTPStatus

from fastapi import Request, Response

import hasteward as hw
from hasteward_console.model.orders import Declarations
from hasteward_console.model.overview import Cluster
from hasteward_console.model.problem import Denied, refused
from hasteward_console.sites.base import Site
from hasteward_console.web.form_lists import read_form_lists
from hasteward_console.web.rendering import page, remember_cluster

_FEATURE_BY_FIELD = {"database": hw.Feature.SELECTION, "table": hw.Feature.TABLE, "as": hw.Feature.RENAME}


async def restore_form(
    request: Request,
    site: Site,
    declarations: Declarations,
    fields: dict[str, str],
    denied: Denied | None = None,
) -> Response:
    """Return the restore form, filled with `fields`. With a zone, it asks for a point in time.

    `denied` is why the submitted fields were refused.
    """
    source = remember_cluster(request, site.cluster(fields["fromCluster"]))
    if "zone" in fields and not site.recovers(source):
        raise refused("engine.unsupported", f"{source.title} cannot be restored to a point in time")
    lists = await read_form_lists(site, declarations, source, fields)
    layout = site.layout(source)
    offers = [
        name for name, feature in _FEATURE_BY_FIELD.items() if layout is None or feature in layout.features
    ]
    targets = [
        cluster for cluster in site.overview.clusters if _can_restore_into(site, cluster, source, layout)
    ]
    return page(
        request,
        "restore",
        denied.status if denied else HTTPStatus.OK,
        source=source,
        fields=fields | {"repository": lists.repository},
        offers=offers,
        moment=site.recovers(source) if "zone" in fields else [],
        logs_until=source.protection.logs_until if site.recovers(source) else None,
        changes=site.processes.line(site.words("get changes", source)),
        targets=sorted(targets, key=lambda cluster: cluster.title),
        local="ls" in site.reads,
        problem=denied.problem if denied else None,
        lists=lists,
        compares_rows=site.compares_rows(source),
    )


def _can_restore_into(
    site: Site, target: Cluster, source: Cluster, source_layout: hw.DumpLayout | None
) -> bool:
    """Whether `target` may take a backup of `source`. Where that is not known, the plan decides."""
    if not target.reachable or target.key == source.key:
        return target.reachable
    target_layout = site.layout(target)
    if any(
        layout and hw.Feature.FROM_CLUSTER not in layout.features for layout in (target_layout, source_layout)
    ):
        return False
    if target_layout is None or source_layout is None:
        return True
    # files go back to the path that they had
    has_other_paths = (
        target_layout.selection
        and source_layout.selection
        and set(target_layout.selection).isdisjoint(source_layout.selection)
    )
    return target_layout.reads(source_layout.format) and not has_other_paths
