"""A restore drill of a CloudNativePG cluster, in an isolated pod with the cluster's image."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from drills import NAMESPACE, Drills

from hasteward import Provisions
from hasteward_cnpg.drill import extension_paths
from hasteward_lab.conformance import cheap_repository
from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

POLICIES = f"/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/networkpolicies"
SHOP = """
CREATE ROLE clerk LOGIN PASSWORD 'x';
CREATE TABLE orders (id serial PRIMARY KEY, state varchar(9) CHECK (state IN ('new', 'paid')), body text);
INSERT INTO orders (state, body) SELECT 'new', repeat(md5(n::text), n % 40) FROM generate_series(1, 2000) n;
GRANT SELECT ON orders TO clerk;
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Drills]:
    with Lab.up(members=2, volume_size="512Mi", time_scale=0.3) as lab:
        lab.psql(lab.primary, SHOP, "app")
        yield Drills(lab, tmp_path_factory.mktemp("drill"), "-e", "cnpg", "-c", "pg", "-n", "db").saved()


def test_a_backup_of_a_replica_comes_back_in_a_pod_that_is_gone_afterwards(cluster: Drills) -> None:
    data = cluster.verify()["data"]

    assert (data["verdict"], data["differences"]) == ("verified", [])
    (row,) = cluster.hasteward("get", "backups")["data"]["backups"]
    assert row["verdict"] == "verified"
    cluster.lab.wait(lambda: cluster.left() == [])


@pytest.mark.long
def test_the_pod_has_its_policy_as_owner_and_the_pull_secret_that_was_named(cluster: Drills) -> None:
    pods = POLICIES.replace("/apis/networking.k8s.io/", "/api/").replace("networkpolicies", "pods")
    with ThreadPoolExecutor() as pool:
        drill = pool.submit(cluster.verify, "--scratch-pull-secret", "registry")
        cluster.lab.wait(lambda: cluster.lab.client.call("GET", pods)["items"], 120)
        (pod,) = cluster.lab.client.call("GET", pods)["items"]
        drill.result()

    policy = cluster.lab.client.call("GET", f"{POLICIES}/hasteward-scratch")
    assert [one["uid"] for one in pod["metadata"]["ownerReferences"]] == [policy["metadata"]["uid"]]
    assert pod["spec"]["imagePullSecrets"] == [{"name": "registry"}]
    cluster.lab.wait(lambda: cluster.left() == [])


def test_without_network_policy_enforcement_nothing_is_loaded(cluster: Drills) -> None:
    # A drill uses the policy of this name if there is one, and leaves it behind.
    if cluster.lab.client.call("GET", POLICIES)["items"]:
        cluster.lab.client.call("DELETE", f"{POLICIES}/hasteward-scratch")
    spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{}]}
    cluster.lab.client.call("POST", POLICIES, {"metadata": {"name": "hasteward-scratch"}, "spec": spec})

    (error,) = cluster.verify(status=21)["errors"]

    cluster.lab.client.call("DELETE", f"{POLICIES}/hasteward-scratch")
    reached = {f"{cluster.lab.pod(pod)['status']['podIP']}:5432" for pod in ("pg-1", "pg-2")}
    assert error["code"] == "scratch.network"
    assert all(one in error["message"] for one in reached)
    cluster.lab.wait(lambda: cluster.left() == [])


def test_the_scratch_server_looks_for_extensions_in_the_image_volumes() -> None:
    mounts = tuple(({}, {"mountPath": f"/extensions/{name}"}) for name in ("vector", "gis"))
    body = {"spec": {"postgresql": {"extensions": [{"name": "gis", "dynamic_library_path": ["/my/lib"]}]}}}

    assert extension_paths(body, Provisions()) == []
    assert extension_paths(body, Provisions(images=mounts)) == [
        ("extension_control_path", "$system:/extensions/vector/share:/extensions/gis/share"),
        ("dynamic_library_path", "$libdir:/extensions/vector/lib:/extensions/gis/my/lib"),
    ]


def test_a_snapshot_of_the_go_program_is_restored_by_the_commands_of_its_readme(tmp_path: Path) -> None:
    with Lab.up(members=2, volume_size="512Mi", time_scale=0.3) as lab:
        lab.psql(lab.primary, SHOP, "app")
        drills = Drills(lab, tmp_path, "-e", "cnpg", "-c", "pg", "-n", "db")
        cheap_repository(tmp_path / "repository", "x")
        tags = ("engine=cnpg", "cluster=pg", "namespace=db")

        def saved(file: str, kind: str) -> str:
            dump = lab.exec(lab.primary, ["pg_dumpall", "-U", "postgres"]).stdout.decode()
            return drills.saved_by_go(dump, f"db/pg/{file}", *tags, f"type={kind}")

        backup = saved("pgdumpall.sql", "backup")
        lab.psql(lab.primary, "DELETE FROM orders WHERE id > 7", "app")
        diverged = saved("2-pgdumpall.sql", "diverged")

        drills.hasteward("restore", *drills.where, "--snapshot", backup, "--yes")
        assert lab.psql(lab.primary, "SELECT count(*) FROM orders", "app") == "2000"
        drills.hasteward("restore", *drills.where, "--snapshot", diverged, "-i", "2", "--yes")
        assert lab.psql(lab.primary, "SELECT count(*) FROM orders", "app") == "7"
