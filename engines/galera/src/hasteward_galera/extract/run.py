"""The flow that turns a capture into a dump."""

from __future__ import annotations

from dataclasses import replace

from hasteward import (
    ClusterRef,
    DrillOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Helper,
    Hint,
    Manifest,
    Plan,
    RestoreSource,
    Reversal,
    RunFailed,
    Scratch,
    Step,
    Suggestion,
    capture_pod,
    helper_like,
    rounded_size,
)
from hasteward_galera.collect.clusters import member_pods
from hasteward_galera.extract.server import DATA, start_on_files
from hasteward_galera.extract.settings import read_settings
from hasteward_galera.resources import CAPTURE_FILE, CONTAINER, SCRATCH
from hasteward_sql import mysql

#: space beside the files: a new redo log, temporary tables, file system overhead
_SPARE_BYTES = 1024**3


def extract(context: EngineContext, cluster: ClusterRef, source: RestoreSource, sink: DumpSink) -> DumpProof:
    """Show the plan, recover the files in a scratch server, and write its dump to `sink`."""
    member = source.manifest.member
    helper = _scratch_pod(context, cluster, source.manifest)
    if not context.approve(_plan(cluster, source, helper)):
        return DumpProof(member, source.manifest.server_version, (), planned_only=True)
    # The user has approved the extraction, so the dump inside it must not ask again.
    approved = replace(context, approve=lambda _plan: True)
    settings = read_settings(context, cluster)
    with capture_pod(context, cluster, source, helper=helper, section="files", folder=DATA) as pod:
        try:
            server = start_on_files(context, pod, member, settings)
            proof = mysql.dump(approved, cluster, server, sink)
        except RunFailed as error:
            error.add_hint(_raw_export_command(cluster, source))
            error.add_hint(_earlier_dump_command(cluster))
            raise
    catalog = {**proof.catalog, **settings, "galera": True, "extracted_from": source.snapshot_id}
    return replace(proof, member=member, catalog=catalog)


def _scratch_pod(context: EngineContext, cluster: ClusterRef, manifest: Manifest) -> Helper:
    """Describe the pod of the scratch server, with enough space for the captured files.

    It uses the image of the capture, because a newer MariaDB may not replay the redo log.
    """
    pods = member_pods(context, cluster)
    member_pod = pods[0] if pods else {}
    image = str(manifest.catalog.get("image") or "")
    size = max(manifest.size, int(manifest.catalog.get("bytes") or 0))
    return replace(
        helper_like(member_pod, CONTAINER, DrillOptions(image=image)),
        name=f"hasteward-{cluster.name}-scratch-{context.run.id[-8:]}",
        account=member_pod.get("spec", {}).get("serviceAccountName", ""),
        scratch=(Scratch(SCRATCH, size + size // 4 + _SPARE_BYTES),),
        # the clients find the server's socket in an option file there
        environment={"HOME": SCRATCH},
    )


def _plan(cluster: ClusterRef, source: RestoreSource, helper: Helper) -> Plan:
    """Return the plan of the extraction, for the user to approve."""
    space = rounded_size(helper.scratch[0].size)
    create = f"create pod {helper.name} in {cluster.namespace} from {helper.image}, with a volume of {space}"
    return Plan(
        title=f"make a dump of the files of {source.manifest.member} in snapshot {source.snapshot_id[:8]}",
        steps=(
            Step(create, Reversal.REVERSIBLE),
            Step("unpack the files there and let MariaDB recover, without Galera, replication and events"),
            Step("dump it and save the verified dump beside the capture"),
            Step("delete the pod"),
        ),
        notes=("no member of the cluster is changed",),
    )


def _earlier_dump_command(cluster: ClusterRef) -> str:
    """Return the command that lists the dump which a repair took while the member was still running."""
    return Hint(
        Suggestion("get backups", cluster.flags, type="diverged"),
        "   # may list a dump without the member's last commits, for --snapshot",
    )


def _raw_export_command(cluster: ClusterRef, source: RestoreSource) -> str:
    """Return the command that exports the captured files as they are, for when they cannot be dumped."""
    ordinal = source.manifest.member.rpartition("-")[2]
    return Hint(
        Suggestion(
            "export",
            cluster.flags,
            instance=ordinal,
            snapshot=source.snapshot_id[:8],
            raw=True,
            file=CAPTURE_FILE,
        ),
        "   # the files themselves",
    )
