"""The migrations of Wagtail and django-oscar on a site that is in use, with a backup after each."""

from __future__ import annotations

import json
import subprocess
import sys
import venv
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

import pytest
from real_restic import *  # noqa: F403  fixtures

from hasteward.pipelines.backup.run import BackupResult

from tests.engines.standalone.support.standalone_kit import PASSWORD, Steward

pytestmark = [pytest.mark.long, pytest.mark.servers, pytest.mark.timeout(3600)]

HERE = Path(__file__).parent
MINUTES_A_DAY = 24 * 60


class Database(NamedTuple):
    """An empty database: Django's `settings` for it, hasteward on its server, and a function to run SQL."""

    settings: dict[str, object]
    steward: Steward
    execute: Callable[[str], object]


@pytest.fixture(scope="module")
def python(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The interpreter of a new environment with the applications."""
    folder = tmp_path_factory.mktemp("applications")
    venv.EnvBuilder(symlinks=True).create(folder)
    pip = [sys.executable, "-m", "pip", "--python", folder / "bin/python", "install", "--quiet"]
    subprocess.run([*pip, "--no-compile", "--no-deps", "-r", HERE / "requirements.txt"], check=True)
    return folder / "bin/python"


@pytest.fixture
def on_postgresql(clean: Any, keeper: Steward) -> Database:
    clean.psql("CREATE DATABASE site")
    address = {"HOST": str(clean.folder), "PORT": clean.port, "USER": "postgres"}
    settings = {"ENGINE": "django.db.backends.postgresql", **address}
    return Database(settings, keeper, lambda text: clean.psql(text, "site"))


@pytest.fixture
def on_mariadb(mariadb: Any, steward: Steward) -> Iterator[Database]:
    mariadb.sql("CREATE DATABASE site CHARACTER SET utf8mb4")
    settings = {"ENGINE": "django.db.backends.mysql", "HOST": str(mariadb.socket), "USER": "root"}
    yield Database(settings, steward, lambda text: mariadb.sql(text, "site"))
    mariadb.sql("DROP DATABASE site")


def days(python: Path, application: str, database: Database) -> Iterator[dict[str, Any]]:
    """Yield what `django_site.py` says after each day. The site stands still until the next is asked for."""
    settings = json.dumps({**database.settings, "NAME": "site", "PASSWORD": PASSWORD})
    command = [python, HERE / "django_site.py", application]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as site:
        assert site.stdin is not None
        assert site.stdout is not None
        print(settings, file=site.stdin, flush=True)
        for line in site.stdout:
            yield json.loads(line)
            print(file=site.stdin, flush=True)
    assert site.returncode == 0


def nightly_backup(steward: Steward) -> BackupResult:
    steward.runs += MINUTES_A_DAY - 1
    try:
        return steward.backup()
    finally:
        steward.repository.close()


def without_schema(name: str) -> str:
    return name.removeprefix("public.")


def faults_of(result: BackupResult, day: dict[str, Any]) -> Iterator[str]:
    """Yield where a backup disagrees with what has really happened.

    The migrations drop some tables with their rows. None has most of the site's data, so it is named without
    an alert, as a table that has moved is.
    """
    for gap in result.gaps:
        yield f"false alert: {gap.text}"
    named_as_lost = {without_schema(loss.name) for loss in result.losses}
    if unnamed := set(day["lost"]) - named_as_lost:
        yield f"lost, but not named: {unnamed}"
    moves = {without_schema(move.name): without_schema(move.new_name) for move in result.moved_tables}
    if moves != day["moved"]:
        yield f"{day['moved']} have moved, but the result has {moves}"


@pytest.mark.parametrize("server", ["postgresql", "mariadb"])
@pytest.mark.parametrize("application", ["wagtail", "oscar"])
def test_an_application_raises_no_alert_until_an_accident(
    request: pytest.FixtureRequest, python: Path, repository: Any, application: str, server: str
) -> None:
    database: Database = request.getfixturevalue(f"on_{server}")
    database.steward.repository = repository
    faults = []
    moved = []
    for day in days(python, application, database):
        result = nightly_backup(database.steward)
        faults += [f"{day['migration']}: {fault}" for fault in faults_of(result, day)]
        moved += day["moved"]

    # The one row of this table has been there for months.
    database.execute(
        "DELETE FROM django_flatpage_sites; DELETE FROM django_redirect; DELETE FROM django_site"
    )
    alerts = nightly_backup(database.steward).gaps

    assert faults == []
    assert moved
    assert "django_site" in [without_schema(loss.name) for gap in alerts for loss in gap.losses]
