"""`pip install git+URL` installs one wheel that provides core and every engine as separate distributions."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from importlib import metadata
from pathlib import Path

import pytest

pytestmark = pytest.mark.wide

ROOT = Path(__file__).parents[2]
OURS = {
    metadata.metadata(name)["Name"]
    for name in ("hasteward", *(f"hasteward-{path.parent.name}" for path in ROOT.glob("engines/*/src")))
}


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("whole")
    build = "import sys, whole; print(whole.build_wheel(sys.argv[1]))"
    done = subprocess.run(
        [sys.executable, "-c", build, folder],
        env={**os.environ, "PYTHONPATH": str(ROOT / "tools")},
        capture_output=True,
        text=True,
        check=True,
    )
    quiet = ["--quiet", "--disable-pip-version-check", "--no-compile", "--no-index", "--no-deps"]
    wheel = folder / done.stdout.split()[-1]
    subprocess.run(
        [sys.executable, "-m", "pip", "install", *quiet, "--target", folder / "site", wheel], check=True
    )
    return folder / "site"


def test_every_distribution_is_there_with_its_version_and_its_files(installed: Path) -> None:
    found = {one.metadata["Name"]: one for one in metadata.distributions(path=[str(installed)])}

    assert found.keys() == OURS
    assert {one.version for one in found.values()} == {metadata.version("hasteward")}
    for one in found.values():
        missing = [str(file) for file in one.files or () if not Path(str(file.locate())).exists()]
        # With --target, pip puts scripts in a different directory.
        assert [name for name in missing if "bin/" not in name] == []


def test_every_distribution_says_what_a_person_looks_for_before_trusting_it(installed: Path) -> None:
    for one in metadata.distributions(path=[str(installed)]):
        said = one.metadata
        assert said["License-Expression"] == "MIT"
        assert one.read_text(f"licenses/{said['License-File']}") == (ROOT / "LICENSE").read_text()
        assert {"Author", "Project-URL", "Classifier", "Requires-Python"} <= set(said.keys())
        assert len((one.read_text("METADATA") or "").partition("\n\n")[2]) > 300, (
            f"{said['Name']} has next to no readme"
        )


def test_each_engine_is_listed_once(installed: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-c", "from hasteward.cli.main import main; main(['engines', '--output', 'json'])"],
        env={**os.environ, "PYTHONPATH": str(installed)},
        cwd=installed,
        capture_output=True,
        text=True,
        check=True,
    )
    data = json.loads(done.stdout)["data"]

    assert [one["name"] for one in data["engines"]] == ["cnpg", "galera", "standalone", "vault"]
    assert data["broken"] == []
