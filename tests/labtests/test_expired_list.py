"""Lists at a resourceVersion that has been compacted."""

from __future__ import annotations

import pytest
from aiohttp.test_utils import make_mocked_request

from hasteward_lab.api import lists
from hasteward_lab.api.context import ApiContext
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.requests import Target
from hasteward_lab.api.resources import SECRETS
from hasteward_lab.api.store import Store


@pytest.mark.parametrize(
    ("query", "message"),
    [
        ("resourceVersion=1&resourceVersionMatch=Exact", "too old resource version"),
        ("continue=" + lists._continue_token(1, ("db", "login")), "continue parameter is too old"),
    ],
)
def test_the_error_names_the_expired_parameter(query: str, message: str) -> None:
    target = Target(SECRETS, "db", "", "", "list")
    with pytest.raises(ApiError, match=message):
        lists.answer(
            make_mocked_request("GET", f"/?{query}"),
            target,
            ApiContext(Store(), runtime=None, tokens={}, lab_token=""),
        )
