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
from hasteward_cnpg.collect.clusters import member_pods
from hasteward_cnpg.collect.triage import cluster_body
from hasteward_cnpg.facts.objects import extensions_of, helper_facts
from hasteward_sql.postgresql import POSTGRESQL


def drill(
    context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> AbstractContextManager[ScratchServer | None]:
    """Start an empty scratch server: on this machine with ``--programs``, otherwise in a pod."""
    if options.programs:
        return on_this_machine(POSTGRESQL, context, cluster, manifest, options)
    pods = member_pods(context, cluster)
    body = _cluster_with_image(context, cluster, options)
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
    """Return the settings by which a server finds extensions in image volumes, as the operator sets them.

    `body` is the Cluster object, in which each extension may name its own folders.
    """
    mount_paths = [str(mount["mountPath"]) for _, mount in provisions.images]
    settings = []
    for setting, builtin_path, default_folder in (
        ("extension_control_path", "$system", "share"),
        ("dynamic_library_path", "$libdir", "lib"),
    ):
        declared_folders = {
            extension["name"]: extension[setting]
            for extension in extensions_of(body)
            if extension.get(setting)
        }
        paths = []
        for mount_path in mount_paths:
            folders = declared_folders.get(basename(mount_path), [default_folder])
            paths += [normpath(f"{mount_path}/{folder}") for folder in folders]
        if paths:
            settings.append((setting, ":".join([builtin_path, *paths])))
    return settings


def _cluster_with_image(context: EngineContext, cluster: ClusterRef, options: DrillOptions) -> Json:
    """Return the Cluster object that the scratch pod is modelled on, with ``--scratch-image`` as its image.

    Without that option the Cluster is returned as it is. With it, a backup can be verified even if the
    Cluster no longer exists.
    """
    try:
        body = cluster_body(context, cluster)
    except InvalidInput:
        if not options.image:
            raise
        body = {}
    if not options.image:
        return body
    spec = body.get("spec", {}) | {"imageName": options.image}
    return body | {"spec": spec}
