"""The image archive that `tools/image` builds without Docker contains a working installation."""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(1500)]
ROOT = Path(__file__).parents[2]


@pytest.fixture(scope="module")
def archive(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("image") / "image.tar"
    argv = [str(ROOT / "tools/image"), "--output", str(path), "--name", "shop/hasteward:7", "standalone"]
    done = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr[-3000:]
    return path


@pytest.fixture(scope="module")
def blobs(archive: Path) -> Callable[[dict[str, Any]], bytes]:
    """The content of what a descriptor names."""

    def read(entry: dict[str, Any]) -> bytes:
        with tarfile.open(archive) as tar:
            found = tar.extractfile(f"blobs/{entry['digest'].replace(':', '/')}")
            assert found is not None
            content = found.read()
        assert len(content) == entry["size"]
        return content

    return read


def test_the_archive_has_the_name_that_containerd_gives_it(archive: Path) -> None:
    with tarfile.open(archive) as tar:
        index = json.load(tar.extractfile("index.json") or pytest.fail("no index"))

    assert index["manifests"][0]["annotations"] == {
        "io.containerd.image.name": "docker.io/shop/hasteward:7",
        "org.opencontainers.image.ref.name": "7",
    }


@pytest.fixture
def sandbox(archive: Path, blobs: Callable[[dict[str, Any]], bytes], tmp_path: Path) -> list[str]:
    """What runs a command in the image, which is unpacked into ``root``."""
    with tarfile.open(archive) as tar:
        index = json.load(tar.extractfile("index.json") or pytest.fail("no index"))
    manifest = json.loads(blobs(index["manifests"][0]))
    config = json.loads(blobs(manifest["config"]))["config"]
    (tmp_path / "layer").write_bytes(blobs(manifest["layers"][0]))
    (tmp_path / "root").mkdir()
    subprocess.run(["tar", "-xzf", tmp_path / "layer", "-C", tmp_path / "root"], check=True)
    user, _, group = config["User"].partition(":")
    sandbox = ["bwrap", "--ro-bind", str(tmp_path / "root"), "/", "--dev", "/dev", "--proc", "/proc"]
    sandbox += ["--tmpfs", "/tmp", "--unshare-all", "--uid", user, "--gid", group, "--clearenv"]
    for variable in [*config["Env"], "RESTIC_PASSWORD=sesame", "HASTEWARD_BACKUPS_PATH=/tmp/store"]:
        sandbox += ["--setenv", *variable.split("=", 1)]
    return sandbox


def test_it_backs_up_and_restores_as_the_user_of_the_image_on_a_read_only_root(sandbox: list[str]) -> None:
    script = """set -e
    mkdir /tmp/data; echo before >/tmp/data/file
    hasteward init; rclone version; ssh -V
    set -- -e standalone -n ci -c folder --via '' --db-type files --path /tmp/data
    hasteward backup "$@"
    echo after >/tmp/data/file
    hasteward restore "$@" --yes
    cat /tmp/data/file; kubectl-hasteward engines"""

    done = subprocess.run([*sandbox, "sh", "-c", script], capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    assert "\nbefore\n" in done.stdout
    assert [name for name in ("cnpg", "standalone") if f"\n{name} " in done.stdout] == ["standalone"]


def test_the_dockerfile_of_the_manual_adds_an_engine(sandbox: list[str], toy: Path, tmp_path: Path) -> None:
    page = (ROOT / "docs/developers/engine-operator.md").read_text(encoding="utf-8")
    (install,) = re.findall(r"^RUN (.*)", page, re.MULTILINE)
    wheels = ["wheel", "--no-deps", "--wheel-dir", tmp_path / "root/wheels", toy, "pip"]
    subprocess.run([sys.executable, "-m", "pip", *wheels], check=True)
    writable = [word.replace("--ro-bind", "--bind") for word in sandbox]
    subprocess.run([*writable, "sh", "-c", install], check=True)

    done = subprocess.run([*sandbox, "hasteward", "engines"], capture_output=True, text=True, check=True)

    assert "keyval has no operator that could back it up" in done.stdout
