"""The checks that doctor runs on a Raft cluster."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NoReturn

import pytest

from hasteward import SECRETS, CheckStatus, DependencyError, PodRef, testing
from hasteward.testing import HEALTHY
from hasteward_testing.conformance import ChecksConformance, DiscoverConformance
from hasteward_vault.plugin import plugin

from tests.engines.vault.support.vault_kit import CLUSTER, Stage, World


class TestVault(ChecksConformance, DiscoverConformance):
    engine = plugin
    stride = 5

    def world(self, state: str = HEALTHY) -> testing.World:
        truth = World()
        return testing.World(CLUSTER, truth.kubernetes(), lambda: truth.snapshot, damage=lambda: None)


@pytest.mark.parametrize(
    "message",
    [
        'exec: "sh": executable file not found in $PATH',
        "executable file `sh` not found in $PATH: No such file",
    ],
)
def test_an_image_without_a_shell_is_named(message: str) -> None:
    stage = Stage()

    def refuse(_pod: PodRef, _argv: Sequence[str], _stdin: bytes) -> NoReturn:
        raise DependencyError(f"OCI runtime exec failed: {message}")

    stage.api.program = refuse

    for hook in (plugin.checks, plugin.triage):
        with pytest.raises(DependencyError, match="has no shell") as caught:
            hook(stage.context, CLUSTER)
        assert "openbao/openbao" in caught.value.hint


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
