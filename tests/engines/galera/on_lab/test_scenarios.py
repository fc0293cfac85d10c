"""Runs `repair` on every broken Galera cluster of the lab, on real servers under write load.

What a repair cannot or must not fix is left unchanged. Once the cause is removed, every member must have
every commit, and nothing of ours may be left.
"""

from __future__ import annotations

import contextlib
import json
import shlex
import subprocess
import tarfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.conformance.ledger import Ledger
from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand
from hasteward_lab.scenarios import load
from hasteward_lab.scenarios.galera import member

from tests.engines.galera.support.galera_real import as_this_user
from tests.engines.galera.support.galera_site import MEMBERS, Site, await_applied, broken, old_password

pytestmark = [pytest.mark.servers, pytest.mark.sweep(3), pytest.mark.timeout(600)]


@dataclass(frozen=True)
class End:
    """What `repair` with `flags` does: a remediation, the code of a refusal, "wait" or "nothing".

    `told` is a finding of its triage. `lift` ends the cause afterwards, if a repair cannot.
    """

    outcome: str
    told: str = ""
    flags: tuple[str, ...] = ()
    lift: Callable[[Lab], object] = lambda _lab: None
    #: keep the operator down until the repair is done, because it would act first
    unattended: bool = False
    #: the member that must rejoin by IST
    by_ist: str = ""


def _sql(pod: str, text: str) -> Callable[[Lab], object]:
    return lambda lab: lab.mariadb(pod, text)


def _allowed_again(lab: Lab) -> None:
    lab.clear_faults()
    lab.start("db-2")


BLIND, STARTED = "gate.undeterminable", End("bootstrap")
SPLIT = End("reseed", "galera-two-components", ("-i", "2", "--force"))
ENDS = {
    "aborted-transfer": End("reseed", flags=("-i", "2", "--force")),
    "all-down-cleanly": STARTED,
    "all-killed": STARTED,
    "all-killed-one-behind": End("bootstrap", by_ist="db-2"),
    "corrupt-grastate": STARTED,
    "damaged-after-clean-stop": End("reseed", "galera-member-down", ("-i", "2", "--force")),
    "damaged-stopped-last": End("promote", flags=("--promote", "1", "--force")),
    "desynced": End("wait", "galera-desynced", lift=_sql("db-1", "SET GLOBAL wsrep_desync = OFF")),
    "disk-full": End("reseed", "galera-disk"),
    "empty-volume-with-flag": STARTED,
    "exec-forbidden": End("permission.missing", lift=_allowed_again),
    "flow-control-stall": End("wait", "galera-commits-hang", lift=await_applied),
    "force-left-set": End("wait", "galera-forced-left", lift=lambda lab: lab.start("db-0"), unattended=True),
    "frozen": End(BLIND, lift=lambda lab: lab.kill("db-1")),
    "hangs-on-full-volume": End("reseed", "galera-disk"),
    "killed-one-rejoined": End("nothing"),
    "latched-but-healthy": End("relief", "galera-latch-hazard"),
    "lineage-split": SPLIT,
    "lost-gcache": End("wait", "galera-member-down", lift=lambda lab: lab.start("db-1")),
    "no-grastate": STARTED,
    "one-applier-stalls": End("restart", "galera-commits-hang"),
    "partition-each-alone": End("wait", lift=lambda lab: lab.chaos.heal(), unattended=True),
    "partition-one-of-three": End("restart", "galera-member-apart", by_ist="db-2"),
    "quorum-lost": STARTED,
    "recovery-deadlock": End("bootstrap", lift=Lab.clear_faults),
    "recovery-job-fails": End("promote", "galera-operator-stuck", ("--promote", "0", "--force")),
    "retention-deletes": End("nothing", "galera-scale-down-deletes"),
    "root-password-differs": End("nothing", "galera-none-ready", lift=old_password, unattended=True),
    "same-uuid-split": SPLIT,
    "second-cluster": End("reseed", "galera-second-cluster"),
    "stale-bootstrap-file": End("restart", "galera-stale-bootstrap", by_ist="db-1"),
    "stale-safe-flag": STARTED,
    "zero-uuid": End("promote", "galera-zero-history", ("--promote", "0", "--force")),
}


