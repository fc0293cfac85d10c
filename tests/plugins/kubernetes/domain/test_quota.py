"""Quantities, a pod's use of a ResourceQuota, and the message of a quota rejection."""

from __future__ import annotations

from decimal import Decimal
from typing import Any

import pytest

from hasteward_kubernetes.domain.quota import (
    Shortage,
    parse_quantity,
    parse_shortages,
    pod_usage,
    quotas_without_room,
    scale_quantity,
    side_and_resource,
)

from tests.support.workloads import quota

REFUSAL = (
    "exceeded quota: q, requested: cpu=1,memory=1Ki, used: cpu=2,memory=2Ki, limited: cpu=2500m,memory=2Ki"
)


def limited(cpu: str, **more: str) -> dict[str, Any]:
    return {"resources": {"limits": {"cpu": cpu}}, **more}


@pytest.mark.parametrize(
    ("text", "value"),
    [("250m", "0.25"), ("1.5Gi", 3 * 2**29), ("1e3", 1000), ("2E", 2 * 10**18), ("5k", 5000), (2, 2)],
)
def test_quantities(text: object, value: Any) -> None:
    assert parse_quantity(text) == Decimal(value)


@pytest.mark.parametrize(
    ("text", "twice"), [("1.5Gi", "3Gi"), ("250m", "500m"), ("50", "100"), ("1e+9", "2000000000")]
)
def test_a_scaled_quantity_keeps_its_unit(text: str, twice: str) -> None:
    assert scale_quantity(text, 2) == twice


def test_what_is_no_quantity_is_an_error() -> None:
    with pytest.raises(ValueError, match=r"^'1GB' is not a quantity$"):
        parse_quantity("1GB")


@pytest.mark.parametrize(
    ("key", "side", "resource"),
    [
        ("limits.cpu", "limits", "cpu"),
        ("cpu", "requests", "cpu"),
        ("requests.example.com/gpu", "requests", "example.com/gpu"),
    ],
)
def test_a_key_without_a_side_is_about_requests(key: str, side: str, resource: str) -> None:
    assert side_and_resource(key) == (side, resource)


def test_a_pod_uses_its_containers_and_sidecars_or_its_largest_init_container() -> None:
    sidecar = limited("1", restartPolicy="Always")
    spec = {"containers": [limited("1"), {}], "initContainers": [sidecar, limited("1500m")]}

    assert pod_usage(spec, "requests.cpu") == 2
    assert pod_usage(spec | {"initContainers": [limited("3")]}, "cpu") == 3


def test_a_pod_uses_what_it_states_on_that_side_and_counts_once() -> None:
    spec = {"containers": [{"resources": {"limits": {"cpu": "4"}, "requests": {"cpu": "2"}}}]}

    assert [pod_usage(spec, key) for key in ("cpu", "limits.cpu", "memory", "pods", "count/pods")] == [
        2,
        4,
        0,
        1,
        1,
    ]


def test_a_refusal_names_its_shortages_unless_it_was_cut_off() -> None:
    assert parse_shortages(REFUSAL) == (
        Shortage("cpu", Decimal(1), Decimal(2), Decimal("2.5")),
        Shortage("memory", Decimal(1024), Decimal(2048), Decimal(2048)),
    )
    assert parse_shortages(REFUSAL.removesuffix(",memory=2Ki")) == ()
    assert parse_shortages(REFUSAL.removesuffix("2Ki") + "…") == ()
    assert parse_shortages("forbidden") == ()


@pytest.mark.parametrize(("freed", "ends"), [("499m", False), ("500m", True), ("2", True), ("2001m", False)])
def test_a_shortage_ends_if_enough_is_freed_that_the_quota_has_counted(freed: str, ends: bool) -> None:
    assert parse_shortages(REFUSAL)[0].ends_without([{"containers": [limited(freed)]}]) is ends


def test_claims_count_by_storage_class_and_a_scoped_quota_is_ignored() -> None:
    key = "fast.storageclass.storage.k8s.io/requests.storage"
    claim = {"storageClassName": "fast", "resources": {"requests": {"storage": "1Gi"}}}
    scoped = quota("persistentvolumeclaims", 2)
    scoped["spec"]["scopes"] = ["BestEffort"]

    (too_small,) = quotas_without_room([quota(key, "2Gi"), scoped], pod=None, claims=[claim], counts={})

    assert too_small.text == f"ResourceQuota {key} is too small ({key}: 1Gi needed, 2Gi of 2Gi used)"
