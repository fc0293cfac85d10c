"""The table of moved modules and names."""

from __future__ import annotations

import ast
import importlib
import subprocess
import sys
from pathlib import Path
from pkgutil import resolve_name

import pytest

from hasteward import testing
from hasteward.deprecated import NameFinder

ROOT = Path(__file__).parents[2]
TABLES = [*ROOT.glob("*/src/*/deprecated.py"), *ROOT.glob("engines/*/src/*/deprecated.py")]
PACKAGES = {file.parent.name: file.parent for file in sorted(TABLES)}


@pytest.mark.no_cover
@pytest.mark.parametrize("package", PACKAGES)
def test_every_row_leads_somewhere(package: str) -> None:
    rows = vars(importlib.import_module(f"{package}.deprecated"))

    for old_module in rows.get("MOVED", {}) | rows.get("MERGED", {}):
        if not old_module.endswith("*"):
            importlib.import_module(f"{package}.{old_module}")
    for module_name, old_names in rows["MOVED_NAMES"].items():
        module = importlib.import_module(f"{package}.{module_name}")
        assert [name for name in old_names if not hasattr(module, name)] == []


@pytest.mark.no_cover
@pytest.mark.parametrize("package", PACKAGES)
def test_no_package_imports_a_name_that_an_old_module_had(package: str) -> None:
    """Importing the old module would replace that name, because Python sets a module on its package."""
    rows = vars(importlib.import_module(f"{package}.deprecated"))

    for old_module in rows.get("MOVED", {}) | rows.get("MERGED", {}):
        *folders, name = old_module.split(".")
        folder = PACKAGES[package].joinpath(*folders)
        if (folder / name).is_dir() or not (folder / "__init__.py").exists():
            continue
        for node in ast.parse((folder / "__init__.py").read_text()).body:
            if isinstance(node, ast.ImportFrom) and name in {alias.name for alias in node.names}:
                imported = resolve_name(f"{node.module}:{name}")
                assert imported is importlib.import_module(f"{package}.{old_module}"), old_module


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("hasteward.pipelines.restore:restore", "hasteward.pipelines.restore.run:restore"),
        ("hasteward.operations.restore:restore", "hasteward.pipelines.restore.run:restore"),
        ("hasteward_sql.mysql.client:Server", "hasteward_sql.mysql.collect.client:Server"),
        ("hasteward_cnpg.plan.acts:Kind", "hasteward_cnpg.plan.acts:StepKind"),
        ("hasteward.builtin.backup.request:BackupRequest", "hasteward.app.front:BackupRequest"),
        ("hasteward.builtin.operator:commands", "hasteward_operator:commands"),
        ("hasteward_standalone.dump.files:dump", "hasteward_standalone.files.dump.run:dump"),
    ],
    ids=[
        "now a package",
        "moved twice",
        "of an engine",
        "renamed",
        "in a tree",
        "a tree",
        "below a former package",
    ],
)
def test_an_old_name_works_as_the_first_import_of_a_program(old: str, new: str) -> None:
    script = f"from pkgutil import resolve_name; print(resolve_name({old!r}) is resolve_name({new!r}))"

    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=False)

    assert (done.stdout, done.stderr) == ("True\n", "")


def test_a_package_that_has_only_lost_modules_is_left_to_pytests_rewriting() -> None:
    assert NameFinder().find_spec("hasteward.testing.conformance", testing.__path__) is None


def test_a_name_that_never_existed_is_an_ordinary_error() -> None:
    with pytest.raises(AttributeError, match="no attribute 'nothing'"):
        resolve_name("hasteward.pipelines.restore:nothing")
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("hasteward.operations.nothing")
