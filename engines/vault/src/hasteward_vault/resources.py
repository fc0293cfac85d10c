"""Names that the Helm charts of Vault and OpenBao use, and names of this engine."""

from __future__ import annotations

from typing import Final

from hasteward import ClusterRef, PodRef, Resource

STATEFUL_SETS: Final = Resource("apps", "v1", "statefulsets")

#: both charts put the release's name here; the StatefulSet is named after the release, or release and chart
LABEL_INSTANCE: Final = "app.kubernetes.io/instance"
LABEL_NAME: Final = "app.kubernetes.io/name"
PRODUCTS: Final = ("vault", "openbao")
#: the server's container; sidecars may come before it in the list
CONTAINERS: Final = ("vault", "openbao", "bao")
#: the volume claim template for the Raft data, and its default mount paths
DATA_VOLUME: Final = "data"
DATA_PATHS: Final = ("/vault/data", "/openbao/data")

DUMP_FORMAT: Final = "raft-snapshot-tar-1"
#: the captured data of a member
CAPTURE_FILE: Final = "raft-data.tar"
CAPTURE_FORMAT: Final = "raft-data-tar-1"
#: prefix of the file on the leader's volume in which a restore keeps the replaced data
KEPT_PREFIX: Final = "hasteward-kept-"

#: the default Secret with the token, and its key
TOKEN_SECRET: Final = "hasteward-vault"  # noqa: S105  a name
TOKEN_KEY: Final = "token"  # noqa: S105  a name


def pod_of(cluster: ClusterRef, member: str, container: str) -> PodRef:
    """Return a reference to a member's server container. The pod is named like the member."""
    return PodRef(cluster.namespace, member, container)
