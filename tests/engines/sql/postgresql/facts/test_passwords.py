"""What counts as the password of another server, and what is the user's SQL."""

from __future__ import annotations

import pytest

from hasteward_sql.postgresql.facts.passwords import code_without_passwords, without_password


@pytest.mark.parametrize(
    ("code", "secret"),
    [
        (b"dblink('host=db password=s3,cr;t', q)", b"s3,cr;t"),
        (b"connect('password = secret dbname=x')", b"secret"),
        (b"f('user=u password=''two words'' port=1')", b"''two words''"),
        (b"f($$host=db password=secret$$)", b"secret"),
        (b"dblink('host=' || h || ' password=secret')", b"secret"),
        (b"f('postgres://app:se%40cret@db/x')", b"se%40cret"),
        (b"f('https://db/x?a=1&token=secret&b=2')", b"secret"),
    ],
)
def test_a_password_in_code_is_removed(code: bytes, secret: bytes) -> None:
    assert code_without_passwords(code) == code.replace(secret, b"removed")


@pytest.mark.parametrize(
    "code",
    [
        b"UPDATE accounts SET host=h, password=p, port=1 WHERE user = u AND password = old",
        b"SELECT dblink('x'); UPDATE accounts SET password=p",
        b"dblink('host=db password=' || pw || ' port=1')",
        b"dblink('host=db password=''' || pw || '''')",
        b"dblink(concat('host=db password=', pw, ' port=1'))",
        b"dblink(format('host=%s password=%s', h, pw))",
        b"format('postgres://%s:%s@db', u, pw)",
        b"'https://example.com:8080/a@b'",
    ],
)
def test_code_without_a_written_password_stays(code: bytes) -> None:
    assert code_without_passwords(code) == code


def test_a_connection_string_loses_a_password_in_any_spelling() -> None:
    dumped = rb"'password = ''it\''s so'' sslpassword=a\ b host=db'"

    assert without_password(dumped) == b"'password = removed sslpassword=removed host=db'"
