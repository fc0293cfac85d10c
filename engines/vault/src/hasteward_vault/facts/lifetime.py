"""Parses the token's lifetime, and warns before the token expires."""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime

from hasteward import Answer, Check, CheckStatus, Hint, Known, Reading, Suggestion, Unread
from hasteward_vault.evidence import Lifetime
from hasteward_vault.facts.answers import error_message

NEW_TOKEN = (
    "store a new token in its place: vault token create -orphan -period=768h -policy=hasteward-repair"  # noqa: S105  a command
    "   # or hasteward-backup; for OpenBao, the program is bao"
)
_FIELD = re.compile(r'"(\w+)": "?([\w:.+-]+)')
_MINUTE, _HOUR, _DAY = 60, 3600, 86400
#: Warnings begin this long before the token expires, so that a weekly backup warns twice.
_SOON = 14 * _DAY


def parse_lifetime(answer: Answer) -> Lifetime:
    """Parse the lines of ``auth/token/lookup-self``, such as ``"ttl": 3600,``.

    Raises ValueError with the server's error if there is no ``ttl``.
    """
    fields = dict(_FIELD.findall(answer.text))
    if "ttl" not in fields:
        raise ValueError(error_message(answer))
    full = int(fields.get("creation_ttl", 0))
    left = int(fields["ttl"]) if full else None  # A token that was created without a TTL never expires.
    return Lifetime(left, full, renewable=fields.get("renewable") == "true", at_most=_until_maximum(fields))


def _until_maximum(fields: Mapping[str, str]) -> int | None:
    """Return the seconds until the token's explicit maximum by the server's clock; None if it has none."""
    maximum = int(fields.get("explicit_max_ttl", 0))
    if not maximum:
        return None
    now = datetime.fromisoformat(fields["expire_time"]).timestamp() - int(fields["ttl"])
    return round(int(fields["creation_time"]) + maximum - now)


def expiry(reading: Reading[Lifetime]) -> Check | None:
    """Return a warning if the token may expire before one of the next backups, otherwise None.

    `reading` is the token's lifetime after it was renewed as far as possible.
    """
    match reading:
        case Known(Lifetime(left=int(left)) as token) if left < _SOON:
            # A token that is still due after its renewal has reached its maximum lifetime.
            is_at_maximum = token.due or (token.at_most is not None and token.at_most < left + _MINUTE)
            if token.renewable and not is_at_maximum:
                text = f"the token expires unless hasteward uses it again within {_span(left)}"
                if token.at_most is not None:
                    text += f", and in {_span(token.at_most)} at the latest"
            else:
                text = f"the token expires in {_span(left)}, and cannot be renewed beyond that"
            return Check("expiry", text, CheckStatus.WARNING, NEW_TOKEN)
        case Unread(why):
            remedy = Hint(
                "this policy allows it: ", Suggestion("get file", arguments=["deploy/vault/backup.hcl"])
            )
            return Check(
                "expiry", f"the token is not renewed, and may expire: {why}", CheckStatus.WARNING, remedy
            )
        case _:
            return None


def _span(seconds: int) -> str:
    if seconds >= 2 * _DAY:
        return f"{seconds // _DAY} days"
    return f"{seconds // _HOUR} h" if seconds >= 2 * _HOUR else f"{seconds // _MINUTE} min"
