"""Tokens that are renewed, that cannot be, and that have ended; on real servers."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from hasteward import Refused, RunFailed
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward_testing.reporter import RecordingReporter
from hasteward_testing.repository import FakeRepository
from hasteward_vault.facts.lifetime import NEW_TOKEN
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_kit import CLUSTER, ENGINE
from tests.engines.vault.support.vault_real import Bao

pytestmark = [pytest.mark.servers, pytest.mark.timeout(240)]


def create(bao: Bao, file: Path, leader: str, **wish: Any) -> dict[str, str]:
    """A token with the shipped policy alone."""
    wish = {"policies": ["hasteward-backup"], "no_default_policy": True, **wish}
    token = bao.call("POST", "auth/token/create-orphan", wish, leader)["auth"]["client_token"]
    file.write_text(token)
    return {"token": token}


def test_a_backup_renews_its_token_and_tells_when_it_has_ended(bao: Bao, tmp_path: Path) -> None:
    file, leader = tmp_path / "token", bao.leader()
    token = create(bao, file, leader, ttl="24h")
    assert (
        bao.call("POST", "auth/token/renew", {**token, "increment": "1h"}, leader)["auth"]["lease_duration"]
        == 3600
    )
    context = bao.context(f"file:{file}")

    backup(ENGINE, context, CLUSTER, FakeRepository(), BackupOptions())

    assert bao.call("POST", "auth/token/lookup", token, leader)["data"]["ttl"] > 23 * 3600
    assert isinstance(context.reporter, RecordingReporter)
    assert context.reporter.warnings() == ["token.expiry"]
    bao.call("POST", "auth/token/revoke", token, leader)
    with pytest.raises(Refused, match="has expired") as caught:
        bao.backup(FakeRepository(), token=f"file:{file}")
    assert caught.value.hint == NEW_TOKEN
    with pytest.raises(RunFailed, match="permission denied") as failed:
        bao.backup(FakeRepository(), int(leader[-1]), token=f"file:{file}")
    assert failed.value.hint == NEW_TOKEN


def test_a_token_at_its_explicit_maximum_is_not_called_renewable(bao: Bao, tmp_path: Path) -> None:
    file = tmp_path / "token"
    create(bao, file, bao.leader(), period="768h", explicit_max_ttl="100h")

    checks = {check.id: check.what for check in plugin.checks(bao.context(f"file:{file}"), CLUSTER)}

    assert checks["expiry"] == "the token expires in 4 days, and cannot be renewed beyond that"


@pytest.mark.long
def test_triage_renews_a_periodic_token(bao: Bao, tmp_path: Path) -> None:
    file, leader = tmp_path / "token", bao.leader()
    token = create(bao, file, leader, period="200s")

    while "last_renewal" not in bao.call("POST", "auth/token/lookup", token, leader)["data"]:
        assert token["token"] not in repr(bao.triage(token=f"file:{file}").evidence)

    bao.call("POST", "auth/token/revoke", token, leader)
    assert bao.triage(token=f"file:{file}").diagnoses[0].remedy == NEW_TOKEN
    assert plugin.checks(bao.context(f"file:{file}"), CLUSTER)[0].remedy == NEW_TOKEN
    create(bao, file, leader, policies=["default"], no_default_policy=False)
    assert "backup.hcl" in bao.triage(token=f"file:{file}").diagnoses[0].remedy


@pytest.mark.long
@pytest.mark.parametrize(
    ("wish", "warnings"),
    [
        ({"period": "768h"}, []),
        ({"policies": ["root"]}, []),
        ({"period": "24h30m"}, ["the token expires unless hasteward uses it again within 24 h"]),
        (
            {"ttl": "80h", "renewable": False},
            ["the token expires in 3 days, and cannot be renewed beyond that"],
        ),
    ],
)
def test_doctor_warns_before_the_end(
    bao: Bao, tmp_path: Path, wish: dict[str, Any], warnings: list[str]
) -> None:
    create(bao, file := tmp_path / "token", bao.leader(), **wish)

    found = plugin.checks(bao.context(f"file:{file}"), CLUSTER)

    assert [check.what for check in found if check.verdict != "ok"] == warnings
