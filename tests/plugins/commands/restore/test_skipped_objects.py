"""One bad object does not cost the database, and only the person who asks for that gets less than all."""

from __future__ import annotations

import shlex
from dataclasses import asdict

import pytest
from broken_index import INDEX, break_index
from toy_cli import CLUSTER, STORE, Cli

RESTORE = ("restore", *CLUSTER, *STORE)
JSON = ("--output", "json")


@pytest.fixture(autouse=True)
def backup(cli: Cli) -> None:
    assert cli("backup", *CLUSTER, *STORE).code == 0
    break_index(cli.toy)


def test_the_first_failure_prints_the_command_that_goes_on(cli: Cli) -> None:
    failed = cli(*RESTORE, "--yes")
    suggested = shlex.split(failed.err.rpartition("next: hasteward ")[2])

    forced = cli(*suggested, "--yes")

    assert (failed.code, forced.code) == (1, 5)
    assert f"index by_name in box: a key is duplicated\n{INDEX.sql}\n" in forced.out
    assert "hasteward undo" in forced.out


def test_skip_broken_overrides_no_gate_and_the_result_lists_the_objects(cli: Cli) -> None:
    done = cli(*RESTORE, "--yes", "--skip-broken", *JSON)

    assert (done.code, done.envelope["data"]["skipped"]) == (5, [asdict(INDEX)])
    assert done.envelope["errors"][0]["code"] == "restore.objects_skipped"
    assert not cli.toy.given[-1].force


@pytest.mark.parametrize("variable", ["HASTEWARD_FORCE", "HASTEWARD_SKIP_BROKEN"])
def test_the_environment_skips_nothing(cli: Cli, monkeypatch: pytest.MonkeyPatch, variable: str) -> None:
    monkeypatch.setenv(variable, "true")

    assert cli(*RESTORE, "--yes").code == 1
    assert cli.toy.given[-1].force == (variable == "HASTEWARD_FORCE")


def test_the_token_of_an_exact_restore_skips_nothing(cli: Cli) -> None:
    token = cli(*RESTORE, "--dry-run", *JSON).data["plan"]["token"]

    assert cli(*RESTORE, "--confirm", token, "--skip-broken").code == 21
