"""The text of triage: an outage fits one screen, and nothing is printed twice."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from hasteward.cli.paint import Paint
from hasteward.cli.render.units import wrapped
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.report import Assessment, Authority, Diagnosis, Health, Severity, TriageReport
from hasteward_cnpg.plugin import plugin as cnpg
from hasteward_commands.triage.merging import merge_clauses
from hasteward_commands.triage.request import triage_data
from hasteward_commands.triage.text import triage
from hasteward_vault.plugin import plugin as vault

from tests.engines.cnpg.support import heal_kit
from tests.engines.galera.support import galera_kit
from tests.engines.vault.support import vault_kit

REPAIR = "hasteward repair -c db"
LOGS = "kubectl logs db-0"
PATCH = "kubectl patch box db"
MEMBERS = ("db-0", "db-1", "db-10")


def screen(report: TriageReport, *, verbose: bool = False) -> list[str]:
    lines = triage(triage_data(report), Paint(), verbose=verbose)
    return [part for line in lines for part in wrapped(line, 100)]


def commands(lines: list[str]) -> list[str]:
    return [line.removeprefix("  next: ") for line in lines if line.startswith("  next: ")]


def galera_killed(*, deep: bool = False) -> TriageReport:
    stage = galera_kit.Stage(galera_kit.World())
    stage.world.kill(100, 102, 101)
    return stage.triage(deep=deep)


def cnpg_crashing() -> TriageReport:
    truth, world = heal_kit.make()
    truth.crashing.update(("pg-1", "pg-2", "pg-3"))
    world.clock.sleep(1)
    return cnpg.triage(world.context(), world.cluster)


def vault_sealed() -> TriageReport:
    world = vault_kit.World()
    for server in world.servers.values():
        server.sealed = True
    return vault.triage(vault_kit.Stage(world).context, vault_kit.CLUSTER)


def vault_without_majority() -> TriageReport:
    stage = vault_kit.Stage(vault_kit.World())
    stage.world.lose("bao-1", "bao-2")
    return vault.triage(stage.context, vault_kit.CLUSTER)


@pytest.mark.parametrize(
    ("triaged", "latest", "command"),
    [
        (galera_killed, "cannot tell which member has the latest data", "-n db"),
        (lambda: galera_killed(deep=True), "db-1 has the latest data", "hasteward repair"),
        (cnpg_crashing, "cannot tell which member has the latest data", "hasteward "),
        (vault_sealed, "cannot tell which member has the latest data", "operator unseal"),
        (vault_without_majority, "a majority is lost for good", "-i 0 --force"),
    ],
)
def test_an_outage_fits_one_screen_and_ends_with_one_command(
    triaged: Callable[[], TriageReport], latest: str, command: str
) -> None:
    report = triaged()

    lines = screen(report)

    assert len(lines) <= 24
    assert f"  {latest}" in lines
    assert len(commands(lines)) == 1
    assert command in lines[-1]
    assert all(f"[{finding.id}]" in " ".join(lines) for finding in report.diagnoses)


def outage(*findings: Diagnosis) -> TriageReport:
    members = tuple(Assessment(name, "stopped", Health.DOWN, ("no pod", "at 7", "1 GiB")) for name in MEMBERS)
    reason = "; ".join(f"{name} was not read (no pod (yet); --deep reads {name})" for name in MEMBERS)
    return TriageReport(ClusterRef("toy", "db", "db"), Authority.UNDETERMINABLE, reason, members, findings)


def critical(name: str, remedy: str) -> Diagnosis:
    return Diagnosis(name, Severity.CRITICAL, f"summary of {name}", (), remedy)


def down(member: str, remedy: str = REPAIR) -> Diagnosis:
    return Diagnosis("down", Severity.CRITICAL, f"{member} is down", ("no pod",), remedy, member)


def test_what_is_equal_for_all_members_is_said_once() -> None:
    all_down = Diagnosis("all", Severity.CRITICAL, "no server runs", (outage().authority_reason,), REPAIR)

    assert screen(outage(all_down, *map(down, MEMBERS))) == [
        "db/db (toy): not healthy: no server runs [all]",
        "  cannot tell which member has the latest data",
        "  because db-{0,1,10} was not read (--deep reads db-{0,1,10})",
        "",
        "MEMBER       ROLE     HEALTH  EVIDENCE",
        "db-{0,1,10}  stopped  down    no pod",
        "                              at 7",
        "",
        "critical db-{0,1,10} is down [down]",
        "triage --verbose shows all evidence, and the commands for every finding.",
        "",
        f"  next: {REPAIR}",
    ]


def test_clauses_that_differ_in_more_than_the_name_stay_apart() -> None:
    reason = "db-0 is down; it is empty; db-1 is down; it has data; db-10 is down; it is empty"

    assert merge_clauses(reason, MEMBERS) == "db-{0,10} is down; it is empty; db-1 is down; it has data"


CHOICES = [f"{REPAIR} --promote 0 --force", f"{REPAIR} --promote 1 --force"]
CHOICE = critical("repair-choice", f"either keep db-0: {CHOICES[0]}\nor keep db-1: {CHOICES[1]}")
SETTING = Diagnosis("setting", Severity.WARNING, "a setting is unwise", (), PATCH)


@pytest.mark.parametrize(
    ("report", "expected"),
    [
        (outage(SETTING, critical("first", REPAIR), critical("second", PATCH)), [REPAIR]),
        (outage(critical("look", LOGS), critical("act", REPAIR)), [REPAIR]),
        (outage(critical("look", LOGS), SETTING), [LOGS]),
        (replace(outage(critical("look", LOGS), SETTING), maintenance="paused"), [PATCH]),
        (outage(critical("look", LOGS), replace(SETTING, member="db-0")), [PATCH]),
        (outage(critical("steps", f"{PATCH}\n{REPAIR}")), [PATCH, REPAIR]),
        (outage(critical("look", LOGS), critical("act", PATCH), CHOICE), CHOICES),
        (outage(critical("data-at-risk", PATCH), CHOICE), [PATCH, *CHOICES]),
        (outage(critical("no-remedy", "")), []),
        (outage(), []),
    ],
)
def test_an_outage_prints_the_most_urgent_remedy_in_full(report: TriageReport, expected: list[str]) -> None:
    assert commands(screen(report)) == expected


def test_beside_a_working_primary_every_command_is_printed_once() -> None:
    report = outage(down("db-1"), down("db-10"), critical("other", REPAIR), SETTING)
    members = (Assessment("db-0", "primary", Health.HEALTHY, ()), *report.assessments[1:])

    lines = screen(replace(report, assessments=members, primaries=("db-0",)))

    assert commands(lines) == [REPAIR, PATCH]
    assert "critical db-{1,10} is down [down]" in lines


def test_verbose_prints_the_other_commands_of_an_outage(cli: Any) -> None:
    for member in ("box-1", "box-2", "box-3"):
        cli.machine.harm("stopped", member)
    cli.toy.diagnoses = (SETTING,)
    command = ("triage", "-e", "toy", "-c", "box", "-n", "db")

    assert PATCH not in cli(*command).out
    assert PATCH in cli(*command, "--verbose").out


def test_the_headline_of_an_unhealthy_cluster_names_a_warning_if_nothing_is_critical() -> None:
    stage = galera_kit.Stage()
    stage.world.servers["db-1"].state = "Joined"

    assert screen(stage.triage())[0].startswith("db/db (galera): not healthy: db-1 is Joined")
