"""Triage finds the scheduled events that run on no member."""

from __future__ import annotations

import shlex

import pytest

from hasteward import Diagnosis
from hasteward.cli.render.hints import hint_lines

from tests.engines.galera.support.galera_kit import Stage
from tests.engines.galera.support.galera_replication import staged

STATUSES = {"E": "ENABLED", "D": "DISABLED", "S": "SLAVESIDE_DISABLED"}
ENABLE = (
    "SET character_set_client=`utf8mb4`,collation_connection=`utf8mb4_bin`;"
    " ALTER DEFINER=`clerk`@`%` EVENT `shop`.`purge` ENABLE"
)
SCHEDULE = "SET GLOBAL event_scheduler=ON"


def arrange(stage: Stage, statuses: str, schedulers: str = "ON ON ON", name: str = "purge") -> None:
    servers = stage.world.servers.values()
    for server, status, scheduler in zip(servers, statuses, schedulers.split(), strict=True):
        server.events = {name: STATUSES[status]}
        server.scheduler = scheduler


def event_findings(stage: Stage) -> list[Diagnosis]:
    return [finding for finding in stage.triage().diagnoses if finding.id.endswith("-events-idle")]


def statements(finding: Diagnosis) -> list[tuple[str, str]]:
    """The pod and the SQL of each command."""
    commands = [shlex.split(text) for label, text in hint_lines(finding.remedy) if label == "next"]
    return [(words[2], words[-1]) for words in commands]


@pytest.mark.parametrize(
    ("statuses", "schedulers", "severity", "command"),
    [
        ("SSS", "ON ON ON", "warning", ("db-0", ENABLE)),
        ("SSS", "OFF OFF OFF", "warning", ("db-0", f"{ENABLE}; {SCHEDULE}")),
        ("SSS", "DISABLED OFF OFF", "warning", ("db-1", f"{ENABLE}; {SCHEDULE}")),
        ("ESS", "OFF OFF ON", "warning", ("db-2", ENABLE)),
        ("ESS", "OFF OFF OFF", "info", ("db-0", SCHEDULE)),
    ],
)
def test_an_idle_event_is_named_and_the_cluster_stays_healthy(
    stage: Stage, statuses: str, schedulers: str, severity: str, command: tuple[str, str]
) -> None:
    arrange(stage, statuses, schedulers)

    (finding,) = event_findings(stage)

    assert (finding.severity, finding.summary) == (severity, "no member runs 1 scheduled event: shop.purge")
    assert statements(finding) == [command]
    assert stage.triage().healthy


@pytest.mark.parametrize(
    ("statuses", "schedulers"), [("SSE", "OFF OFF ON"), ("SDS", "ON ON ON"), ("SSS", "DISABLED " * 3)]
)
def test_an_event_that_runs_or_is_off_on_purpose_is_no_fault(
    stage: Stage, statuses: str, schedulers: str
) -> None:
    arrange(stage, statuses, schedulers)

    assert event_findings(stage) == []


@pytest.mark.parametrize(
    ("attribute", "value"),
    [("runs", False), ("answers", False), ("events", None), ("events", {}), ("replica_threads", 1)],
)
def test_an_event_that_may_run_elsewhere_is_no_fault(stage: Stage, attribute: str, value: object) -> None:
    arrange(stage, "SSS")
    setattr(stage.world.servers["db-2"], attribute, value)

    assert event_findings(stage) == []


@pytest.mark.parametrize(
    ("statuses", "schedulers", "wanted"),
    [
        ("SES", "ON ON ON", [ENABLE]),
        ("SSS", "OFF ON ON", [f"{ENABLE}; {SCHEDULE}"]),
        ("ESS", "OFF ON ON", [SCHEDULE]),
        ("ESS", "ON OFF OFF", []),
        ("SDS", "ON ON ON", []),
    ],
)
def test_with_replication_only_the_primary_runs_events(
    statuses: str, schedulers: str, wanted: list[str]
) -> None:
    stage = staged()
    arrange(stage, statuses, schedulers)
    stage.world.servers["db-1"].replica_threads = 1

    assert [statements(finding) for finding in event_findings(stage)] == [[("db-0", sql)] for sql in wanted]


@pytest.mark.parametrize("name", ["a\nb", "by NAME now", "$(x); 'y", "\x1b[2J"])
def test_an_odd_name_reaches_neither_shell_nor_terminal(stage: Stage, name: str) -> None:
    arrange(stage, "SSS", name=name)

    (finding,) = event_findings(stage)

    ((_, sql),) = statements(finding)
    assert (name.encode().hex() in sql, finding.summary.isprintable()) == (True, True)


def test_many_events_take_one_line_and_commands_that_fit_an_exec(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.events = {f"e{number}": STATUSES["S"] for number in range(40)}

    (finding,) = event_findings(stage)

    counts = [sql.count(" ENABLE") for _, sql in statements(finding)]
    assert (finding.summary.endswith(" and 35 more"), len(counts), sum(counts)) == (True, 2, 40)
