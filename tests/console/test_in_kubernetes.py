"""The console as the chart installs it, in a pod beside the operator."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml
from local_servers import free_port

from hasteward_lab.lab import Lab
from hasteward_lab.postgres.archived import archived_lab

from tests.console.support.running_console import OPERATE, Console, kubectl, started, tokens, without_settings

pytestmark = [
    pytest.mark.skipif(not shutil.which("helm"), reason="needs helm, which tools/setup fetches"),
]
CHART = str(Path(__file__).parents[2] / "deploy" / "chart")
GROUP = "clinic.hasteward.prplanit.com"
ENABLED = "console.enabled=true,console.tokensSecret=tokens"


def chart(*flags: str) -> subprocess.CompletedProcess[str]:
    argv = ["helm", "template", "hasteward", CHART, "-n", "hasteward", *flags]
    return subprocess.run(argv, capture_output=True, text=True, check=False)


def objects(*flags: str) -> list[Any]:
    return [one for one in yaml.load_all(chart(*flags).stdout, yaml.CSafeLoader) if one]


def test_the_chart_refuses_a_console_without_a_login() -> None:
    assert "nobody could log in" in chart("--set", "console.enabled=true").stderr


@pytest.mark.parametrize("scope", ["cluster", "namespace"])
@pytest.mark.parametrize("operate", [True, False])
def test_its_account_can_change_only_backups_and_restores(scope: str, operate: bool) -> None:
    found = objects("--set", f"{ENABLED},scope={scope},console.operate={str(operate).lower()}")

    roles = {one["metadata"]["name"]: one["rules"] for one in found if one["kind"] == "ClusterRole"}
    bound = [
        one for one in found if any(each["name"] == "hasteward-console" for each in one.get("subjects", ()))
    ]
    rules = [rule for binding in bound for rule in roles[binding["roleRef"]["name"]]]
    changed = {
        name for rule in rules if set(rule["verbs"]) - {"get", "list", "watch"} for name in rule["resources"]
    }
    assert changed == ({"databasebackups", "databaserestores"} if operate else set())
    assert not {"secrets", "pods/exec", "pods/log"} & {name for rule in rules for name in rule["resources"]}


def test_behind_a_proxy_it_listens_only_inside_its_pod() -> None:
    proxy = {"image": "oauth2-proxy", "ports": [{"name": "http", "containerPort": 4180}]}

    found = objects(
        "--set-json",
        f"console={json.dumps({'enabled': True, 'proxy': proxy})}",
        "-s",
        "templates/console.yaml",
    )

    (pod,) = [one["spec"]["template"]["spec"] for one in found if one["kind"] == "Deployment"]
    console, beside = pod["containers"]
    assert {"--listen=127.0.0.1:8095", "--proxy=127.0.0.1"} < set(console["args"])
    assert ("ports" in console, beside["ports"]) == (False, proxy["ports"])


@pytest.mark.long
@pytest.mark.servers
def test_a_restore_that_has_not_started_is_pending_and_kubectl_cancels_it(tmp_path: Path) -> None:
    restore = {"apiVersion": f"{GROUP}/v1alpha1", "kind": "DatabaseRestore", "metadata": {"name": "back"}}
    status = json.dumps({"status": {"phase": "Pending", "message": "it waits for <b>pg</b>"}})
    with Lab.up(members=1) as lab:
        kubectl(lab, "apply", "--server-side", "-k", f"{CHART}/../crds")
        kubectl(lab, "create", "-n", "db", "-f", "-", stdin=json.dumps(restore | {"spec": {"cluster": "pg"}}))
        kubectl(
            lab,
            "patch",
            "-n",
            "db",
            "databaserestore/back",
            "--subresource=status",
            "--type=merge",
            "-p",
            status,
        )
        environment = without_settings(HOME=str(tmp_path), KUBECONFIG=str(lab.kubeconfig))
        with started(environment, *tokens(tmp_path), "--published") as console:
            console.clusters()
            pages = list(map(console.page, ("/runs/restore.db.back", "/runs", "/cluster?name=cnpg/db/pg")))
            refusal = console.call("POST", "/api/v1/runs/restore.db.back/cancel").json()["error"]
            kubectl(lab, *refusal["hint"].splitlines()[-1].split()[1:])
            assert console.get("/runs") == []

    assert [("Pending" in page, "Running" in page) for page in pages] == [(True, False)] * 3
    assert "it waits for &lt;b&gt;pg" in pages[0]
    assert "PostgreSQL · db" in pages[2]


@pytest.mark.long
@pytest.mark.servers
def test_the_page_of_a_restore_names_its_wait_and_offers_to_skip_a_bad_object(tmp_path: Path) -> None:
    restore = {"apiVersion": f"{GROUP}/v1alpha1", "kind": "DatabaseRestore", "metadata": {"name": "back"}}
    spec = {"cluster": "pg", "engine": "cnpg"}
    waiting = {"phase": "Running", "wait": "waiting for <b>pg-1</b>"}
    failed = {"phase": "Failed", "wait": None, "message": "an index failed", "error": "restore.object_failed"}
    patch = ("patch", "-n", "db", "databaserestore/back", "--subresource=status", "--type=merge", "-p")
    pages = []
    with Lab.up(members=1) as lab:
        kubectl(lab, "apply", "--server-side", "-k", f"{CHART}/../crds")
        kubectl(lab, "create", "-n", "db", "-f", "-", stdin=json.dumps(restore | {"spec": spec}))
        environment = without_settings(HOME=str(tmp_path), KUBECONFIG=str(lab.kubeconfig))
        with started(environment, *tokens(tmp_path), "--published") as console:
            console.clusters()
            for status in (waiting, failed):
                kubectl(lab, *patch, json.dumps({"status": status}))
                pages.append(console.page("/runs/restore.db.back"))

    assert ["The run is waiting for &lt;b&gt;pg-1" in page for page in pages] == [True, False]
    assert ["<b>Skip it</b>" in page for page in pages] == [False, True]


@pytest.mark.long
@pytest.mark.servers
def test_a_restore_that_was_undone_as_the_latest_offers_no_undo(tmp_path: Path) -> None:
    def succeeded(name: str, status: dict[str, Any], **spec: str) -> None:
        body = {"apiVersion": f"{GROUP}/v1alpha1", "kind": "DatabaseRestore", "metadata": {"name": name}}
        spec |= {"cluster": "pg", "engine": "cnpg"}
        kubectl(lab, "create", "-n", "db", "-f", "-", stdin=json.dumps(body | {"spec": spec}))
        patch = ("patch", "-n", "db", f"databaserestore/{name}", "--subresource=status", "--type=merge", "-p")
        kubectl(lab, *patch, json.dumps({"status": {"phase": "Succeeded", **status}}))

    with Lab.up(members=1) as lab:
        kubectl(lab, "apply", "--server-side", "-k", f"{CHART}/../crds")
        succeeded("first", {"run": "aaaa"})
        succeeded("second", {"run": "bbbb"})
        succeeded("undo", {"undoneRuns": ["bbbb"]}, undo="latest")
        environment = without_settings(HOME=str(tmp_path), KUBECONFIG=str(lab.kubeconfig))
        with started(environment, *tokens(tmp_path), "--published") as console:
            console.clusters()
            pages = [console.page(f"/runs/restore.db.{name}") for name in ("first", "second")]

    assert ["This restore was undone" in page for page in pages] == [False, True]
    assert "Undo this restore" not in pages[1]


@pytest.fixture
def lab() -> Iterator[Lab]:
    """A new lab for each test, because the tests stop members, change CRDs and count runs."""
    with archived_lab(members=2, volume_size="2Gi") as running:
        yield running


@pytest.fixture
def console(lab: Lab) -> Iterator[Console]:
    own, port = ("-n", "hasteward"), free_port()
    kubectl(lab, "create", "namespace", "hasteward")
    kubectl(lab, "apply", "--server-side", "-k", f"{CHART}/../crds")
    kubectl(lab, "create", "secret", "generic", "password", *own, "--from-literal=password=x")
    kubectl(
        lab, "create", "secret", "generic", "tokens", *own, f"--from-literal=tokens=olga operate {OPERATE}"
    )
    values = f"{ENABLED},console.args={{--refresh=5}},replicas=1,repository.passwordSecret=password"
    values += ",recoverNamespaces={db}"
    schedule = "policy.spec.triageSchedule=* * * * *"
    kubectl(lab, "apply", "--server-side", "-f", "-", stdin=chart("--set", values, "--set", schedule).stdout)
    kubectl(lab, "annotate", "clusters.postgresql.cnpg.io", "pg", "-n", "db", f"{GROUP}/policy=default")
    selected = ("pods", *own, "-l", "app.kubernetes.io/component=console")
    lab.wait(lambda: "1/1" in kubectl(lab, "get", *selected), 400)
    # The first backup does not wait for the schedule, and must not become `latest` in the middle of a test.
    lab.wait(lambda: f"{GROUP}/last-backup" in lab.cluster_object()["metadata"]["annotations"], 400)
    pod = kubectl(lab, "get", *selected, "-o", "name").strip()
    argv = ["kubectl", "--kubeconfig", str(lab.kubeconfig), "port-forward", *own, pod, f"{port}:8095"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as forward:
        try:
            assert "Forwarding" in forward.stdout.readline()
            yield Console(f"http://127.0.0.1:{port}", "", forward)
        finally:
            forward.terminate()
    assert "Traceback" not in kubectl(lab, "logs", *own, pod)


@pytest.mark.long
@pytest.mark.servers
@pytest.mark.timeout(1800)
def test_it_restores_a_point_in_time_by_an_object(lab: Lab, console: Console) -> None:
    key, crd = "cnpg/db/pg", f"crd/databaserestores.{GROUP}"
    lab.psql("pg-1", "CREATE TABLE t AS SELECT 7 AS n", "app")
    at = lab.psql("pg-1", "SELECT now()")
    lab.psql("pg-1", "DROP TABLE t", "app")
    console.clusters(lambda found: found[key]["health"]["state"] == "healthy")
    assert 'name="at"' in console.page(f"/restore/time?source={key}")

    run = console.carry_out(console.plan("restore", cluster=key, at=at, database=["app"], table="public.t"))

    assert lab.psql("pg-1", "TABLE t", "app") == "7"
    shown = ("Last commit", run["data"]["recovery"]["lastCommitPosition"], "recovered, expires")
    assert [text for text in shown if text not in console.page(f"/runs/{run['run']['id']}")] == []
    kubectl(lab, "delete", "databaserestores", "--all", "-n", "db")

    # as in an earlier release
    field = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/at"
    kubectl(lab, "patch", crd, "--type=json", "-p", json.dumps([{"op": "remove", "path": field}]))
    refusal = console.call("POST", "/api/v1/plans/restore", json={"cluster": key, "at": at}).json()["error"]
    assert (refusal["code"], kubectl(lab, "get", "databaserestores", "-A")) == ("console.old_crd", "")


@pytest.mark.long
@pytest.mark.servers
@pytest.mark.timeout(1800)
def test_it_acts_by_objects_and_shows_what_the_operator_publishes(lab: Lab, console: Console) -> None:
    def rows() -> str:
        return lab.psql("pg-1", "SELECT count(*) FROM orders", "app")

    key = "cnpg/db/pg"
    lab.psql("pg-1", "CREATE TABLE orders AS SELECT generate_series(1, 3) AS id", "app")
    console.clusters(lambda found: found[key]["health"]["state"] == "healthy")

    backup = console.carry_out(console.plan("backup", cluster=key))
    console.clusters(lambda found: found[key]["protection"]["days"][-1] == "proven")
    console.clusters(lambda _: backup["data"]["snapshot"][:8] in console.page(f"/cluster?name={key}"))

    assert "hasteward ls --engine cnpg --namespace db --cluster pg" in console.page(f"/browse?source={key}")
    assert "hasteward diff --rows --engine cnpg --namespace db" in console.page(f"/compare?source={key}")
    assert backup["data"]["snapshot"][:8] in console.page(f"/restore?source={key}")
    by_entry = console.call("POST", "/api/v1/plans/restore", json={"cluster": key, "entry": "app"})
    assert by_entry.json()["error"]["code"] == "console.no_listing"

    lab.psql("pg-1", "DELETE FROM orders", "app")
    plan = console.plan("restore", cluster=key)
    assert (plan["nameToType"], rows(), len(console.get("/runs"))) == ("pg", "0", 1)
    restore = console.carry_out(plan)["run"]
    assert (restore["state"], restore["askedBy"], rows()) == ("done", "olga (console)", "3")
    assert "Undo this restore" in console.page(f"/runs/{restore['id']}")
    assert "local-backups" in console.page("/repositories")

    page = console.page(f"/cluster?name={key}")
    shown = ("PostgreSQL · db", "policy default", "Keeps the last", "hasteward get kept", restore["id"])
    assert [text for text in shown if text not in page] == []

    lab.operator_idle()
    lab.stop("pg-2")
    console.clusters(lambda found: found[key]["health"]["state"] != "healthy")
    page = console.page(f"/cluster?name={key}")
    assert "hasteward repair --engine cnpg --namespace db --cluster pg --dry-run" in page
    assert "Position unknown" in page
    assert console.call("POST", "/api/v1/plans/repair", json={"cluster": key}).status_code == 404

    calls = [one for one in lab.audit() if one["user"].endswith(":hasteward-console")]
    assert calls
    assert [one for one in calls if one["code"] == 403] == []
