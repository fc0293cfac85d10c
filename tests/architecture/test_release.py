"""`make release`: one version everywhere, and files that can be verified as the manual says."""

from __future__ import annotations

import re
import shutil
import subprocess
import tarfile
import tempfile
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward import __version__

KEY = "release@example.com"


def needs(*programs: str) -> pytest.MarkDecorator:
    return pytest.mark.skipif(not all(map(shutil.which, programs)), reason=f"needs {' and '.join(programs)}")


def test_everything_has_the_same_version(tracked: list[tuple[str, str]]) -> None:
    ours = re.compile(r"(?!tests/(?!lab/)|CHANGELOG|docs/developers/plugins)")
    version = re.compile(r'(?:^version ?[=:] "?|newTag: |hasteward[:-])(\d+\.\d+\.\d+)', re.MULTILINE)

    found = {(name, one) for name, text in tracked if ours.match(name) for one in version.findall(text)}

    assert {"core/pyproject.toml", "deploy/chart/Chart.yaml", "Dockerfile"} <= {name for name, _ in found}
    assert [(name, one) for name, one in found if one != __version__] == []


@needs("actionlint")
def test_actionlint_accepts_the_workflows(root: Path) -> None:
    done = run(root, "actionlint", *map(str, root.glob(".github/workflows/*")))

    assert (done.returncode, done.stdout) == (0, "")


def run(folder: Path, *argv: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(argv, cwd=folder, capture_output=True, text=True, check=False)


@pytest.fixture
def checkout(root: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A clone of the last commit, and a key in a keyring of its own."""
    if run(root, "git", "clone", "--quiet", "--no-tags", ".", str(tmp_path / "clone")).returncode:
        pytest.skip("not a git checkout: a release is made from a commit")
    # short, because the agent's socket is in it
    with tempfile.TemporaryDirectory() as keyring:
        monkeypatch.setenv("GNUPGHOME", keyring)
        run(
            root, "gpg", "--batch", "--passphrase=", "--quick-generate-key", KEY, "ed25519"
        ).check_returncode()
        yield tmp_path / "clone"
        run(root, "gpgconf", "--kill", "gpg-agent")


@needs("gpg", "helm")
def test_what_would_spoil_a_release_is_refused_before_anything_is_built(checkout: Path) -> None:
    def refusal(*argv: str) -> str:
        done = run(checkout, "tools/release", *argv)
        assert (done.returncode, (checkout / "dist").exists()) == (3, False)
        return done.stderr

    assert "name the GnuPG key" in refusal()
    assert "cannot sign with the key other@example.com" in refusal("other@example.com")
    assert "without a tag" in refusal(KEY, "registry.example.com/hasteward:1")
    assert "no file arm64.tar" in refusal(KEY, "hasteward", "arm64.tar")
    run(checkout, "git", "tag", "v9.9.9")
    assert f"the tag v9.9.9, but its version is {__version__}" in refusal(KEY)
    (checkout / "new").touch()
    assert "not committed" in refusal(KEY)


@needs("gpg", "helm", "apt-get")
@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_release_names_its_image_and_is_verified_by_the_commands_of_the_manual(checkout: Path) -> None:
    image, files = "registry.example.com:5000/team/hasteward", checkout / "dist/release"
    page = (checkout / "docs/developers/lab.md").read_text()
    security = (checkout / "docs/operate/security.md").read_text()
    verify = " && ".join(re.findall(r"^\$ ((?:gpg|sha256sum) .*)", security, re.MULTILINE))

    done = run(checkout, "tools/release", KEY, image)

    assert done.returncode == 0, done.stderr
    listed = re.findall(r"`(\S+)`", "".join(re.findall(r"^\| `[^|]*", page, re.MULTILINE)))
    assert sorted(one.name for one in files.iterdir()) == sorted(listed)
    assert run(files, "sh", "-c", verify).stdout.count(": OK") == len(listed) - 2
    named = f"image: {image}:{__version__}\n"
    assert named in (files / "install.yaml").read_text()
    assert named in run(files, "helm", "template", f"hasteward-{__version__}.tgz").stdout
    with zipfile.ZipFile(files / f"hasteward-{__version__}-py3-none-any.whl") as wheel:
        assert f'IMAGE = "{image}"' in wheel.read("hasteward/cli/docker_hint.py").decode()
    with tarfile.open(files / f"hasteward-{__version__}-image.tar") as archive:
        layer = archive.extractfile(max(archive, key=lambda one: one.size))
        with tarfile.open(fileobj=layer) as content:
            assert {"usr/bin/ssh", "usr/bin/rclone", "usr/local/bin/restic"} <= set(content.getnames())
    (files / "install.yaml").write_text("changed")
    assert run(files, "sh", "-c", verify).returncode
