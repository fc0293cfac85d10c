"""What the warning says about a token with and without an explicit maximum."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from hasteward import Answer, Known
from hasteward_vault.facts.lifetime import expiry, parse_lifetime

DAY = 86400
NOW = 1_800_000_000


@pytest.mark.parametrize(
    ("maximum", "text"),
    [
        (0, "the token expires unless hasteward uses it again within 5 days"),
        (7 * DAY, "the token expires in 5 days, and cannot be renewed beyond that"),
        (
            11 * DAY,
            "the token expires unless hasteward uses it again within 5 days, and in 9 days at the latest",
        ),
    ],
)
def test_a_token_is_not_called_renewable_beyond_its_maximum(maximum: int, text: str) -> None:
    """The token is two days old, and was just renewed for five."""
    expires = datetime.fromtimestamp(NOW + 5 * DAY, UTC)
    lookup = f"""
    "creation_time": {NOW - 2 * DAY},
    "creation_ttl": {5 * DAY},
    "expire_time": "{expires:%Y-%m-%dT%H:%M:%S}.123456789Z",
    "explicit_max_ttl": {maximum},
    "renewable": true,
    "ttl": {5 * DAY},
"""

    warning = expiry(Known(parse_lifetime(Answer(0, lookup)), "lookup"))

    assert warning is not None
    assert warning.what == text
