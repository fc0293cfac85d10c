"""The values that `config init` writes can be read again."""

from __future__ import annotations

import tomllib
from typing import Any

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.ports.request import ClusterRequest
from hasteward_hosts.first_config.file import assignments, text_of
from hasteward_hosts.first_config.log_job import LogOffer, with_options


@pytest.mark.parametrize(
    "value", ["".join(map(chr, range(256))), "\\e\\\x1b", "", ["a", "[b]"], [], True, 7, 0.5], ids=type
)
def test_a_value_is_read_back_from_one_line(value: Any) -> None:
    (line,) = assignments({"key": value})
    assert "\n" not in line
    assert tomllib.loads(line) == {"key": value}


@pytest.mark.parametrize("value", ["a\udcff", [None]], ids=["not-utf-8", "null"])
def test_what_toml_cannot_hold_is_refused(value: Any) -> None:
    with pytest.raises(InvalidInput, match="TOML cannot hold"):
        list(assignments({"key": value}))


def test_an_option_for_the_logs_goes_into_the_table_of_its_cluster() -> None:
    offers = [LogOffer("shop", options=(("binlog_lock", "a pause"),))]
    requests = [ClusterRequest(ClusterRef("standalone", "web1", name)) for name in ("shop", "site")]

    file = tomllib.loads(
        text_of({}, "", [(with_options(request, offers), "") for request in requests], logs=offers)
    )

    assert [table.get("binlog_lock") for table in file["clusters"].values()] == [True, None]
    assert "clusters" not in file["jobs"]["logs"]


@pytest.mark.parametrize(("problem", "verify"), [("", {"replay_logs": True}), ("it writes no log", {})])
def test_the_restore_test_replays_the_logs_only_if_a_job_saves_some(problem: str, verify: Any) -> None:
    file = tomllib.loads(text_of({}, "", [], logs=[LogOffer("shop", problem)]))

    assert file["jobs"]["verify"] == verify
