"""The real-server conformance helpers work in every lab, including one without an operator."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from hasteward_lab.conformance.heal import _annotations
from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.long]


def test_a_bare_lab_has_no_object_for_its_cluster_and_its_marks_are_seen_all_the_same() -> None:
    with Lab.up(part="bare", members=1) as lab:
        site: Any = SimpleNamespace(lab=lab)
        assert _annotations(site) == {}
        metadata = {"name": "data", "annotations": {"of": "somebody"}}
        spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
        path = f"/api/v1/namespaces/{lab.namespace}/persistentvolumeclaims"
        lab.client.call("POST", path, {"metadata": metadata, "spec": spec})

        assert [marks["of"] for marks in _annotations(site).values()] == ["somebody"]