def repaired(site: Site, end: End) -> tuple[dict[str, Any], str]:
    """Run the repair; returns its JSON and its stderr. A partition is healed once its member is stopped."""
    assert site.tool is not None
    flags = ("--yes", "--heal-timeout", "120", "--stall-timeout", "20", "--output", "json", *end.flags)
    process, said = site.tool.start("repair", *site.where, *flags), ""
    assert process.stderr is not None
    for line in process.stderr:
        said += line
        if line.startswith(("heal: start a helper pod", "heal: wait until")):
            site.lab.chaos.heal()
    return json.loads(process.communicate()[0]), said


def outcome(answer: dict[str, Any]) -> str:
    if answer["errors"]:
        return str(answer["errors"][0]["code"])
    treated = ", ".join(one["remediation"] for one in answer["data"]["treated"])
    return treated or ("wait" if answer["data"]["waiting"] else "nothing")


def captured_marks(site: Site, ordinal: int, folder: Path) -> set[str]:
    """The marks that a plain server finds in a member's captured files."""
    site.hasteward("export", "-i", str(ordinal), "--raw", "-o", str(folder / "member.tar"))
    with tarfile.open(folder / "member.tar") as files:
        files.extractall(folder / "member", filter="data")
    server = ["mariadbd", "--no-defaults", f"--datadir={folder}/member", f"--tmpdir={folder}", "--bootstrap"]
    query = "SELECT DISTINCT mark FROM lab.ledger INTO OUTFILE './marks';"
    subprocess.run(server, input=query, text=True, env={"PATH": as_this_user(folder)}, check=True, timeout=60)
    return set((folder / "member" / "marks").read_text().split())


def test_every_scenario_has_an_expected_outcome() -> None:
    assert {f"galera-{name}" for name in ENDS} == {one.name for one in load.all_scenarios("galera")}


#: One scenario for each repair or refusal that otherwise only long tests take on real servers.
GUARDS = {
    "all-killed-one-behind",
    "frozen",
    "latched-but-healthy",
    "partition-one-of-three",
}


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in GUARDS else pytest.mark.long) for name in ENDS]
)
def test_a_scenario_has_its_expected_outcome(name: str, tmp_path: Path) -> None:
    scenario, end = load.scenario(f"galera-{name}"), ENDS[name]
    kept = (scenario.expect.newest or ["db-0"])[0]
    with broken(scenario, tmp_path) as site:
        lab, site.writes_to = site.lab, kept
        if end.outcome == "bootstrap":
            hand.suspend(lab)  # otherwise the operator might bootstrap the wrong member
        if not end.unattended:
            lab.operator_up()
        declared, pods = site.declared(), site.pods()
        # a commit would hang until the stall is over
        with contextlib.nullcontext(Ledger(site)) if name == "flow-control-stall" else Ledger(site) as ledger:
            answer, said = repaired(site, end)
            assert outcome(answer) == end.outcome, (said, answer)
            assert not end.told or end.told in {one["id"] for one in answer["data"]["before"]["diagnoses"]}
            assert site.declared() == declared
            if end.outcome not in {"bootstrap", "promote"}:
                treated = {one["member"] for one in (answer["data"] or {}).get("treated", ())}
                assert {pod for pod, uid in site.pods().items() if pods[pod] != uid} <= treated
            end.lift(lab)
            lab.wait_ready(timeout=120)
        pods = site.pods()
        lab.operator_up()
        hand.suspend(lab, on=False)
        time.sleep(3)  # an operator that finds GaleraReady False would stop all members now
        site.is_well(ledger)
        assert site.pods() == pods
        marks = {pod: member(lab, pod).marks for pod in MEMBERS}
        assert marks == dict.fromkeys(MEMBERS, frozenset(scenario.expect.members[kept].marks or ()))
        if end.by_ist:
            assert "Running IST" in lab.chaos.log(end.by_ist)
        if end is SPLIT:
            assert captured_marks(site, 2, tmp_path) == {"before", "minor"}


