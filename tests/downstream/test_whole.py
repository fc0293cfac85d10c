"""The root builds one wheel of one distribution, with core and the engines, which requires none of ours."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import sys
import tomllib
from importlib import metadata
from pathlib import Path

import pytest
from packaging.requirements import Requirement

ROOT = Path(__file__).parents[2]
PROJECTS = [
    tomllib.loads(path.read_text())["project"]
    for pattern in ("core", "plugins/*", "engines/*", "console")
    for path in ROOT.glob(f"{pattern}/pyproject.toml")
]
PLUGINS = [path.name for path in ROOT.glob("plugins/*/src/*")]
ENGINES = sorted(
    name for one in PROJECTS for name in one.get("entry-points", {}).get("hasteward.engines", ())
)


def build(folder: Path, project: Path = ROOT, **settings: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-c", f"import whole; whole.build_wheel({str(folder)!r}, {settings!r})"],
        env={**os.environ, "PYTHONPATH": str(ROOT / "core")},
        cwd=project,
        capture_output=True,
        text=True,
        check=False,
    )


def install(folder: Path, project: Path = ROOT, **settings: str) -> Path:
    built = build(folder, project, **settings)
    assert built.returncode == 0, built.stderr
    (wheel,) = folder.glob("*.whl")
    quiet = ["--quiet", "--disable-pip-version-check", "--no-compile", "--no-index", "--no-deps"]
    subprocess.run(
        [sys.executable, "-m", "pip", "install", *quiet, "--target", folder / "site", wheel], check=True
    )
    return folder / "site"


def required(one: metadata.Distribution) -> set[Requirement]:
    return {line for line in map(Requirement, one.requires or ()) if not line.marker}


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return install(tmp_path_factory.mktemp("whole"))


def test_it_is_one_distribution_that_requires_what_its_parts_require_of_others(installed: Path) -> None:
    (one,) = metadata.distributions(path=[str(installed)])
    theirs = {line for project in PROJECTS for line in project["dependencies"] if "hasteward" not in line}

    assert (one.name, one.version) == ("hasteward", metadata.version("hasteward"))
    assert required(one) == {line for line in map(Requirement, theirs) if not line.marker}
    assert [line for line in one.requires or () if "hasteward" in line] == []
    assert sorted(one.entry_points.select(group="hasteward.engines").names) == ENGINES
    missing = [str(file) for file in one.files or () if not Path(str(file.locate())).exists()]
    # With --target, pip puts scripts in a different directory.
    assert [name for name in missing if "bin/" not in name] == []


def test_it_has_the_stubs_from_which_the_facades_read_their_names(installed: Path) -> None:
    folders = [*ROOT.glob("*/src"), *ROOT.glob("plugins/*/src"), *ROOT.glob("engines/*/src")]
    stubs = {stub.relative_to(folder) for folder in folders for stub in folder.rglob("*.pyi")}

    assert {stub.relative_to(installed) for stub in installed.rglob("*.pyi")} == stubs


def test_it_says_what_a_person_looks_for_before_trusting_it(installed: Path) -> None:
    (one,) = metadata.distributions(path=[str(installed)])

    assert one.metadata["License-Expression"] == "MIT"
    assert one.read_text(f"licenses/{one.metadata['License-File']}") == (ROOT / "LICENSE").read_text()
    assert {"Author", "Project-URL", "Classifier", "Requires-Python"} <= set(one.metadata.keys())
    assert (one.read_text("METADATA") or "").endswith((ROOT / "core" / "README.md").read_text())


def test_an_engine_that_is_also_installed_by_itself_is_listed_once(installed: Path) -> None:
    assert metadata.distribution("hasteward-cnpg").entry_points

    done = subprocess.run(
        [sys.executable, "-c", "from hasteward.cli.main import main; main(['engines', '--output', 'json'])"],
        env={**os.environ, "PYTHONPATH": str(installed)},
        cwd=installed,
        capture_output=True,
        text=True,
        check=True,
    )
    data = json.loads(done.stdout)["data"]

    assert ([one["name"] for one in data["engines"]], data["broken"]) == (ENGINES, [])


def test_some_engines_come_alone_with_the_library_that_they_require(tmp_path: Path) -> None:
    site = install(tmp_path, only="cnpg, vault")
    (one,) = metadata.distributions(path=[str(site)])

    modules = sorted(path.parent.name for path in site.glob("*/__init__.py"))
    assert modules == sorted(["hasteward", *PLUGINS, "hasteward_cnpg", "hasteward_sql", "hasteward_vault"])
    assert one.entry_points.select(group="hasteward.engines").names == {"cnpg", "vault"}
    assert "pymongo" not in {line.name for line in required(one)}


@pytest.mark.parametrize("only", ["cnpg,postgres", ""])
def test_an_unknown_engine_builds_nothing(only: str, tmp_path: Path) -> None:
    done = build(tmp_path, only=only)

    assert done.returncode == 1
    assert done.stderr.startswith(f"only={only}: choose from cnpg, galera, ")
    assert list(tmp_path.iterdir()) == []


def test_core_brings_the_plugins_that_were_not_left_out_and_only_their_libraries(tmp_path: Path) -> None:
    site = install(tmp_path, ROOT / "core", without="operator,s3,notices")
    (core,) = metadata.distributions(path=[str(site)])

    modules = sorted(path.parent.name for path in site.glob("*/__init__.py"))
    left_out = sorted(path.parent.name for path in site.glob("*/left-out"))
    assert modules == sorted(["hasteward", *PLUGINS])
    assert left_out == ["hasteward_notices", "hasteward_operator", "hasteward_s3"]
    kept = {path.name for package in left_out for path in (site / package).rglob("*.py")}
    assert kept == {"__init__.py", "mail.py"}  # only declarations
    assert {line.name for line in required(core)} & {"tomlkit", "botocore", "apprise"} == {"tomlkit"}
    assert "hasteward-cnpg==0.2.* ; extra == 'cnpg'" in (core.requires or ())


#: the command line, in an environment that lacks the modules in its first argument
LACKING = """
import sys
sys.modules.update(dict.fromkeys(sys.argv.pop(1).split()))
from hasteward.cli.main import main
sys.exit(main())
"""


def run_without_kubernetes(*argv: str) -> subprocess.CompletedProcess[str]:
    """Run a command on a machine that has a kubeconfig, but none of the libraries for it."""
    kubeconfig = Path.home() / ".kube" / "config"
    kubeconfig.parent.mkdir(exist_ok=True)
    kubeconfig.write_text("{}")
    return subprocess.run(
        [sys.executable, "-c", LACKING, "kubernetes certifi urllib3 websocket websockets", *argv],
        capture_output=True,
        text=True,
        check=False,
    )


def test_without_kubernetes_a_command_that_needs_it_prints_how_to_add_what_was_left_out(
    installed: Path, tmp_path: Path
) -> None:
    (whole,) = metadata.distributions(path=[str(installed)])
    (plain,) = metadata.distributions(path=[str(install(tmp_path, without="kubernetes"))])

    done = run_without_kubernetes("triage", "-e", "cnpg", "-c", "pg", "-n", "db")
    without_engine = run_without_kubernetes("triage", "-c", "pg", "-n", "db", "--context", "prod")

    error, _, command = done.stderr.splitlines()
    assert (done.returncode, error) == (4, "error: this needs the Kubernetes client, which is not installed")
    assert (without_engine.returncode, without_engine.stderr) == (4, done.stderr)
    added = set(map(Requirement, shlex.split(command.removeprefix("  next: pip install "))))
    # these two come with the client
    left_out = required(whole) - required(plain)
    assert added == {line for line in left_out if line.name not in {"certifi", "urllib3"}}


def test_without_kubernetes_a_machine_with_a_kubeconfig_is_a_plain_host() -> None:
    doctor = run_without_kubernetes("doctor", "--output", "json")
    status = run_without_kubernetes("get", "status")

    checks = {check["name"]: check["state"] for check in json.loads(doctor.stdout)["data"]["checks"]}
    assert checks["kubernetes"] == "skipped"
    assert (status.returncode, status.stderr.splitlines()[0]) == (3, "error: no cluster is configured")


def test_the_commands_cannot_be_left_out(tmp_path: Path) -> None:
    done = build(tmp_path, without="commands")

    assert (done.returncode, done.stderr) == (
        1,
        "without=commands: choose from hosts, kubernetes, notices, operator, s3\n",
    )


def test_the_source_distribution_of_core_builds_only_with_its_plugins(tmp_path: Path) -> None:
    script = f"import whole; whole.build_sdist({str(tmp_path)!r})"
    subprocess.run([sys.executable, "-c", script], cwd=ROOT / "core", check=True)
    subprocess.run(["tar", "-xf", *tmp_path.glob("*.tar.gz")], cwd=tmp_path, check=True)
    source = tmp_path / f"hasteward-{metadata.version('hasteward')}"

    site = install(tmp_path, source)
    shutil.rmtree(source / "plugins" / "operator")
    refused = build(tmp_path, source)

    assert {path.parent.name for path in site.glob("*/__init__.py")} == {"hasteward", *PLUGINS}
    assert refused.returncode == 1
    assert "plugins/operator is missing" in refused.stderr
