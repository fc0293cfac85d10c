"""The name of a container's cluster, and its labels."""

from __future__ import annotations

import pytest

from hasteward.domain.hosts.container import LABEL_PREFIX, Container


def of_compose(**labels: str) -> Container:
    named = {f"com.docker.compose.{key.replace('_', '-')}": value for key, value in labels.items()}
    return Container("f00_shop-db-1", labels=named)


def of_swarm(task: str) -> Container:
    return Container(task, labels={"com.docker.swarm.task.name": task})


@pytest.mark.parametrize(
    ("container", "name"),
    [
        (of_compose(project="shop", service="db", container_number="1"), "shop-db"),
        (of_compose(project="shop", service="db", container_number="2"), "shop-db-2"),
        (of_compose(project="My_Shop", service="db.main"), "my-shop-db-main"),
        (of_compose(project="shop"), "f00-shop-db-1"),
        (of_compose(service="db"), "f00-shop-db-1"),
        (of_compose(project="$(", service="ü"), "container"),
        (of_swarm("shop_db.1.x7k2"), "shop-db"),
        (of_swarm("shop_db.2.x7k2"), "shop-db-2"),
        (of_swarm("shop_db.main.2.x7k2"), "shop-db-main-2"),
        (of_swarm("shop_db.n0de.x7k2"), "shop-db"),
        (Container("a" * 62 + "_b"), "a" * 62),
    ],
)
def test_a_cluster_is_named_after_project_and_service(container: Container, name: str) -> None:
    assert container.cluster_name == name


def test_a_container_of_compose_run_is_a_one_off() -> None:
    assert [of_compose(oneoff=value).is_one_off for value in ("True", "False")] == [True, False]


def test_a_container_of_podman_compose_run_is_known_by_its_name() -> None:
    labels = {"io.podman.compose.project": "shop", "com.docker.compose.service": "db"}
    names = ("shop_db_tmp4711", "shop-db-tmp0", "shop_db_1", "db_tmp1")

    assert [Container(name, labels=labels).is_one_off for name in names] == [True, True, False, False]


def test_a_list_is_separated_by_commas() -> None:
    container = Container("db", labels={f"{LABEL_PREFIX}databases": " a b, c,, "})

    assert (container.items("databases"), container.items("paths")) == (("a b", "c"), ())


def test_only_a_container_of_compose_has_a_service() -> None:
    assert (of_compose(service="db").service, Container("db").service) == ("db", "")
