"""The checks that doctor runs on a Raft cluster."""

from __future__ import annotations

import pytest

from hasteward import SECRETS, CheckStatus, testing
from hasteward.testing import HEALTHY
from hasteward.testing.conformance import ChecksConformance, DiscoverConformance
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_kit import CLUSTER, Stage, World


class TestVault(ChecksConformance, DiscoverConformance):
    engine = plugin
    stride = 5

    def world(self, state: str = HEALTHY) -> testing.World:
        truth = World()
        return testing.World(CLUSTER, truth.kubernetes(), lambda: truth.snapshot, damage=lambda: None)


def checked(stage: Stage) -> dict[str, tuple[CheckStatus, str]]:
    return {one.id: (one.verdict, one.what) for one in plugin.checks(stage.context, CLUSTER)}


@pytest.mark.parametrize(
    ("rights", "verdict", "words"),
    [
        ({"save", "restore"}, CheckStatus.OK, "permits backups and restores"),
        ({"save"}, CheckStatus.OK, "permits backups; a restore needs deploy/vault/repair.hcl"),
        (set[str](), CheckStatus.PROBLEM, "lacks the permission to take a snapshot (deny)"),
    ],
)
def test_the_token_is_enough_for_what_its_policy_allows(
    rights: set[str], verdict: CheckStatus, words: str
) -> None:
    stage = Stage()
    stage.world.allowed = {"configuration", "autopilot", "keys", *rights}

    found = checked(stage)

    assert found["token"][0] is verdict
    assert words in found["token"][1]
    assert found["temporary"][0] is CheckStatus.OK


def test_a_missing_permission_is_a_problem_and_an_unknown_one_is_not() -> None:
    stage = Stage()
    stage.world.temporary = 0
    assert checked(stage)["temporary"][0] is CheckStatus.PROBLEM

    stage.world.lose("bao-1", "bao-2")
    assert {verdict for verdict, _ in checked(stage).values()} == {CheckStatus.SKIPPED}


def test_without_its_secret_the_token_is_what_is_missing() -> None:
    stage = Stage()
    stage.api.remove(SECRETS, "vault", "hasteward-vault")

    verdict, words = checked(stage)["token"]

    assert verdict is CheckStatus.PROBLEM
    assert "there is no Secret vault/hasteward-vault" in words
