"""The files whose tests are measured. Run as a program, it prints one line of them for each coverage gate.

Those of core follow the import contract "pure": a module that is added there is measured.
"""

from __future__ import annotations

import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
CONTRACTS = tomllib.loads((ROOT / "import-contracts.toml").read_text(encoding="utf-8"))
SOURCES = [ROOT / "core" / "src", *sorted(ROOT.glob("plugins/*/src")), *sorted(ROOT.glob("engines/*/src"))]


def files_of(*modules: str) -> list[Path]:
    """The files of these modules and packages. A name may contain `*`, and must match something."""
    files: list[Path] = []
    for module in modules:
        path = module.replace(".", "/")
        found = [
            file for source in SOURCES for end in (".py", "/**/*.py") for file in source.glob(path + end)
        ]
        assert found, f"there is no module {module}"
        files += found
    return sorted(files)


def pure_sources() -> list[str]:
    """The modules of the contract "pure", with those of the engines."""
    (pure,) = [
        contract for contract in CONTRACTS["tool"]["importlinter"]["contracts"] if contract["id"] == "pure"
    ]
    return list(pure["source_modules"])


def pure_modules() -> list[str]:
    """The pure modules of core and the plugins."""
    packages = {"hasteward", *(package.name for package in ROOT.glob("plugins/*/src/*"))}
    return [module for module in pure_sources() if module.partition(".")[0] in packages]


def by_engine(files: list[Path]) -> dict[str, list[Path]]:
    found: dict[str, list[Path]] = {}
    for file in files:
        found.setdefault(file.relative_to(ROOT / "engines").parts[0], []).append(file)
    return found


CORE = files_of(*pure_modules(), "hasteward.streams", "hasteward_kit.streams")
ENGINES = by_engine(files_of("*.analyse", "*.plan", "hasteward_standalone.files.plan"))
PIPELINES = (
    "hasteward.pipelines",
    "hasteward_kubernetes.plan_admission",
    "hasteward_pitr.logs",
    "hasteward_pitr.recover",
    "hasteward_commands.*.pipeline",
    "hasteward_commands.backup.member",
    "hasteward_commands.backup.native",
    "hasteward_commands.keys.rotation",
)
#: each has a gate of its own, so that the size of one hides no gap in another
COVERED = {"core": [*CORE, *files_of(*PIPELINES)], **ENGINES}

if __name__ == "__main__":
    for covered in COVERED.values():
        print(*(file.relative_to(ROOT) for file in covered))
