"""PostgreSQL's own regression suite, run for the database that it leaves behind."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support import standalone_kit

_ROOT = Path(__file__).parents[5]
DATABASE = "regression"
#: as pg_regress sets them
_SETTINGS = (
    "lc_messages TO 'C'",
    "lc_monetary TO 'C'",
    "lc_numeric TO 'C'",
    "lc_time TO 'C'",
    "bytea_output TO 'hex'",
    "timezone_abbreviations TO 'Default'",
)


def suite_of(major: str) -> Path:
    """The suite of a version, fetched once from Debian's sources; skips the test if that fails."""
    folder = _ROOT / ".tools" / "regress" / major
    if not (folder / "regress.so").exists():
        argv = [_ROOT / "tools" / "fetch-postgres-regress", folder, major]
        done = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=600)
        if done.returncode:
            pytest.skip(f"the regression suite of PostgreSQL {major} cannot be had: {done.stderr[-200:]}")
    return folder


def schedule(suite: Path) -> list[str]:
    """The names of the files in their order."""
    lines = (suite / "parallel_schedule").read_text().splitlines()
    return [name for line in lines if line.startswith("test: ") for name in line.split()[1:]]


def run(server: Postgres, suite: Path, files: list[str]) -> None:
    """Run these files in order, ignoring the statements that are meant to fail."""
    here = server.folder / "regress"
    shutil.copytree(suite, here)
    (here / "results").mkdir(exist_ok=True)
    if os.getuid() == 0:
        subprocess.run(["chown", "-R", server.user, str(here)], check=True)
    server.psql(f"CREATE DATABASE {DATABASE} TEMPLATE template0")
    server.psql("".join(f"ALTER DATABASE {DATABASE} SET {one};" for one in _SETTINGS))
    words = [*server.prefix, "psql", "-X", "-q", "-U", "postgres", "-d", DATABASE]
    environment = {
        "PATH": os.environ["PATH"],
        "PGPASSWORD": standalone_kit.PASSWORD,
        "PGTZ": "PST8PDT",
        "PGDATESTYLE": "Postgres, MDY",
        "PGOPTIONS": "-c intervalstyle=postgres_verbose",
        "PG_ABS_SRCDIR": str(here),
        "PG_ABS_BUILDDIR": str(here),
        "PG_LIBDIR": str(here),
        "PG_DLSUFFIX": ".so",
        "LC_MESSAGES": "C",
    }
    for name in files:
        text = (here / "sql" / f"{name}.sql").read_bytes()
        done = subprocess.run(
            words, input=text, capture_output=True, cwd=here, env=environment, check=False, timeout=600
        )
        lost = re.search(rb"connection to server (?:was lost|on socket .* failed).*", done.stderr)
        assert lost is None, f"{name}: {lost}"
