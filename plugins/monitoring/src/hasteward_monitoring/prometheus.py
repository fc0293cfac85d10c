"""Format answers as metrics for the textfile collector of node_exporter.

No two commands have the same metric, so their files can be in the same directory.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from types import SimpleNamespace
from typing import Protocol

Samples = Iterable[tuple[Mapping[str, str], float]]


class _OfCluster(Protocol):
    """Something that belongs to a cluster."""

    @property
    def engine(self) -> str: ...
    @property
    def namespace(self) -> str: ...
    @property
    def cluster(self) -> str: ...


def gauge(name: str, meaning: str, samples: Samples) -> Iterator[str]:
    """Yield the lines of the Prometheus gauge ``hasteward_NAME``. Each sample is its labels and a value."""
    from prometheus_client import generate_latest
    from prometheus_client.core import GaugeMetricFamily, Sample

    family = GaugeMetricFamily(f"hasteward_{name}", meaning)
    for labels, value in samples:
        # Prometheus accepts only UTF-8, and a path may have other bytes.
        valid = {key: text.encode(errors="backslashreplace").decode() for key, text in labels.items()}
        family.samples.append(Sample(family.name, valid, value))
    collector = SimpleNamespace(collect=lambda: [family])
    # not splitlines, which also splits at characters that a label may contain
    yield from generate_latest(collector).decode().removesuffix("\n").split("\n")


def cluster_labels(item: _OfCluster, location: str) -> dict[str, str]:
    """Return the Prometheus labels of a cluster in a repository."""
    return {
        "engine": item.engine,
        "cluster": item.cluster,
        "namespace": item.namespace,
        "repository": location,
    }
