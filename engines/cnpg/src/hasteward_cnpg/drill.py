"""The scratch server of ``hasteward verify``: an isolated pod with the cluster's image."""

from __future__ import annotations

from contextlib import AbstractContextManager
from dataclasses import replace
from posixpath import basename, normpath

from hasteward import (
    ClusterRef,
    DrillOptions,
    EngineContext,
    Helper,
    InvalidInput,
    Json,
    Manifest,
    Provisions,
    Refused,
    ScratchServer,
    in_a_pod,
    on_this_machine,
)
from hasteward_cnpg.collect import cluster_body
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.facts.objects import extensions_of, helper_facts
from hasteward_sql.postgresql.scratch import POSTGRESQL


def drill(
    context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> AbstractContextManager[ScratchServer | None]:
    """Start the server on this machine with ``--programs``, otherwise in a pod."""
    if options.programs:
        return on_this_machine(POSTGRESQL, context, cluster, manifest, options)
    pods = member_pods(context, cluster)
    body = _cluster(context, cluster, options)
    try:
        facts = helper_facts(body, None, pods)
    except ValueError as error:
        raise Refused(
            f"no scratch server can run: {error}", hint="--scratch-image IMAGE", code="scratch.no_image"
        ) from error
    options = replace(options, settings=(*extension_paths(body, facts.provisions), *options.settings))
    helper = Helper(
        name="",
        image=facts.image,
        mounts=(),
        user=facts.user,
        group=facts.group,
        fs_group=facts.fs_group,
        pull_secrets=facts.pull_secrets,
        tolerations=facts.tolerations,
        provisions=facts.provisions,
    )
    return in_a_pod(POSTGRESQL, context, cluster, manifest, options, helper=helper, pods=list(pods.values()))


def extension_paths(body: Json, provisions: Provisions) -> list[tuple[str, str]]:
    """The settings by which a server finds the extensions in image volumes, as the operator makes them."""
    mounts = [str(mount["mountPath"]) for _, mount in provisions.images]
    settings = []
    for name, own, usual in (
        ("extension_control_path", "$system", "share"),
        ("dynamic_library_path", "$libdir", "lib"),
    ):
        folders = {one["name"]: one[name] for one in extensions_of(body) if one.get(name)}
        paths = [normpath(f"{at}/{one}") for at in mounts for one in folders.get(basename(at), [usual])]
        if paths:
            settings.append((name, ":".join([own, *paths])))
    return settings


def _cluster(context: EngineContext, cluster: ClusterRef, options: DrillOptions) -> Json:
    """The Cluster object, with the image from `options` if there is one; then it need not exist."""
    try:
        body = cluster_body(context, cluster)
    except InvalidInput:
        if not options.image:
            raise
        body = {}
    return body | {"spec": body.get("spec", {}) | {"imageName": options.image}} if options.image else body
