"""Decoding text as editors save it, and making text safe to display."""

from __future__ import annotations

import pytest

from hasteward.domain.text import NotText, others_may_read, text_of, without_passwords

TEXT = "key = \N{LATIN SMALL LETTER A WITH DIAERESIS}\r\n"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"])
def test_a_byte_order_mark_names_the_encoding_and_is_no_text(encoding: str) -> None:
    assert text_of(f"\N{BYTE ORDER MARK}{TEXT}".encode(encoding)) == TEXT


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_without_a_byte_order_mark_the_zero_bytes_give_the_encoding(encoding: str) -> None:
    assert text_of(TEXT.encode(encoding)) == TEXT


@pytest.mark.parametrize(
    ("raw", "line"), [(b"\xe4\n", 1), (b"\nb\n\xe4\n\n\n\n\n", 3), (b"\xef\xbb\xbfa\nb\n\xe4\n", 3)]
)
def test_other_bytes_are_refused_by_their_line_and_not_repeated(raw: bytes, line: int) -> None:
    with pytest.raises(NotText, match=f"^line {line} is not in UTF-8$") as caught:
        text_of(raw)

    assert (caught.value.line, caught.value.__cause__) == (line, None)


def test_only_the_owner_may_read_a_secret() -> None:
    assert [mode for mode in (0o600, 0o733, 0o640, 0o604) if others_may_read(mode)] == [0o640, 0o604]


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("at rest:https://me:p@ss@host/a", "at rest:https://me:***@host/a"),
        ("https://me:p/ss@host", "https://me:***@host"),
        ("https://host:8000/a@b", "https://host:8000/a@b"),
    ],
)
def test_the_password_of_an_address_is_not_shown(text: str, shown: str) -> None:
    assert without_passwords(text) == shown
