"""A restore drill of OpenBao; with the unseal keys it also proves that the data is readable."""

from __future__ import annotations

import base64
from pathlib import Path

import pytest
from drills import Drills

from hasteward_kit.domain.inventory import DumpObject
from hasteward_lab.lab import Lab
from hasteward_vault.facts.entries import RaftInventory, encoded


def test_entries_are_read_however_they_come() -> None:
    entries = [(b"core/a", b"x" * 300), (b"logical/b", b""), (b"c", b"\x80\x01")]
    data = b"".join(encoded(key, value) for key, value in entries)
    for size in (1, 7, 1000):
        inventory = RaftInventory()
        inventory.begin("entries", "")
        for at in range(0, len(data), size):
            inventory.write(memoryview(data)[at : at + size])

        assert inventory.things() == {
            f"entry {key.decode()}": DumpObject(hash(value)) for key, value in entries
        }


@pytest.mark.servers
@pytest.mark.timeout(600)
def test_a_snapshot_loads_sealed_and_is_verified_with_the_keys(tmp_path: Path) -> None:
    with Lab.up(part="openbao", namespace="vault") as lab:
        where = ("-e", "vault", "-c", lab.cluster, "-n", "vault")
        drills = Drills(lab, tmp_path, *where).saved()
        secret = lab.client.call("GET", f"/api/v1/namespaces/vault/secrets/{lab.cluster}-unseal")["data"]
        keys = tmp_path / "keys"
        keys.write_bytes(base64.b64decode(secret["unseal-key"]))

        sealed = drills.verify()["data"]
        opened = drills.verify("--unseal-keys", str(keys))["data"]

        assert (sealed["verdict"], sealed["differences"]) == ("sealed", [])
        assert (opened["verdict"], opened["differences"]) == ("verified", [])
