"""A shutdown is named from the clients' own words, and is not taken for a lack of memory."""

from __future__ import annotations

import pytest

from hasteward import RunFailed
from hasteward_sql.parallel import with_likely_cause
from hasteward_sql.shutdowns import with_shutdown

SHUT_DOWN = "the server was shut down, as in a switchover"


@pytest.mark.parametrize(
    ("output", "cause"),
    [
        ("FATAL:  57P01: Verbindung wird abgebrochen aufgrund von Anweisung des Administrators", SHUT_DOWN),
        ("pg_dump: detail: FATAL:  terminating connection due to administrator command", SHUT_DOWN),
        ("WARNING:  57P02: terminating connection because of crash of", "the server is restarting"),
        ("failed: FATAL:  the database system is shutting down", "the server is shutting down or starting"),
        ("FATAL:  the database system is not yet accepting connections", "the server is shutting down or"),
        ("ERROR 1053 (08S01) at line 40: Server shutdown in progress", SHUT_DOWN),
        ("ERROR 1927 (70100) at line 40: Connection was killed", SHUT_DOWN),
        ("mariadb-dump: Error 1053: Server shutdown in progress when dumping table `t` at row: 7", SHUT_DOWN),
        ("mariadb-dump: Couldn't execute 'show tables': Connection was killed (1927)", SHUT_DOWN),
    ],
)
def test_a_shutdown_is_named_even_if_the_container_then_kills_the_client(output: str, cause: str) -> None:
    failure = RunFailed(f"the load exited with 137: {output}", code="load.failed")

    error = with_likely_cause(failure.of_program("the load", 137, output))

    assert error.message.startswith(cause)
    assert (error.code, "memory" in error.message + error.hint) == ("load.failed", False)


@pytest.mark.parametrize(
    "output",
    [
        "ERROR 1062 (23000) at line 1053: Duplicate entry '1927' for key 'year'",
        "ERROR:  23505: could not create unique index\nDETAIL:  Key (year)=(1927) is duplicated.",
    ],
)
def test_the_same_numbers_in_other_errors_are_no_shutdown(output: str) -> None:
    error = RunFailed(output)

    assert with_shutdown(error) is error
