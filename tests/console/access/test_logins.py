"""The file of tokens, and the settings of a proxy."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward import InvalidInput
from hasteward_console.access.logins import Logins, Proxy, Role, User, digest, read_tokens

TOKEN = "a-token-of-24-characters"


def test_a_file_is_read_as_editors_save_it(tmp_path: Path) -> None:
    (file := tmp_path / "tokens").write_text(
        f"\ufeff# ours\r\n\r\n  ann\tview  {TOKEN} \r\n", encoding="utf-8"
    )

    assert read_tokens(file) == {digest(TOKEN): User("ann", Role.VIEW)}


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("# nobody", "has no login"),
        (f"ann admin {TOKEN}", "line 1 is not a login"),
        (TOKEN, "line 1 is not a login"),
        (f"ann view {TOKEN[:-1]}", "line 1: a token needs at least 24"),
        (f"ann view {TOKEN}\nbob operate {TOKEN}", "line 2: an earlier line has the same token"),
    ],
)
def test_a_mistake_is_named_by_its_line_and_not_quoted(tmp_path: Path, text: str, cause: str) -> None:
    (file := tmp_path / "tokens").write_text(text)

    with pytest.raises(InvalidInput, match=cause) as raised:
        read_tokens(file)

    assert TOKEN[:8] not in raised.value.message + raised.value.hint


@pytest.mark.parametrize(
    ("addresses", "users", "cause"),
    [
        (["127.0.0.1"], [], "must be given together"),
        ([], ["view:*"], "must be given together"),
        (["proxy.example.org"], ["view:*"], "IPv4 or IPv6 network"),
        (["0.0.0.0/0"], ["view:*"], "anyone could log in as any user"),
        (["127.0.0.1"], ["admin:*"], "is not view:PATTERN or operate:PATTERN"),
    ],
)
def test_a_proxy_needs_an_address_and_roles(addresses: list[str], users: list[str], cause: str) -> None:
    with pytest.raises(InvalidInput, match=cause):
        Proxy.of(addresses, "X-Forwarded-Email", users)


def test_the_sessions_of_one_token_push_out_only_each_other() -> None:
    ann, bob = User("ann", Role.VIEW), User("bob", Role.OPERATE)
    logins = Logins(lambda: {digest("a"): ann, digest("b"): bob})

    first, *others = [logins.open("b"), *(logins.open("a") for _ in range(51))]

    assert logins.by_session(first) == bob
    assert [logins.by_session(secret) for secret in others] == [None, *[ann] * 50]
