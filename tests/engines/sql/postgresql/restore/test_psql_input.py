"""What a load sends to psql: a section without its own guard lines, a new key, and a hashed password."""

from __future__ import annotations

import base64
import hashlib
import hmac
from hashlib import sha256
from typing import cast

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hasteward.domain.errors import Unproven
from hasteward.domain.snapshots.manifest import Manifest, Section
from hasteward_sql.postgresql.dump.databases import closing_length
from hasteward_sql.postgresql.restore.scripts.replay import ReplayedSection, restriction, supports_restrict
from hasteward_sql.postgresql.restore.server.load_role import LoadRole, scram

from tests.engines.cnpg.support.cnpg_kit import (
    Stored,
    StoredBytes,
)

HEAD = b"--\n-- PostgreSQL database dump\n--\n\n"
OPEN, CLOSE = b"\\restrict abc\n", b"\\unrestrict abc\n"
TAIL = b"--\n-- PostgreSQL database dump complete\n--\n\n"


def replayed(whole: bytes, size: int, closing: int) -> ReplayedSection:
    digests = sha256(whole).hexdigest(), sha256(whole[: len(whole) - closing]).hexdigest()
    section = Section("database", "app", 0, len(whole), "sha256", digests[0], closing, digests[1])
    return ReplayedSection(StoredBytes(Stored(whole, cast("Manifest", None), chunk=size), section), section)


@given(st.binary(max_size=3000), st.integers(1, 700), st.booleans())
def test_a_section_loses_its_two_lines_and_nothing_else(body: bytes, size: int, restricted: bool) -> None:
    plain = HEAD + b"SET x;\n" + body + b"\n" + TAIL
    whole = plain
    if restricted:
        whole = plain.replace(HEAD, HEAD + OPEN, 1) + CLOSE + b"\n"
        plain = plain.removeprefix(HEAD)
    content = replayed(whole, size, closing_length(whole[-512:]))

    sent = b"".join(bytes(piece) for piece in content)
    lines = sent.split(b"\n", content.opening)

    assert lines.pop() == plain
    assert lines == ([*HEAD.split(b"\n")[:-1], OPEN[:-1]] if restricted else [])
    assert content.digest == sha256(sent).hexdigest()


@given(st.integers(0, 1100), st.integers(1, 1100))
def test_of_a_section_of_any_length_all_is_sent(length: int, size: int) -> None:
    whole = bytes(range(251)) * 5
    content = replayed(whole[:length], size, 0)

    assert b"".join(bytes(piece) for piece in content) == whole[:length]


@pytest.mark.parametrize("end", [b"", b"\\unrestrict xyz\nmore\n", b"\\unrestrict\n", b"x\\unrestrict a\n"])
def test_only_a_dumps_real_end_closes_it(end: bytes) -> None:
    assert closing_length(TAIL + end) == 0


@pytest.mark.parametrize("size", [10, 5000])
def test_a_section_that_begins_restricted_and_has_no_end_of_its_own_is_refused(size: int) -> None:
    whole = HEAD + OPEN + b"x" * size + b"\n"

    with pytest.raises(Unproven, match=r"starts with .*restrict and does not end"):
        replayed(whole, len(whole), 0)


def test_the_key_is_new_for_every_stream() -> None:
    assert restriction(restricted=True) != restriction(restricted=True)
    assert restriction(restricted=False) == []


def test_only_newer_versions_of_psql_can_be_restricted() -> None:
    known = {140018: False, 140019: True, 150013: False, 150014: True, 160010: True, 170005: False}
    known |= {170006: True, 180000: True, 190000: True, 120000: False}

    assert {version: supports_restrict(version) for version in known} == known


def test_a_password_is_stored_as_the_server_would_store_it() -> None:
    _, rest = scram("secret", b"0123456789abcdef").split("$", 1)
    iterations, salt = rest.split("$")[0].split(":")
    salted = hashlib.pbkdf2_hmac("sha256", b"secret", base64.b64decode(salt), int(iterations))
    stored, server = rest.split("$")[1].split(":")

    client = hmac.digest(salted, b"Client Key", "sha256")
    assert base64.b64decode(stored) == hashlib.sha256(client).digest()
    assert base64.b64decode(server) == hmac.digest(salted, b"Server Key", "sha256")
    assert "secret" not in repr(LoadRole("x", "secret"))
