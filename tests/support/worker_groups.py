"""Which test files run on the same worker, so that the servers that they share start only once."""

from __future__ import annotations

from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]
#: The tests of these folders share their servers with the tests of their subfolders.
SERVER_GROUPS = {
    "tests/console",
    "tests/plugins/operator",
    "tests/plugins/operator/claims",
    "tests/core/cli",
    "tests/plugins/kit",
    "tests/plugins/kubernetes",
    "tests/engines/cnpg",
    "tests/engines/cnpg/on_lab",
    "tests/engines/galera",
    "tests/engines/galera/on_lab",
    "tests/engines/sql/mysql",
    "tests/engines/sql/postgresql",
    "tests/engines/standalone",
    "tests/engines/vault",
}


@cache
def group_of(file: str) -> str:
    """Return the group of a test file, whose path is relative to the project's root.

    A file that starts servers belongs to the nearest of `SERVER_GROUPS` above it, or else to its own folder.
    """
    if not _starts_servers(ROOT / file):
        return file
    folders = [str(folder) for folder in Path(file).parents]
    return next((folder for folder in folders if folder in SERVER_GROUPS), folders[0])


def _starts_servers(file: Path) -> bool:
    """Read from the text, because the scheduler is given the names of tests and not their marks."""
    return file.is_file() and "mark.servers" in file.read_text(encoding="utf-8")
