"""The hint for a failed connection names the option that fixes it."""

from __future__ import annotations

import pytest

from hasteward import HostRef
from hasteward_sql.login import connection_hint, is_no_server


@pytest.mark.parametrize(
    ("said", "option"),
    [
        ("server does not support SSL, but SSL was required", "--db-tls disable"),
        (
            "ERROR 2026 (HY000): TLS/SSL error: SSL is required, but the server does not support it",
            "--db-tls disable",
        ),
        (
            "ERROR 2026 (HY000): SSL connection error: SSL is required but the server doesn't support it",
            "--db-tls disable",
        ),
        ("ERROR 3159 (08004): Connections using insecure transport are prohibited", "--db-tls require"),
        ('FATAL: no pg_hba.conf entry for host "10.0.0.1", user "app", no encryption', "--db-tls require"),
        (
            "ERROR 2026 (HY000): TLS/SSL error: self-signed certificate in certificate chain",
            "--db-tls require",
        ),
        ("x509: certificate signed by unknown authority", "--db-ca"),
    ],
)
def test_a_tls_error_names_the_mode_that_works(said: str, option: str) -> None:
    assert option in connection_hint(said, HostRef(), given=True)


def test_a_pasted_via_with_a_hidden_password_is_recognized() -> None:
    pasted = HostRef(HostRef(("env", "PGPASSWORD=Sekr3t")).shown_prefix)

    hint = connection_hint('FATAL: password authentication failed for user "app"', pasted, given=False)

    assert hint == "printed commands hide the password in --via; replace *** by it"


def test_a_server_that_refuses_the_login_is_not_down() -> None:
    refused = 'connection to server at "::1", port 5432 failed: Connection refused'

    assert is_no_server(refused)
    assert not is_no_server(f'{refused} connection to server at "127.0.0.1" failed: no password supplied')
    assert not is_no_server("ERROR 1045 (28000): Access denied for user 'backup'")


@pytest.mark.parametrize(
    ("said", "absent", "forbidden"),
    [
        ('socket "/s" failed: {} Is the server running locally', "No such file", "Permission denied"),
        ("ERROR 2002 (HY000): Can't connect to local server through socket '/s' ({})", "2", "13"),
    ],
)
def test_a_socket_that_the_user_may_not_open_shows_no_stopped_server(
    said: str, absent: str, forbidden: str
) -> None:
    assert (is_no_server(said.format(absent)), is_no_server(said.format(forbidden))) == (True, False)
