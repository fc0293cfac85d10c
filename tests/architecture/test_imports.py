"""Each distribution requires what it imports, by public names, and no modules import each other."""

from __future__ import annotations

import ast
import graphlib
import subprocess
import sys
import tomllib
from importlib.metadata import packages_distributions
from pathlib import Path

import grimp
import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

pytestmark = pytest.mark.no_cover  # tracing doubles the time of walks over all sources

Sources = list[tuple[str, str, ast.Module]]
#: The libraries have no public name that does the same. Their ranges of versions are closed for that reason.
UNDOCUMENTED = {
    "kubernetes.config.kube_config.ConfigNode",
    "kubernetes.config.kube_config.KubeConfigLoader",
}
#: what these two document beyond their top level; they do not mark their internals by an underscore
DOCUMENTED = {
    "kubernetes": (
        "kubernetes.client.",
        "kubernetes.utils.tcp_keepalive_",
    ),
    "typer": ("typer.core.TyperCommand", "typer.core.TyperGroup"),
}


@pytest.fixture(scope="module")
def imports(sources: Sources) -> dict[str, set[str]]:
    """By the folder of each project, the full names that it imports from other distributions."""
    found: dict[str, set[str]] = {}
    for place, _, tree in sources:
        project, _, path = place.partition("/src/")
        names = []
        for node in ast.walk(tree):
            if isinstance(node, ast.Import):
                names += [alias.name for alias in node.names]
            elif isinstance(node, ast.ImportFrom) and not node.level:
                names += [f"{node.module}.{alias.name}" for alias in node.names]
        # `_typeshed` is in the standard library of type checkers
        own = {path.partition("/")[0], *sys.stdlib_module_names, "_typeshed"}
        found.setdefault(project, set()).update(name for name in names if top(name) not in own)
    return found


def top(name: str) -> str:
    return name.partition(".")[0]


@pytest.mark.always
def test_each_distribution_requires_exactly_what_it_imports(imports: dict[str, set[str]], root: Path) -> None:
    providers = dict(packages_distributions())
    providers |= {package.name: ["hasteward"] for package in root.glob("plugins/*/src/*")}
    for folder, names in imports.items():
        project = tomllib.loads((root / folder / "pyproject.toml").read_text(encoding="utf-8"))["project"]
        # Core's extras are for the projects that its wheel contains.
        extras = {} if folder == "core" else project.get("optional-dependencies", {})
        required = project["dependencies"] + extras.get("testing", []) + extras.get("notices", [])

        # an editable installation lists no modules, but ours are named like their distributions
        imported = {canonicalize_name(providers.get(module, [module])[0]) for module in map(top, names)}

        # zoneinfo imports tzdata
        assert imported == {canonicalize_name(Requirement(line).name) for line in required} - {"tzdata"}, (
            folder
        )


@pytest.mark.always
def test_libraries_are_imported_by_their_public_names(imports: dict[str, set[str]]) -> None:
    names = {name for names in imports.values() for name in names if not name.startswith("hasteward")}

    internal = {
        name
        for name in names
        if "._" in name or (name.count(".") > 1 and not name.startswith(DOCUMENTED.get(top(name), "")))
    }

    assert internal == UNDOCUMENTED


@pytest.mark.parametrize("lab", [False, True], ids=["product", "lab"])
@pytest.mark.always
def test_no_modules_import_each_other(sources: Sources, lab: bool) -> None:
    """Imports in functions count, and in the product those for type checkers. Unlike the contract `acyclic`,
    this also sees a circle through the `__init__` of a package.
    """
    packages = {place.partition("/src/")[2].partition("/")[0] for place, _, _ in sources}
    chosen = [package for package in packages if (package == "hasteward_lab") == lab]
    graph = grimp.build_graph(*chosen, exclude_type_checking_imports=lab, cache_dir=None)
    graph.remove_module("hasteward")  # the facade, which imports a name only when it is asked for

    edges = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    graphlib.TopologicalSorter(edges).prepare()  # raises CycleError with the modules


def test_the_facades_import_without_pytest_and_the_libraries_of_optional_features() -> None:
    script = """import sys
sys.modules.update(dict.fromkeys(["pytest", "botocore", "apprise", "prometheus_client", "cronsim"]))
from hasteward.app.front import *
from hasteward.testing import ToyWorld"""

    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)

    assert (done.returncode, done.stderr) == (0, "")
