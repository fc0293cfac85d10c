"""An error of psql is a short cause in the headline, and the server's own words in the evidence."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Known, Reading, RunFailed
from hasteward_cnpg.collect.server import server_reading
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import ContainerState, Evidence, PodFacts, ServerFacts
from hasteward_commands.triage.request import triage_data
from hasteward_commands.triage.state import state_and_reason

from tests.engines.cnpg.diagnose.test_triage import down, evidence
from tests.engines.cnpg.support.cnpg_kit import CLUSTER
from tests.engines.cnpg.support.evidence_kit import UP

CONNECTION = 'psql: error: connection to server on socket "/controller/run/.s.PGSQL.5432" failed: '
QUESTION = " Is the server running locally and accepting connections on that socket?"
NO_MAP = 'FATAL: could not open file "global/pg_filenode.map": No such file or directory'


def failing(stderr: str, pod: Reading[PodFacts], code: str = "psql.failed") -> Evidence:
    """Return the evidence of a cluster in which the query of pg-3 fails with `stderr`."""

    def read() -> ServerFacts:
        error = RunFailed(f"psql in db/pg-3 exited with 2: {stderr}", code=code)
        raise error.of_program("psql", 2, stderr)

    whole = evidence(pod)
    *others, third = whole.members
    return replace(whole, members=(*others, replace(third, server=server_reading("pg-3", read))))


@pytest.mark.parametrize(
    ("message", "cause"),
    [
        ("FATAL: the database system is starting up", "its server is still starting"),
        ("FATAL: the database system is shutting down", "its server is shutting down"),
        ("FATAL: sorry, too many clients already", "its server has no free connection"),
        ('FATAL: role "postgres" does not exist', "its server refuses the login"),
        (NO_MAP, "its server refuses logins because its files are damaged"),
        ("timeout expired", "its server does not answer in time"),
        ("out of memory", "the query of its server has failed"),
    ],
)
def test_the_event_has_the_cause_and_the_evidence_has_the_words(message: str, cause: str) -> None:
    answer = report(CLUSTER, failing(CONNECTION + message, Known(UP, "pods")))

    _, event = state_and_reason(triage_data(answer))

    risk = "it may have commits that the primary lacks"
    assert event == f"pg-3 could not be read ({cause}; the files were not read); {risk}"
    assert answer.assessments[2].missing == (f"psql on pg-3: {message}",)


def test_a_server_without_a_socket_is_not_running() -> None:
    error = f"{CONNECTION}No such file or directory{QUESTION}"

    answer = report(CLUSTER, failing(error, down(ContainerState.RUNNING, "")))

    assert answer.authority_reason.startswith("pg-3 could not be read (its server is not running; ")
    assert answer.assessments[2].evidence[1:] == (
        "psql on pg-3: no server listens on the socket (No such file or directory)",
    )


def test_an_error_that_is_not_of_psql_stays_whole() -> None:
    answer = report(CLUSTER, failing("timeout", Known(UP, "pods"), code="exec.failed"))

    assert answer.assessments[2].missing == ("psql on pg-3: psql in db/pg-3 exited with 2: timeout",)
