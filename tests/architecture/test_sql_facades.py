"""The facades of `hasteward_sql`. The import linter reads no stub, so it does not see what is behind them."""

from __future__ import annotations

import ast
import importlib
from pathlib import Path

import pytest

from tests.support.contracts import ROOT, files_of, pure_sources

pytestmark = pytest.mark.no_cover  # tracing doubles the time of walks over all sources

FACADES = ("hasteward_sql", "hasteward_sql.mysql", "hasteward_sql.postgresql")
#: pure functions in modules that also query a server
PURE_FUNCTIONS = {"hasteward_sql.mysql.is_ours", "hasteward_sql.mysql.release"}


def folder_of(facade: str) -> Path:
    return ROOT / "engines/sql/src" / facade.replace(".", "/")


def homes_of(facade: str) -> dict[str, Path]:
    """Return the file from which the stub takes each name."""
    folder = folder_of(facade)
    homes = {}
    for node in ast.parse((folder / "__init__.pyi").read_text(encoding="utf-8")).body:
        assert isinstance(node, ast.ImportFrom)
        path = folder / str(node.module).replace(".", "/")
        for alias in node.names:
            homes[alias.name] = path / "__init__.py" if path.is_dir() else path.with_suffix(".py")
    return homes


def is_documented(name: str, file: Path) -> bool:
    """Return whether the file defines the name with a docstring, or below a ``#:`` comment."""
    text = file.read_text(encoding="utf-8")
    for node in ast.parse(text).body:
        match node:
            case ast.FunctionDef() | ast.ClassDef() if node.name == name:
                return bool(ast.get_docstring(node))
            case ast.Assign(targets=[target]) | ast.AnnAssign(target=target) if ast.unparse(target) == name:
                return text.splitlines()[node.lineno - 2].startswith("#:")
    return False


def imported_paths(file: Path) -> set[str]:
    """Return the full path of each name or module that the file imports."""
    paths: set[str] = set()
    for node in ast.walk(ast.parse(file.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            paths.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            paths.update(f"{node.module}.{alias.name}" for alias in node.names)
    return paths


@pytest.mark.parametrize("facade", FACADES)
def test_every_name_loads_and_is_documented(facade: str) -> None:
    module = importlib.import_module(facade)
    homes = homes_of(facade)

    assert [name for name in module.__all__ if hasattr(module, name)] == sorted(homes)
    assert [name for name, file in homes.items() if not is_documented(name, file)] == []


def test_no_name_is_also_that_of_a_module() -> None:
    """Importing that module would replace the name, because Python sets a module on its package."""
    clashes = set()
    for facade in FACADES:
        modules = {path.stem for path in folder_of(facade).iterdir()}
        for name in homes_of(facade):
            if name in modules:
                clashes.add(f"{facade}.{name}")

    # These are released. Their facade imports the packages first, so that the functions stay.
    assert clashes == {f"hasteward_sql.mysql.{name}" for name in ("dump", "export", "restore")}


def test_pure_modules_of_engines_take_only_pure_names() -> None:
    """A facade offers pure and other names side by side, so an import does not show which it takes."""
    pure_files = set(files_of(*pure_sources()))
    pure_names = set(PURE_FUNCTIONS)
    for facade in FACADES:
        pure_names.update(f"{facade}.{name}" for name, file in homes_of(facade).items() if file in pure_files)

    offenders = []
    for file in sorted(pure_files):
        if file.is_relative_to(ROOT / "engines") and not file.is_relative_to(ROOT / "engines/sql"):
            taken = {path for path in imported_paths(file) if path.startswith("hasteward_sql")}
            offenders += [f"{file.relative_to(ROOT)}: {path}" for path in sorted(taken - pure_names)]

    assert offenders == []
