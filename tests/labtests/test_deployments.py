"""A Deployment keeps its number of pods, and replaces them without downtime."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.long]


@pytest.fixture(scope="module")
def bare() -> Iterator[Lab]:
    with Lab.up(part="bare") as lab:
        yield lab


def test_pods_come_back_and_are_replaced_when_the_template_changes(bare: Lab) -> None:
    path = f"/apis/apps/v1/namespaces/{bare.namespace}/deployments"
    pod = {"containers": [{"name": "one", "image": "pause"}]}
    labels = {"app": "web"}
    spec: dict[str, Any] = {"replicas": 2, "selector": {"matchLabels": labels}}
    spec["template"] = {"metadata": {"labels": labels}, "spec": pod}
    bare.client.call("POST", path, {"metadata": {"name": "web"}, "spec": spec})

    def ready(count: int) -> set[str]:
        bare.wait(lambda: status().get("readyReplicas") == status().get("replicas") == count)
        return {pod["metadata"]["name"] for pod in bare.get("pods")}

    def status() -> dict[str, Any]:
        found: dict[str, Any] = bare.client.call("GET", f"{path}/web").get("status", {})
        return found

    first = ready(2)
    gone = min(first)
    bare.client.call("DELETE", f"/api/v1/namespaces/{bare.namespace}/pods/{gone}?gracePeriodSeconds=0")
    bare.wait(lambda: gone not in {pod["metadata"]["name"] for pod in bare.get("pods")})
    second = ready(2)
    assert len(first & second) == 1
    change = {"spec": {"template": {"metadata": {"annotations": {"now": "later"}}}}}
    bare.client.call("PATCH", f"{path}/web", change)
    bare.wait(lambda: not second & {pod["metadata"]["name"] for pod in bare.get("pods")})
    assert len(ready(2)) == 2
