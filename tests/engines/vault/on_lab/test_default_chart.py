"""With the chart's default values, the printed commands lead from a lost quorum to a healthy cluster."""

from __future__ import annotations

import base64
import shlex
from pathlib import Path

import pytest

from hasteward_lab.conformance.commandline import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.walker import Patient

from tests.engines.vault.support.vault_real import Bao
from tests.engines.vault.support.vault_way import follow

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

MEMBERS = ("bao-0", "bao-1", "bao-2")


@pytest.mark.parametrize(
    ("lost", "evicted"),
    [
        pytest.param(("bao-0", "bao-1"), (), id="the last survives"),
        pytest.param(("bao-1", "bao-2"), (), id="the first survives", marks=pytest.mark.long),
        pytest.param(("bao-0", "bao-1"), ("bao-2",), id="the survivor has no pod", marks=pytest.mark.long),
        pytest.param(("bao-0",), ("bao-1", "bao-2"), id="a majority has no pods", marks=pytest.mark.long),
    ],
)
def test_the_advice_leads_to_health(lost: tuple[str, ...], evicted: tuple[str, ...], tmp_path: Path) -> None:
    spec = {"chartDefaults": True}
    with (
        Lab.up(part="openbao", cluster="bao", namespace="vault", volume_size="256Mi", spec=spec) as lab,
        Hasteward.on(lab, tmp_path) as tool,
    ):
        bao = Bao(lab)
        cheap_repository(tool.repository)
        tool.environment["HASTEWARD_HEAL_TIMEOUT"] = "3"  # nobody unseals while a repair waits
        bao.put("last", "write", bao.leader())
        bao.until(lambda report: all(member.details["lagEntries"] == 0 for member in report.assessments))
        lab.operator_down()
        for name in lost:
            bao.lose(name)
        for name in evicted:
            lab.delete_pod(name)
        bao.until(lambda report: report.assessments[int(lost[0][-1])].role == "not initialized")
        key = lab.client.call("GET", "/api/v1/namespaces/vault/secrets/bao-unseal")["data"]["unseal-key"]

        def type_the_key(command: str) -> None:
            unseal = ["bao", "operator", "unseal", base64.b64decode(key).decode()]
            assert lab.exec(shlex.split(command)[3], unseal).returncode == 0

        way = follow(
            Patient(
                tool,
                ("-e", "vault", "-c", "bao", "-n", "vault"),
                acknowledged={"write"},
                held=lambda: {name: {bao.get("last", name) or ""} for name in MEMBERS},
                captured=lambda _ordinal: set(),
                by_hand={"operator unseal$": type_the_key},
                patience=10,
            )
        )

        assert way.stop == "", "\n\n".join(way.transcript)
