"""The engine's options, and where its backups are."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward import InvalidInput, Kind, OptionSpec

if TYPE_CHECKING:  # `--help` imports this module, and does not need the ports
    from hasteward import ClusterRef, EngineContext

NAME = "victoriametrics"
#: the name of a backup: when its run began, and a part of the run's id
BACKUP = r"\d{8}T\d{6}Z-[0-9a-f]{6}"
LOCAL = "fs://"

OPTIONS = (
    OptionSpec(
        "vm_destination",
        "Where vmbackup stores backups: fs:///DIR, s3://BUCKET/DIR, gs://... or azblob://...",
        metavar="URL",
        form=r"(fs:///|(s3|gs|azblob)://[^/@]+(/|$)).*",
        essential_for=("vmrestore",),
    ),
    OptionSpec(
        "vm_data_path",
        "The server's -storageDataPath, as vmbackup sees it.",
        default="/var/lib/victoria-metrics",
        metavar="DIR",
        form="/.+",
    ),
    OptionSpec(
        "vm_url",
        "The server's address, as vmbackup sees it, without a login.",
        default="http://127.0.0.1:8428",
        metavar="URL",
        form=r"https?://[^@?\s]+",
    ),
    OptionSpec(
        "vm_flag",
        "A flag for vmbackup and vmrestore, such as -credsFilePath=FILE; may be repeated.",
        Kind.LIST,
        metavar="-NAME=VALUE",
    ),
    OptionSpec(
        "pod",
        "Name of the pod, its StatefulSet or its Deployment, if it differs from the cluster name (-c).",
        metavar="NAME",
    ),
    OptionSpec("container", "Container in the pod, if it has several.", metavar="NAME"),
    OptionSpec(
        "vm_backup",
        "The backup to restore. With fs://, by default the newest complete one.",
        metavar="NAME",
        form=BACKUP,
        in_file=False,
        in_environment=False,
        verbs=("vmrestore",),
    ),
    OptionSpec(
        "vm_into",
        "The empty directory to restore into; by default, --vm-data-path.",
        metavar="DIR",
        form="/.+",
        in_file=False,
        in_environment=False,
        verbs=("vmrestore",),
    ),
)


def destination(context: EngineContext) -> str:
    """Return the value of ``--vm-destination``. Raises InvalidInput if it is missing."""
    given = context.options.get("vm_destination")
    if not given:
        raise InvalidInput(
            "--vm-destination is required",
            hint="add --vm-destination fs:///DIR, or the URL of a bucket",
            code="setting.missing",
        )
    return str(given).rstrip("/")


def folder(context: EngineContext, cluster: ClusterRef) -> str:
    """Return the URL of this cluster's own folder of backups, which lets clusters share a destination."""
    return f"{destination(context)}/{cluster.namespace}/{cluster.name}"
