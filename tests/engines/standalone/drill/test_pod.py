"""A restore drill of a bare server in a pod: another pod, from the same image."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from drills import Drills

from tests.engines.standalone.support.pod_kit import MariaDBPod, PostgresPod

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.sweep(1), pytest.mark.timeout(600)]


@pytest.mark.parametrize("kind", [MariaDBPod, PostgresPod])
def test_a_bare_pod_is_verified_in_another_one(kind: Any, tmp_path: Path) -> None:
    with kind.up() as site:
        drills = Drills(site.lab, tmp_path, *site.where).saved()

        data = drills.verify()["data"]

        assert (data["verdict"], data["differences"]) == ("verified", [])
        drills.lab.wait(lambda: drills.left() == [])
