"""Format answers as metrics for the textfile collector of node_exporter.

No two commands have the same metric, so their files can be in the same directory.

prometheus-client would change the text: it sorts the labels, and writes ``1.0`` and ``1.7994276e+09`` for
whole numbers. Importing it also takes 40 ms.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Protocol

Samples = Iterable[tuple[Mapping[str, str], float]]
_ESCAPED = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n"})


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
    yield f"# HELP hasteward_{name} {meaning}"
    yield f"# TYPE hasteward_{name} gauge"
    for labels, value in samples:
        shown = ",".join(f'{key}="{text.translate(_ESCAPED)}"' for key, text in labels.items())
        yield f"hasteward_{name}{{{shown}}} {value:.17g}"


def cluster_labels(item: _OfCluster, location: str) -> dict[str, str]:
    """Return the Prometheus labels of a cluster in a repository."""
    return {
        "engine": item.engine,
        "cluster": item.cluster,
        "namespace": item.namespace,
        "repository": location,
    }
