"""An error of the client is a short cause in the headline, and the server's own words in the evidence."""

from __future__ import annotations

import pytest

from hasteward import Unread
from hasteward_galera.analyse.analysis import analyse

from tests.engines.galera.support.galera_evidence import member, pod, seen, serving


@pytest.mark.parametrize(
    ("message", "cause"),
    [
        ("ERROR 1040 (08004): Too many connections", "its server has no free connection"),
        ("ERROR 1045 (28000): Access denied for user 'root'", "its server refuses the root password"),
        ("ERROR 1030 (HY000): Got error 28", "the query of its server has failed with error 1030"),
    ],
)
def test_the_reason_has_the_cause_and_the_evidence_has_the_words(message: str, cause: str) -> None:
    error = f"the server of db-2: {message}"
    silent = member(2, pod=pod(ready=False), server=Unread(error))

    analysis = analyse(seen(serving(0, 10, "ab"), serving(1, 10, "ab"), silent))

    assert f"the data of db-2 could not be read ({cause}; " in analysis.verdict.reason
    assert "ERROR" not in analysis.verdict.reason
    assert error in analysis.assessments[2].missing
