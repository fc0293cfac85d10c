# ruff: noqa: INP001 - a build backend is a module beside the sources, not a package
"""The build backend of core and of the repository's root. Both build one wheel, ``hasteward``.

The wheel of core has the framework and ``plugins/*``. That of the root adds the engines and the console.

pipx, ``uv tool`` and ``pip install git+URL`` take one distribution, and look for whatever it requires in a
public index, where a name of ours may be a stranger's. So the wheel requires none of the projects in it: it
has their modules, entry points and third-party requirements.

``--config-settings without=operator,s3`` leaves out these plugins, and ``without=kubernetes`` the libraries
that reach Kubernetes. For the root, ``only=cnpg,vault`` takes only these engines, and what they require.
"""

from __future__ import annotations

import base64
import configparser
import contextlib
import csv
import hashlib
import io
import re
import shutil
import tarfile
import tempfile
import tomllib
import zipfile
from collections.abc import Collection, Mapping
from pathlib import Path

import uv_build

CORE = Path(__file__).resolve().parent
#: A source distribution has the plugins inside core.
ROOT = CORE if (CORE / "PKG-INFO").exists() else CORE.parent
ESSENTIAL_PLUGINS = ("commands", "kit", "kubernetes", "monitoring", "pitr", "restic", "testing", "via")
OPTIONAL_PLUGINS = ("hosts", "notices", "operator", "s3")
_CAN_BE_LEFT_OUT = sorted(("kubernetes", *OPTIONAL_PLUGINS))
#: the lines of the metadata that ``without=kubernetes`` removes
_OF_KUBERNETES = re.compile(
    rb"^Requires-Dist: (?:kubernetes|certifi|urllib3|websocket-client|websockets)(?![\w.-]).*\n", re.MULTILINE
)
#: what the root adds; the project in the folder NAME is the distribution hasteward-NAME
PARTS = {
    path.parent.name: path.parent
    for pattern in ("engines/*", "console")
    for path in sorted(ROOT.glob(f"{pattern}/pyproject.toml"))
}
_REQUIRES = "Requires-Dist: "
_OURS = re.compile(r"hasteward(?:-([a-z0-9]+))?(?![\w.-])")

Settings = Mapping[str, object] | None
#: the content of a wheel, by path
Files = dict[str, bytes]


def build_wheel(
    wheel_directory: str, config_settings: Settings = None, metadata_directory: str | None = None
) -> str:
    """Build the wheel of each project, and merge the others into that of core."""
    del metadata_directory
    name, files = _merged(config_settings)
    _write(Path(wheel_directory, name), files)
    return name


def build_editable(
    wheel_directory: str, config_settings: Settings = None, metadata_directory: str | None = None
) -> str:
    """Build the same wheel with the paths of the sources in place of the modules."""
    del metadata_directory
    projects = _projects(config_settings)
    name, files = _merged(config_settings)
    metadata = {path: content for path, content in files.items() if ".dist-info/" in path}
    sources = "".join(f"{project / 'src'}\n" for project in projects)
    _write(
        Path(wheel_directory, name),
        {"hasteward.pth": sources.encode()} | metadata | _declarations(config_settings),
    )
    return name


def build_sdist(sdist_directory: str, config_settings: Settings = None) -> str:
    """Pack core with all its plugins. Each engine has a source distribution of its own."""
    del config_settings
    if _is_root():
        raise NotImplementedError("build the source distributions one by one: core, engines/*")
    projects = _projects(None)
    wheel, files = _merged(None)
    name = _distribution(wheel)
    with tempfile.TemporaryDirectory() as folder:
        top = Path(folder, name)
        for project in projects:
            _copy(project, top if project == CORE else top / "plugins" / project.name)
        shutil.copy(__file__, top)
        first_line, _, rest = files[f"{name}.dist-info/METADATA"].partition(b"\n")
        (top / "PKG-INFO").write_bytes(first_line + b"\nDynamic: Requires-Dist\n" + rest)
        with tarfile.open(Path(sdist_directory, f"{name}.tar.gz"), "w:gz") as archive:
            archive.add(top, name)
    return f"{name}.tar.gz"


def _is_root() -> bool:
    """Whether the root is being built. A backend runs in the folder of the project that names it."""
    return Path.cwd().resolve() != CORE


def _projects(settings: Settings) -> list[Path]:
    """Return the folders of core and of what goes into its wheel."""
    left_out = _names(settings, "without", _CAN_BE_LEFT_OUT)
    for name in (*ESSENTIAL_PLUGINS, *OPTIONAL_PLUGINS):
        plugin = ROOT / "plugins" / name
        if not (plugin / "pyproject.toml").exists():
            raise SystemExit(f"{plugin} is missing: build core in a whole checkout, beside its plugins")
    wanted = [name for name in OPTIONAL_PLUGINS if name not in left_out]
    plugins = [ROOT / "plugins" / name for name in (*ESSENTIAL_PLUGINS, *wanted)]
    if not _is_root():
        return [CORE, *plugins]
    parts = _with_requirements(_names(settings, "only", PARTS) or PARTS)
    return [CORE, *plugins, *(PARTS[name] for name in parts)]