@pytest.mark.parametrize(
    "name",
    [
        "lineage-split",
        pytest.param("same-uuid-split", marks=pytest.mark.long),
        pytest.param("zero-uuid", marks=pytest.mark.long),
    ],
)
def test_a_person_chooses_whose_data_stays_if_it_cannot_be_compared(name: str, tmp_path: Path) -> None:
    """mariadb-operator PR#1905: the operator bootstraps from the highest seqno, regardless of its UUID."""
    scenario = load.scenario(f"galera-{name}")
    marks = {pod: set(one.marks or ()) for pod, one in scenario.expect.members.items()}
    with broken(scenario, tmp_path) as site:
        hand.suspend(site.lab)
        site.lab.operator_up()
        site.lab.wait(lambda: hand.condition(site.lab, "Ready", "reason") == "Suspended")
        hand.scale(site.lab, 0)
        site.lab.chaos.heal()

        refused = site.hasteward("repair", "--yes", status=21)
        with Ledger(site) as ledger:
            site.hasteward("repair", "--yes", "--promote", "0", "--force")

        assert outcome(refused) == "gate.diverged"
        hand.suspend(site.lab, on=False)
        site.is_well(ledger)
        assert [member(site.lab, pod).marks for pod in MEMBERS] == [marks["db-0"]] * 3
        assert captured_marks(site, 2, tmp_path) == marks["db-2"]


def scratch_pods(site: Site) -> list[str]:
    names = [pod["metadata"]["name"] for pod in site.lab.get("pods")]
    return [name for name in names if "-scratch-" in name]


def kill_at(site: Site, argv: list[str], progress: str) -> None:
    assert site.tool is not None
    process = site.tool.start(*argv)
    assert process.stderr is not None
    assert any(progress in line for line in process.stderr)
    process.kill()
    process.communicate()


@pytest.mark.timeout(900)
def test_the_command_of_a_repair_shows_the_rows_in_the_files_of_the_losing_branch(tmp_path: Path) -> None:
    with broken(load.scenario("galera-same-uuid-split"), tmp_path) as site:
        assert site.tool is not None
        site.sql("db-0", "INSERT INTO shop.item VALUES (100, 'winner')")
        site.sql("db-2", "INSERT INTO shop.item VALUES (100, 'loser'), (101, 'only here')")
        site.lab.operator_up()
        answer, progress = repaired(site, SPLIT)
        assert outcome(answer) == "reseed", progress
        site.settle()
        members = site.pods()
        (branch,) = answer["data"]["branches"]
        command = shlex.split(branch["command"])[1:]

        kill_at(site, command, "recovering the files of db-2")
        abandoned = scratch_pods(site)
        compared = site.tool.answer(*command, HASTEWARD_CONTEXT="repair")
        site.tool.answer(*command, "--database", "shop", "--table", "item", "-o", str(tmp_path / "rows.sql"))
        site.sql("db-0", (tmp_path / "rows.sql").read_text())
        site.hasteward("export", "-i", "2", "-o", str(tmp_path / "extracted.sql"))

        databases = {database["name"]: database for database in compared["data"]["databases"]}
        counts = {table["name"]: table["counts"] for table in databases["shop"]["tables"]}
        assert (counts["item"]["missing"], counts["item"]["conflicts"]) == (1, 1)
        assert "recovering the files of db-2" in compared["said"]
        assert site.sql("db-0", "SELECT word FROM shop.item WHERE n >= 100") == "winner\nonly here\n"
        assert "only here" in (tmp_path / "extracted.sql").read_text()
        assert captured_marks(site, 2, tmp_path) == {"before", "minor"}
        assert len(abandoned) == 1
        assert scratch_pods(site) == abandoned
        assert site.pods() == members

        site.hasteward("restore", "-i", "2", "--database", "shop", "--yes")
        assert site.sql("db-0", "SELECT word FROM shop.item WHERE n >= 100") == "loser\nonly here\n"
