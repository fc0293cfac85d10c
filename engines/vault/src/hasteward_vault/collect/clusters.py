"""Finds the clusters by the labels of the Helm charts."""

from __future__ import annotations

from hasteward import EngineContext, FoundCluster, Reading, list_clusters
from hasteward_vault.resources import LABEL_NAME, PRODUCTS, STATEFUL_SETS


def discover(context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
    """List the Vault and OpenBao clusters in `namespace`, or in all namespaces if it is empty."""
    labels = f"{LABEL_NAME} in ({','.join(PRODUCTS)})"
    return list_clusters(
        context,
        STATEFUL_SETS,
        namespace,
        lambda body: FoundCluster.of("vault", STATEFUL_SETS, body),
        labels=labels,
    )
