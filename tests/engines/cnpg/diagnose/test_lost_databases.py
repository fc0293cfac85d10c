"""A running member that has lost the files of a database is neither called healthy nor copied."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import Known
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import Evidence

from tests.engines.cnpg.diagnose.test_triage import STANDBY, evidence
from tests.engines.cnpg.support.cnpg_kit import CLUSTER


def without_app(*names: str) -> Evidence:
    whole = evidence(STANDBY)
    members = []
    for member in whole.members:
        assert isinstance(member.server, Known)
        server = replace(member.server.value, lost_databases=("app",) if member.name in names else ())
        members.append(replace(member, server=Known(server, "psql")))
    return replace(whole, members=tuple(members))


@pytest.mark.parametrize(
    ("names", "endings"),
    [
        (["pg-3"], ["hasteward repair -e cnpg -c pg -n db -i 3 --force"]),
        (["pg-1", "pg-2"], ["kubectl cnpg promote pg pg-3 -n db", ""]),
        (["pg-1", "pg-2", "pg-3"], ["hasteward get backups -e cnpg -c pg -n db", "", ""]),
    ],
)
def test_the_advice_gets_the_database_from_where_it_still_is(names: list[str], endings: list[str]) -> None:
    answer = report(CLUSTER, without_app(*names))

    lost = [finding for finding in answer.diagnoses if finding.id == "cnpg-database-lost"]
    assert not answer.healthy
    assert [finding.member for finding in lost] == names
    assert [finding.remedy.rpartition(": ")[2] for finding in lost] == endings
