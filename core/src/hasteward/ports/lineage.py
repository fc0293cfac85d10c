"""Records which cluster's snapshot was restored into which cluster.

A restored cluster that has no backup of its own yet uses the snapshots of the cluster that its data came
from.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol


class Lineage(Protocol):
    """The record of where each restored cluster's data came from.

    Clusters are given by their identifiers. If the record is lost, a restore may ask for a confirmation.
    """

    def origin(self, cluster: Mapping[str, str]) -> Mapping[str, str]:
        """Return the identifiers of the cluster whose snapshot was restored into `cluster`; empty if
        unknown.
        """

    def remember(self, cluster: Mapping[str, str], origin: Mapping[str, str]) -> None:
        """Record that a snapshot of `origin` is now live in `cluster`."""
