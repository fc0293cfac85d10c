"""Our definitions and objects of them, applied by stock kubectl."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from custom_objects import BAD, GOOD

pytestmark = pytest.mark.servers

CRDS = Path(__file__).parents[3] / "deploy" / "crds"


@pytest.mark.long
def test_kubectl_applies_them_on_the_server_and_shows_them(kubectl: Any) -> None:
    apply = ("apply", "--server-side", "-f", "-")
    assert kubectl("apply", "--server-side", "-k", str(CRDS)).count("serverside-applied") == 5
    try:
        for item in GOOD:
            assert kubectl(*apply, stdin=item).endswith("serverside-applied\n")
        for item, message in BAD:
            assert message in kubectl(*apply, stdin=item, code=1)
        header, *rows = kubectl("get", "bp").splitlines()
        assert " ".join(header.split()) == "NAME BACKUP TRIAGE MODE SUSPENDED CLUSTERS READY KEPT AGE"
        assert [row.split()[0] for row in rows] == ["bare", "default", "every-field"]
        assert kubectl("get", "brepo,sdb", "-A", "-o", "name").splitlines() == [
            "backuprepository.clinic.hasteward.prplanit.com/local-backups",
            "standalonedatabase.clinic.hasteward.prplanit.com/shop",
        ]
        assert "The BackupRepositories in which backups are stored." in kubectl(
            "explain", "backuppolicy.spec.repositories"
        )
        ready = '{"status":{"ready":true,"snapshotCount":3}}'
        kubectl("patch", "br", "local-backups", "--subresource=status", "--type=merge", "-p", ready)
        assert kubectl("get", "br").splitlines()[1].split()[1:4] == ["/backups", "true", "3"]
    finally:
        kubectl("delete", "-k", str(CRDS))
