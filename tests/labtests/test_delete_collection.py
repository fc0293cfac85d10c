"""The deletecollection verb."""

from __future__ import annotations

import asyncio

import pytest
from aiohttp.test_utils import make_mocked_request

from hasteward_lab.api import deletes
from hasteward_lab.api.context import ApiContext
from hasteward_lab.api.requests import Target
from hasteward_lab.api.resources import SECRETS
from hasteward_lab.api.store import Store


@pytest.mark.parametrize(("url", "remaining"), [("/?dryRun=All", 1), ("/", 0)])
def test_only_a_dry_run_keeps_the_objects(url: str, remaining: int) -> None:
    store = Store()
    store.create(SECRETS, {"metadata": {"namespace": "db", "name": "login"}})
    target = Target(SECRETS, "db", "", "", "deletecollection")
    asyncio.run(
        deletes.answer(
            make_mocked_request("DELETE", url),
            target,
            ApiContext(store, runtime=None, tokens={}, lab_token=""),
        )
    )
    assert len(store.listing(SECRETS)) == remaining
