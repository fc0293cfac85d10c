"""The files of core whose tests are measured. Run as a program, it prints those for `coverage --include`.

Both lists follow the import contract "pure" in pyproject.toml: a module that is added there is in them.
"""

from __future__ import annotations

import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[2]
SOURCE = ROOT / "core" / "src"


def files_of(*modules: str) -> list[Path]:
    """The files of these modules and packages. A name may contain `*`, and must match something."""
    files: list[Path] = []
    for module in modules:
        path = module.replace(".", "/")
        found = [*SOURCE.glob(f"{path}.py"), *SOURCE.glob(f"{path}/**/*.py")]
        assert found, f"there is no module {module}"
        files += found
    return sorted(files)


def pure_modules() -> list[str]:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    (pure,) = [
        contract for contract in project["tool"]["importlinter"]["contracts"] if contract["id"] == "pure"
    ]
    return [module for module in pure["source_modules"] if module.startswith("hasteward.")]


#: every small change to them must fail a test (tests/architecture/test_mutants.py)
MUTATED = files_of(*pure_modules(), "hasteward.streams")
#: CI measures their coverage
COVERED = [*MUTATED, *files_of("hasteward.pipelines", "hasteward.builtin.keys.rotation")]

if __name__ == "__main__":
    print(",".join(map(str, COVERED)))
