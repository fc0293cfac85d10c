"""The chart as Flux and Argo CD get it and use it."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from hasteward import __version__
from hasteward_lab.lab import Lab

pytestmark = [
    pytest.mark.timeout(600),
    pytest.mark.skipif(not shutil.which("helm"), reason="needs helm, which tools/setup fetches"),
]
ROOT = Path(__file__).parents[2]
DIGEST = "0123456789ab"
#: the operator itself has other tests
IDLE = ("--set", "replicas=0")
LOST = "hasteward init --backups-path kubernetes:local-backups --force"


def run(*argv: str | Path, stdin: str = "", fails: bool = False) -> str:
    done = subprocess.run(argv, input=stdin, capture_output=True, text=True, check=False)
    assert bool(done.returncode) == fails, done.stderr
    return done.stderr if fails else done.stdout


@pytest.fixture(scope="module")
def chart(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """From the last commit, without symbolic links, and with a digest in its version."""
    if not (ROOT / ".git").exists():
        pytest.skip("needs a Git checkout")
    folder = tmp_path_factory.mktemp("archive")
    run("git", "-C", ROOT, "archive", "-o", folder / "deploy.tar", "HEAD", "deploy")
    run("tar", "-C", folder, "-xf", folder / "deploy.tar")
    run("find", folder, "-type", "l", "-delete")
    run("sed", "-i", f"s/^version: .*/&+{DIGEST}/", folder / "deploy/chart/Chart.yaml")
    return folder / "deploy/chart"


def template(chart: Path, *options: str, stdin: str = "") -> str:
    return run("helm", "template", "hasteward", chart, "-n", "hasteward", *options, stdin=stdin)


def by_kind(text: str) -> dict[str, Any]:
    return {body["kind"]: body for body in yaml.load_all(text, yaml.CSafeLoader) if body}


def test_it_renders_the_same_each_time_without_the_digest_or_a_password(chart: Path) -> None:
    values = "console.enabled=true,console.tokensSecret=t,monitoring.rules=true,monitoring.dashboard=true"

    first, second = (template(chart, "--include-crds", "--set", values) for _ in range(2))

    assert first == second
    assert DIGEST not in first
    assert re.findall(r" image: (\S+)", first) == [f"hasteward:{__version__}"] * 3
    objects = by_kind(first)
    assert ("CustomResourceDefinition" in objects, "Secret" in objects) == (True, False)
    assert objects["Job"]["metadata"]["annotations"]["argocd.argoproj.io/hook"] == "Sync"
    kept = {
        "helm.sh/resource-policy": "keep",
        "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    }
    for kind in ("PersistentVolumeClaim", "BackupRepository"):
        assert kept.items() <= objects[kind]["metadata"]["annotations"].items()


def test_no_kustomization_needs_a_symbolic_link(chart: Path) -> None:
    outputs = [run("kubectl", "kustomize", path.parent) for path in chart.parent.rglob("kustomization.yaml")]

    assert outputs
    assert all(outputs)


def test_the_values_of_the_page_are_rendered(chart: Path) -> None:
    page = (ROOT / "docs/operate/operator-install.md").read_text()
    shown = by_kind("---\n".join(re.findall(r"```yaml\n(apiVersion.*?)```", page, re.DOTALL)))
    argo = shown["Application"]["spec"]["source"]

    assert shown["OCIRepository"]["spec"]["ref"]["tag"] == argo["targetRevision"] == __version__
    for values in (shown["HelmRelease"]["spec"]["values"], argo["helm"]["valuesObject"]):
        claim = by_kind(template(chart, "-f", "-", stdin=json.dumps(values)))["PersistentVolumeClaim"]
        assert claim["spec"]["resources"]["requests"] == {"storage": "100Gi"}


@pytest.fixture
def bare() -> Iterator[Lab]:
    with Lab.up(part="bare") as bare:
        yield bare


@pytest.fixture
def there(bare: Lab) -> Callable[..., str]:
    """Runs helm or kubectl in the namespace of the release."""
    return lambda *argv, **more: run(*argv, "--kubeconfig", bare.kubeconfig, "-n", "hasteward", **more)


def log_of(bare: Lab, there: Callable[..., str], job: str) -> str:
    """That of the first pod that has ended."""

    def ended() -> list[str]:
        pods = json.loads(there("kubectl", "get", "pods", "-l", f"job-name={job}", "-o", "json"))["items"]
        return [pod["metadata"]["name"] for pod in pods if pod["status"]["phase"] in {"Succeeded", "Failed"}]

    bare.wait(lambda: bool(ended()), 120)
    return there("kubectl", "logs", ended()[0])


def lose_the_volume(there: Callable[..., str]) -> None:
    there("kubectl", "delete", "jobs,pods,pvc", "--all")


@pytest.mark.long
@pytest.mark.servers
def test_its_output_can_be_applied_twice_and_replaces_no_lost_repository(
    chart: Path, bare: Lab, there: Callable[..., str]
) -> None:
    there("kubectl", "apply", "--server-side", "--force-conflicts", "-f", chart / "crds")
    there("kubectl", "apply", "-f", chart.parent / "operator/namespace.yaml")
    there("kubectl", "create", "secret", "generic", "restic-password", "--from-literal=password=hush hush")
    rendered = template(chart, *IDLE)

    def apply() -> str:
        run("kubectl", "--kubeconfig", bare.kubeconfig, "apply", "-f", "-", stdin=rendered)
        return log_of(bare, there, "init-local-backups")

    created = apply()
    assert "Repository created" in created
    assert apply() == created

    lose_the_volume(there)

    assert LOST in apply()


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.parametrize("release", ["4866807c", "985aa077", "a798272d", "9a6f843c", "4a3ececa"])
def test_the_installation_of_a_release_upgrades_in_place(
    release: str, chart: Path, bare: Lab, there: Callable[..., str]
) -> None:
    released = ROOT / "tests/compatibility" / release / "chart.tgz"
    definitions = run("helm", "show", "crds", released)
    there("kubectl", "apply", "--server-side", "--force-conflicts", "-f", "-", stdin=definitions)
    there("helm", "install", "hasteward", released, *IDLE, "--create-namespace", "--take-ownership")
    if release == "4866807c":
        # The lab runs today's program. The release left no record, and its operator counted the backups.
        there("kubectl", "delete", "configmap", "hasteward-repository-local-backups")
        counted = ("--subresource=status", "--type=merge", "-p", '{"status": {"snapshotCount": 0}}')
        there("kubectl", "patch", "br/local-backups", *counted)
    kept = ("secret/restic-password", "pvc/local-backups", "-o", "jsonpath={..uid} {..password}")
    before = there("kubectl", "get", *kept)

    # Helm upgrades no definitions, and the chart refuses those of an earlier version.
    there("kubectl", "apply", "--server-side", "--force-conflicts", "-f", chart / "crds")
    # The lab starts with the roles of today, also with those that the released chart did not have.
    there("helm", "upgrade", "hasteward", chart, "--reuse-values", "--take-ownership")

    assert there("kubectl", "get", *kept) == before
    assert not there("kubectl", "get", "jobs", "-o", "name")

    # Flux repairs a release by uninstalling it and installing it again
    there("helm", "uninstall", "hasteward")
    lose_the_volume(there)
    there("kubectl", "delete", "br/local-backups")
    assert "init-local-backups" in there(
        "helm", "install", "hasteward", chart, *IDLE, "--skip-crds", fails=True
    )
    assert LOST in log_of(bare, there, "init-local-backups-1")
    assert "init-local-backups" in there("helm", "upgrade", "hasteward", chart, *IDLE, fails=True)
    assert LOST in log_of(bare, there, "init-local-backups-2")
