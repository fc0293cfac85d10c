"""Metrics as a Prometheus parser reads them, so that tests do not depend on their spelling."""

from __future__ import annotations

from typing import NamedTuple

from prometheus_client.parser import text_string_to_metric_families


class Sample(NamedTuple):
    name: str
    labels: dict[str, str]
    value: float


def parse_samples(text: str, name: str = "") -> list[Sample]:
    """Return the samples in their order: all, or those of the metric `name`."""
    return [
        Sample(sample.name, sample.labels, sample.value)
        for family in text_string_to_metric_families(text)
        for sample in family.samples
        if name in {"", sample.name}
    ]