def _names(settings: Settings, setting: str, choices: Collection[str]) -> list[str]:
    """Return the names in a setting; none if it was not given. A setting that was repeated is a list."""
    given = (settings or {}).get(setting)
    if given is None:
        return []
    names = re.findall(r"[^\s,]+", ",".join(given) if isinstance(given, list) else str(given))
    if not names or not set(names) <= set(choices):
        raise SystemExit(f"{setting}={','.join(names)}: choose from {', '.join(choices)}")
    return names


def _with_requirements(parts: Collection[str]) -> list[str]:
    """Return the names of these parts, and of the parts that they require."""
    names = list(parts)
    for name in names:  # grows meanwhile
        project = tomllib.loads((PARTS[name] / "pyproject.toml").read_text(encoding="utf-8"))["project"]
        required = [found[1] for found in map(_OURS.match, project["dependencies"]) if found and found[1]]
        names.extend(part for part in required if part not in names)
    return sorted(set(names))


def _merged(settings: Settings) -> tuple[str, Files]:
    """Return the name and the files of core's wheel, with the other projects merged into it."""
    projects = _projects(settings)
    name, files = _built(projects[0])
    others = [_built(project)[1] for project in projects[1:]]
    for file, merge in (("METADATA", _metadata_of), ("entry_points.txt", _entry_points_of)):
        texts = [
            content.decode()
            for wheel in (files, *others)
            for path, content in wheel.items()
            if path.endswith(f".dist-info/{file}")
        ]
        files[f"{_distribution(name)}.dist-info/{file}"] = merge(texts).encode()
    if "kubernetes" in _names(settings, "without", _CAN_BE_LEFT_OUT):
        metadata = f"{_distribution(name)}.dist-info/METADATA"
        files[metadata] = _OF_KUBERNETES.sub(b"", files[metadata])
    modules = {path: text for wheel in others for path, text in wheel.items() if ".dist-info/" not in path}
    return name, modules | files | _declarations(settings)


def _declarations(settings: Settings) -> Files:
    """Return what the wheel keeps of each plugin that is left out: its declarations, and a mark.

    Without them, a variable such as ``HASTEWARD_PRE_HOOK`` would be ignored silently.
    """
    files: Files = {}
    for name in set(_names(settings, "without", _CAN_BE_LEFT_OUT)) & set(OPTIONAL_PLUGINS):
        files |= declarations_of(ROOT / "plugins" / name / "src" / f"hasteward_{name}")
    return files


def declarations_of(package: Path) -> Files:
    """Return the list of a project's plugins, the modules with their hooks, and the mark ``left-out``."""
    listing = package / "plugins.txt"
    paths = [listing, package / "__init__.py"]
    for module in re.findall(r"^\d+ (\S+)$", listing.read_text(encoding="utf-8"), re.MULTILINE):
        stem = package.parent.joinpath(*module.split("."))
        paths += [stem / "__init__.py", stem.with_suffix(".py")]
    files = {
        path.relative_to(package.parent).as_posix(): path.read_bytes() for path in paths if path.exists()
    }
    return files | {f"{package.name}/left-out": b""}


def _distribution(wheel: str) -> str:
    """Return ``NAME-VERSION`` from the file name of a wheel."""
    return "-".join(wheel.split("-")[:2])


def _built(project: Path) -> tuple[str, Files]:
    """Return the name of a project's own wheel, and its files."""
    with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
        # uv_build refuses core's dynamic dependencies, so it gets a copy without that line.
        _copy(project, Path(folder))
        definition = Path(folder, "pyproject.toml")
        definition.write_bytes(definition.read_bytes().replace(b'dynamic = ["dependencies"]', b""))
        name = uv_build.build_wheel(folder)
        with zipfile.ZipFile(name) as wheel:
            return name, {path: wheel.read(path) for path in wheel.namelist() if not path.endswith("/")}


def _copy(project: Path, folder: Path) -> None:
    """Copy what the build of a project reads into `folder`."""
    shutil.copytree(project / "src", folder / "src", ignore=shutil.ignore_patterns("__pycache__"))
    for file in ("pyproject.toml", "README.md", "LICENSE"):
        shutil.copyfile(project / file, folder / file)


def _metadata_of(texts: list[str]) -> str:
    """Return the first, with what the others always require of third parties.

    In the root's wheel, the extras for engines become empty.
    """
    head, _, description = texts[0].partition("\n\n")
    lines = [line for line in head.splitlines() if not (_is_root() and _requires_ours(line))]
    for text in texts[1:]:
        for line in text.partition("\n\n")[0].splitlines():
            is_needed = line.startswith(_REQUIRES) and "extra ==" not in line and not _requires_ours(line)
            if is_needed and line not in lines:
                lines.append(line)
    return "\n".join([*lines, "", description])


def _requires_ours(line: str) -> bool:
    return line.startswith(_REQUIRES) and bool(_OURS.match(line.removeprefix(_REQUIRES)))


def _entry_points_of(texts: list[str]) -> str:
    groups = configparser.ConfigParser(delimiters=("=",), interpolation=None)
    for text in texts:
        groups.read_string(text)
    merged = io.StringIO()
    groups.write(merged)
    return merged.getvalue()


def _write(wheel: Path, files: Files) -> None:
    """Write all files, then the list of them."""
    record = f"{_distribution(wheel.name)}.dist-info/RECORD"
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
