# ruff: noqa: INP001 - a build backend is a module beside scripts, not a package
"""The build backend of the root: one wheel, ``hasteward``, with core and all its plugins of this repository.

pipx, ``uv tool`` and ``pip install git+URL`` take one distribution, and look for whatever it requires in a
public index, where a name of ours may be a stranger's. So the wheel requires none of ours: it is core's own,
with the modules, entry points and third-party requirements of the others.

``--config-settings only=cnpg,vault`` takes only these, by the names of their folders, and what they require.
"""

from __future__ import annotations

import base64
import configparser
import contextlib
import csv
import hashlib
import io
import re
import tempfile
import tomllib
import zipfile
from collections.abc import Mapping
from pathlib import Path

import uv_build

ROOT = Path(__file__).resolve().parents[1]
#: the projects beside core; the one in the folder NAME is the distribution hasteward-NAME
PARTS = {
    path.parent.name: path.parent
    for pattern in ("engines/*", "console")
    for path in sorted(ROOT.glob(f"{pattern}/pyproject.toml"))
}
_REQUIRES = "Requires-Dist: "
_OURS = re.compile(r"hasteward(?:-([a-z0-9]+))?(?![\w.-])")


def build_wheel(
    wheel_directory: str, config_settings: Mapping[str, object] | None = None, _metadata: str | None = None
) -> str:
    """Build the wheel of each project, and merge the others into that of core."""
    parts = _chosen((config_settings or {}).get("only"))
    name, files = _built(ROOT / "core")
    info = "-".join(name.split("-")[:2]) + ".dist-info"
    others = [_built(PARTS[part])[1] for part in parts]
    for file, merge in (("METADATA", _metadata_of), ("entry_points.txt", _entry_points_of)):
        texts = [
            content.decode()
            for wheel in (files, *others)
            for path, content in wheel.items()
            if path.endswith(f".dist-info/{file}")
        ]
        files[f"{info}/{file}"] = merge(texts).encode()
    modules = {path: text for wheel in others for path, text in wheel.items() if ".dist-info/" not in path}
    _write(Path(wheel_directory, name), modules | files, f"{info}/RECORD")
    return name


def build_sdist(_sdist_directory: str, _config_settings: Mapping[str, object] | None = None) -> str:
    """There is none: every project has its own."""
    raise NotImplementedError("build the source distributions one by one: core, engines/*")


def _chosen(only: object) -> list[str]:
    """The parts that `only` names, and those that they require. A setting that was repeated is a list."""
    if only is None:
        return list(PARTS)
    names = re.findall(r"[^\s,]+", ",".join(only) if isinstance(only, list) else str(only))
    if not names or not PARTS.keys() >= set(names):
        raise SystemExit(f"only={','.join(names)}: choose from {', '.join(PARTS)}")
    for name in names:  # grows meanwhile
        project = tomllib.loads((PARTS[name] / "pyproject.toml").read_text(encoding="utf-8"))["project"]
        required = [found[1] for found in map(_OURS.match, project["dependencies"]) if found and found[1]]
        names.extend(one for one in required if one not in names)
    return sorted(set(names))


def _built(project: Path) -> tuple[str, dict[str, bytes]]:
    """The name of a project's wheel, and its files."""
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(project):
        name = uv_build.build_wheel(folder)
        with zipfile.ZipFile(Path(folder, name)) as wheel:
            return name, {path: wheel.read(path) for path in wheel.namelist() if not path.endswith("/")}


def _metadata_of(texts: list[str]) -> str:
    """The first, which requires what all of them require of others. Its extras for engines become empty."""
    heads = [text.partition("\n\n")[0].splitlines() for text in texts]
    kept = [line for line in heads[0] if not line.startswith(_REQUIRES)]
    required = dict.fromkeys(
        line
        for head in heads
        for line in head
        if line.startswith(_REQUIRES) and not _OURS.match(line.removeprefix(_REQUIRES))
    )
    return "\n".join([*kept, *required, "", texts[0].partition("\n\n")[2]])


def _entry_points_of(texts: list[str]) -> str:
    groups = configparser.ConfigParser(delimiters=("=",), interpolation=None)
    for text in texts:
        groups.read_string(text)
    merged = io.StringIO()
    groups.write(merged)
    return merged.getvalue()


def _write(wheel: Path, files: dict[str, bytes], record: str) -> None:
    """Write all files, then the list of them."""
    del files[record]
    lines = io.StringIO()
    rows = csv.writer(lines, lineterminator="\n")
    for path, content in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        rows.writerow((path, f"sha256={digest}", len(content)))
    rows.writerow((record, "", ""))
    with zipfile.ZipFile(wheel, "w") as archive:
        for path, content in (files | {record: lines.getvalue().encode()}).items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)
