"""What the tests of this folder share: a Raft cluster in memory, and one of real OpenBao servers."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from hasteward_lab.lab import Lab

from tests.engines.vault.support import vault_kit as kit
from tests.engines.vault.support import vault_real as real
from tests.engines.vault.support.vault_kit import Stage
from tests.engines.vault.support.vault_real import Bao


@pytest.fixture
def stage() -> Stage:
    """Three healthy servers."""
    return kit.Stage()


@pytest.fixture(scope="package")
def shared_bao() -> Iterator[Bao]:
    """Three real servers for the folder."""
    with Lab.up(part="openbao", cluster="bao", namespace="vault", volume_size="256Mi") as lab:
        yield real.Bao(lab)


@pytest.fixture
def bao(shared_bao: Bao) -> Bao:
    """The folder's servers, healthy whatever test ran before. Any of them may lead."""
    shared_bao.reset()
    return shared_bao
