"""Fixtures for the example engine: its files, its uninstalled modules, and an environment that has it."""

from __future__ import annotations

import importlib.util
import os
import subprocess
import sys
import sysconfig
import tomllib
import venv
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType

import pytest

ROOT = Path(__file__).parents[2]
BUILD = "import sys; print(__import__(sys.argv[1]).build_wheel(sys.argv[2]))"
Run = Callable[..., subprocess.CompletedProcess[str]]
TOY = Path(__file__).with_name("hasteward-keyval")
#: its own tests run where it is installed
collect_ignore_glob = ["hasteward-*/*"]


@pytest.fixture(scope="session")
def toy() -> Path:
    return TOY


@pytest.fixture
def wheel_of() -> Callable[[Path, Path], Path]:
    return wheel


@pytest.fixture(scope="module")
def toy_tests() -> Iterator[ModuleType]:
    """The toy's conformance tests as a module."""
    sys.path.insert(0, str(TOY / "src"))
    path = TOY / "tests" / "test_conformance.py"
    spec = importlib.util.spec_from_file_location("keyval_conformance", path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    try:
        spec.loader.exec_module(module)
        yield module
    finally:
        sys.path.remove(str(TOY / "src"))
        for name in [name for name in sys.modules if name.startswith("hasteward_keyval")]:
            del sys.modules[name]


def wheel(project: Path, into: Path) -> Path:
    """Build a distribution as pip would, with the build backend that is pinned here."""
    backend = tomllib.loads((project / "pyproject.toml").read_text())["build-system"]["build-backend"]
    done = subprocess.run(
        [sys.executable, "-c", BUILD, backend, into], cwd=project, capture_output=True, text=True, check=True
    )
    return into / done.stdout.split()[-1]


def third_parties(into: Path) -> Path:
    """Link our dependencies, without our own packages, so that no network is needed."""
    into.mkdir()
    for path in Path(sysconfig.get_path("purelib")).iterdir():
        if "hasteward" not in path.name and path.suffix != ".pth":
            (into / path.name).symlink_to(path)
    return into


@pytest.fixture(scope="session")
def environment(tmp_path_factory: pytest.TempPathFactory, toy: Path) -> Path:
    """A fresh environment with core and the toy, from wheels."""
    folder = tmp_path_factory.mktemp("downstream")
    wheels = [wheel(ROOT / "core", folder), wheel(toy, folder)]
    environment = folder / "venv"
    venv.EnvBuilder(with_pip=False, symlinks=True).create(environment)
    python = environment / "bin" / "python"
    quiet = ["--quiet", "--disable-pip-version-check", "--no-compile", "--no-index", "--no-deps"]
    install = [sys.executable, "-m", "pip", "--python", python, "install", *quiet, *wheels]
    subprocess.run(install, check=True)
    (site,) = environment.glob("lib/python*/site-packages")
    (site / "others.pth").write_text(str(third_parties(folder / "others")), encoding="utf-8")
    return environment


@pytest.fixture
def run(environment: Path, tmp_path: Path) -> Run:
    """Run a program of the fresh environment in an empty folder. The time limit is that of the test."""

    def run(program: str, *argv: object, **variables: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [environment / "bin" / program, *map(str, argv)],
            cwd=tmp_path,
            env={"PATH": os.defpath, "HOME": str(tmp_path), **variables},
            capture_output=True,
            text=True,
            check=False,
        )

    return run


@pytest.fixture
def run_on_the_lab(environment: Path, tmp_path: Path) -> Run:
    """Like `run`, with the lab importable and its programs on PATH."""
    (site,) = environment.glob("lib/python*/site-packages")
    (site / "lab.pth").write_text(str(ROOT / "tests" / "lab" / "src"), encoding="utf-8")

    def run(program: str, *argv: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [environment / "bin" / program, *map(str, argv)],
            cwd=tmp_path,
            env={"PATH": os.environ["PATH"], "HOME": str(tmp_path)},
            capture_output=True,
            text=True,
            check=False,
            timeout=800,
        )

    return run
