"""A repository that pauses for longer than the server and its CLI give a request."""

from __future__ import annotations

import secrets
import time

import pytest

from hasteward_testing.repository import FakeRepository

from tests.engines.vault.support.vault_real import Bao

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(600)]


def test_backup_and_restore_outlast_the_timeouts_of_a_request(bao: Bao) -> None:
    leader = bao.leader()
    for number in range(40):
        bao.put(f"bulk-{number}", secrets.token_hex(200_000), leader)
    bao.put("slow", "before", leader)
    pauses = {"save.write": 65, "read.chunk": 35}
    store = FakeRepository(chunk=65536, on_call=lambda call: time.sleep(pauses.pop(call, 0)))
    try:
        bao.backup(store)
        bao.put("slow", "after", leader)
        bao.restore(store)
        assert (bao.get("slow", bao.leader()), pauses) == ("before", {})
    finally:
        leader = bao.leader()
        for number in range(40):
            bao.call("DELETE", f"kv/bulk-{number}", None, leader)
