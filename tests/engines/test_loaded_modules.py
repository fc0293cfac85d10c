"""A command imports only what it uses, because imports are most of the CPU time of a short command."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from collections import Counter
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.repository import write_repository

from tests.engines.standalone.support.standalone_kit import PASSWORD

pytestmark = pytest.mark.no_cover

#: runs the command of its further arguments, and writes the names of the loaded modules to the first
PROBE = """
import sys
from hasteward.cli.main import main
listing = open(sys.argv.pop(1), "w")
status = main()
print(*sys.modules, file=listing, flush=True)
sys.exit(status)
"""
ADVICE = """\
Import it in the function that needs it, before that function changes anything, or under TYPE_CHECKING.
Code in a package's __init__.py is loaded with each of its modules: move that code to a module of its own.
To see who imports a module: python -X importtime -m hasteward {command}"""
#: no command of this file needs them
NEVER = ("rich", "botocore", "apprise", "prometheus_client", "asyncio")
#: only commands that reach Kubernetes need them
CLIENT = ("kubernetes", "requests")
#: nor does a backup on a host need these
NOT_FOR_A_BACKUP = (
    *NEVER,
    *CLIENT,
    "urllib3",
    "yaml",
    "ssl",
    "hasteward.pipelines.repair",
    "hasteward_monitoring.scheduling",
    "hasteward.pipelines.restore",
    "hasteward_cnpg.collect",
    "hasteward_galera.collect",
    "hasteward_standalone.mongo",
    "hasteward_standalone.files",
    "hasteward_sql.postgresql.restore",
    "hasteward_sql.mysql.restore.run",
)


def check_modules(
    command: Sequence[str], folder: Path, variables: Mapping[str, str], *, limit: int, absent: Sequence[str]
) -> None:
    """Run the command. It must succeed, load none of the `absent` modules, and no more than `limit`.

    The standard library is not counted, because its modules differ between versions of Python.
    """
    listing = folder / "modules"
    argv = [sys.executable, "-c", PROBE, str(listing), *command]
    done = subprocess.run(argv, env={**os.environ, **variables}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    loaded = listing.read_text().split()
    advice = ADVICE.format(command=shlex.join(command))

    unwanted = sorted(set(absent) & set(loaded))
    assert not unwanted, f"the command loads {', '.join(unwanted)}, which it does not use.\n{advice}"

    packages = [name.partition(".")[0] for name in loaded]
    counts = Counter(package for package in packages if package not in sys.stdlib_module_names)
    assert counts.total() <= limit, (
        f"the command loads {counts.total()} modules: {dict(counts.most_common(10))}.\n"
        f"If it uses all of them, raise the limit. Otherwise find the module that it does not use.\n{advice}"
    )


def test_help_loads_only_the_declarations_of_commands(tmp_path: Path) -> None:
    absent = (
        *NEVER,
        *CLIENT,
        "pydantic",
        "yaml",
        "ssl",
        "hasteward.app",
        "hasteward.ports.context",
        "hasteward_sql",
    )

    check_modules(["--help"], tmp_path, {}, limit=200, absent=absent)


@pytest.mark.servers
@pytest.mark.always
@pytest.mark.parametrize(
    ("db_type", "fixture", "limit", "other_database"),
    [("postgres", "app", 580, "hasteward_sql.mysql"), ("mariadb", "shop", 580, "hasteward_sql.postgresql")],
    ids=["postgres", "mariadb"],
)
def test_a_backup_on_a_host_loads_no_restore_and_no_other_database(
    request: pytest.FixtureRequest,
    tmp_path: Path,
    db_type: str,
    fixture: str,
    limit: int,
    other_database: str,
) -> None:
    server: Any = request.getfixturevalue(fixture)
    secret = tmp_path / "secret"
    secret.write_text(PASSWORD + "\n")
    repository = write_repository(tmp_path / "repository", "password")
    variables = {"HASTEWARD_BACKUPS_PATH": str(repository), "RESTIC_PASSWORD": "password"}
    command = ["backup", "-e", "standalone", "-c", "shop", "--db-type", db_type]
    command += ["--via", shlex.join(server.prefix), "--secret-file", str(secret)]

    check_modules(command, tmp_path, variables, limit=limit, absent=(*NOT_FOR_A_BACKUP, other_database))


@pytest.mark.servers
@pytest.mark.always
def test_a_triage_loads_no_repair_no_backup_and_no_triage_of_another_engine(tmp_path: Path) -> None:
    absent = (
        *NEVER,
        "kubernetes.client.api.core_v1_api",
        "hasteward.pipelines.backup",
        "hasteward.pipelines.repair.executor",
        "hasteward_cnpg.heal",
        "hasteward_monitoring.scheduling",
        "hasteward_galera.evidence",
        "hasteward_vault.analyse",
        "hasteward_sql.mysql",
        "hasteward_sql.postgresql.dump",
        "hasteward_sql.postgresql.restore",
    )

    with Lab.up(members=1, volume_size="512Mi") as lab:
        # without -e, each engine is asked whether the cluster is its own
        command = ["triage", "-c", "pg", "-n", "db"]
        check_modules(command, tmp_path, {"KUBECONFIG": str(lab.kubeconfig)}, limit=850, absent=absent)
