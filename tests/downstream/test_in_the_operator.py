"""Another author's engine runs in the operator, by the snippets of its page."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from hasteward_lab.kubelet.own_image import own_image
from hasteward_lab.lab import Lab, LabImage

pytestmark = [
    pytest.mark.servers,
    pytest.mark.long,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not shutil.which("helm"), reason="needs helm, which tools/setup fetches"),
]
ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs/developers/engine-operator.md").read_text(encoding="utf-8")
#: The last code block of each language.
SNIPPETS = dict(re.findall(r"^```(\w+)\n(.*?)^```", PAGE, re.MULTILINE | re.DOTALL))
GROUP = "clinic.hasteward.prplanit.com"
SERVER = r"printf '# version 7\ncolour=blue\n# end\n' >/data/store; exec sleep infinity"
OPTION = """
    @hookimpl
    def options(self):
        from hasteward import OptionSpec

        return (OptionSpec("keyval_shard", "A shard."),)
"""
DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: stores.keyval.example.org}
spec:
  group: keyval.example.org
  scope: Namespaced
  names: {kind: Store, plural: stores, singular: store}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
"""
SHOP = """
apiVersion: keyval.example.org/v1
kind: Store
metadata: {name: shop}
---
apiVersion: v1
kind: Pod
metadata: {name: shop-0, labels: {keyval: shop, role: primary}}
spec:
  containers: [{name: store, image: keyval, volumeMounts: [{name: data, mountPath: /data}]}]
  volumes: [{name: data, emptyDir: {}}]
---
apiVersion: clinic.hasteward.prplanit.com/v1alpha1
kind: DatabaseBackup
metadata: {name: first}
spec: {cluster: shop, engine: keyval}
"""


@pytest.fixture
def lab(toy: Path, wheel_of: Callable[[Path, Path], Path], tmp_path: Path) -> Iterator[Lab]:
    """A lab whose image hasteward-keyval is ours with the engine. test_image.py tries the Dockerfile."""
    project, layer = shutil.copytree(toy, tmp_path / "project"), tmp_path / "layer"
    plugin = project / "src/hasteward_keyval/plugin.py"
    head = "class KeyvalEngine(EngineSpec):\n"
    plugin.write_text(plugin.read_text().replace(head, SNIPPETS["py"] + OPTION))
    with zipfile.ZipFile(wheel_of(project, tmp_path)) as wheel:
        wheel.extractall(layer)
    # a script imports from its own folder, too
    shutil.copy(Path(sys.prefix, "bin/hasteward"), layer)
    images = [
        LabImage("hasteward-keyval", ("hasteward",), (str(layer), *own_image().folders)),
        LabImage("keyval", ("sh", "-c", SERVER)),
    ]
    with Lab.up(part="bare", cluster="shop", members=1, images=images) as running:
        yield running
        # shown if the test has failed
        for namespace in ("hasteward", "db"):
            logs = ["logs", "-n", namespace, "-l", "app.kubernetes.io/name=hasteward", "--tail=30"]
            subprocess.run(["kubectl", "--kubeconfig", running.kubeconfig, *logs], check=False)


@pytest.mark.parametrize(
    ("scope", "namespace", "policy"),
    [("cluster", "hasteward", "default"), ("namespace", "db", "default-in-db")],
)
@pytest.mark.denied("hasteward-operator", "list stores")
def test_the_operator_names_the_missing_value_and_with_it_triages_and_backs_up(
    lab: Lab, scope: str, namespace: str, policy: str
) -> None:
    def run(*argv: str, stdin: str = "") -> str:
        environment = os.environ | {"KUBECONFIG": str(lab.kubeconfig)}
        done = subprocess.run(argv, input=stdin, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def install(*more: str) -> None:
        # The lab has the roles of deploy/rbac already.
        release = (
            "hasteward",
            f"{ROOT}/deploy/chart",
            "-n",
            namespace,
            "--take-ownership",
            "--force-conflicts",
        )
        values = f"scope={scope},replicas=1,env[0].name=HASTEWARD_KEYVAL_SHARD,env[0].value=east"
        options = ("--create-namespace", "-f", "-", "--set", values, *more)
        run("helm", "upgrade", "--install", *release, *options, stdin=SNIPPETS["yaml"])

    def backup(field: str) -> str:
        body = lab.client.call("GET", f"/apis/{GROUP}/v1alpha1/namespaces/db/databasebackups/first")
        return body.get("status", {}).get(field, "")

    def triage() -> str:
        body = lab.client.call("GET", "/apis/keyval.example.org/v1/namespaces/db/stores/shop")
        return body["metadata"]["annotations"].get(f"{GROUP}/last-triage-result", "")

    run("kubectl", "create", "-f", "-", stdin=DEFINITION)
    install("--set", "engineRights.clusters=null")
    run("kubectl", "create", "-n", "db", "-f", "-", stdin=SHOP)
    run("kubectl", "annotate", "stores.keyval.example.org", "shop", "-n", "db", f"{GROUP}/policy={policy}")

    lab.wait(lambda: bool(backup("message")), 200)
    assert re.findall("`(the clusters of .*?)`", PAGE)[0] in backup("message")
    assert "engineRights.clusters" in backup("message")

    install("--no-hooks", "--set", "policy.spec.triageSchedule=* * * * *")

    lab.wait(lambda: backup("phase") in {"Succeeded", "Failed"} and bool(triage()), 400)
    assert (backup("phase"), triage()) == ("Succeeded", "healthy"), backup("message")
    log = run("kubectl", "logs", "deployment/hasteward-operator", "-n", namespace)
    assert "--cluster=shop --keyval-shard=east" in log
