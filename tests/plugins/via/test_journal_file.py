"""The journal of a repair on a host: its file, whose it is, and whether its run lives."""

from __future__ import annotations

import json
import os
import stat
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward.domain.errors import DependencyError, Refused
from hasteward.domain.plan import Reversal
from hasteward.domain.repair import Act, ActState, Entry, Record, RepairPlan, Target, Treatment
from hasteward.domain.report import Diagnosis, Remediation, Severity
from hasteward.pipelines.common.journal import create_journal, load_journal
from hasteward.pipelines.repair.journal_finding import with_unfinished_repair
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef
from hasteward.ports.site import JournalContent
from hasteward_testing.toy.world import CLUSTER, ToyWorld
from hasteward_via.host_site import HostSite
from hasteward_via.processes import HostProcesses

TARGET = Target("box-2", 2, Remediation.RESEED, "it lags")
ACT = Act("copy", "copy", "box-2", "copy it", Reversal.FORWARD_ONLY)
RECORDS = (Record("ab12", "20270101T000000Z", TARGET, {}, (Entry(ACT),)),)
PLAN = RepairPlan((Treatment(TARGET, (ACT,)),))
SITE = HostSite()
GIVE_UP = "only if that server is gone, or you have put it right by hand: rm "


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return tmp_path / "state"


def run_with(*prefix: str, machine: str = "office", command: str = "repair") -> EngineContext:
    context = ToyWorld().context()
    host = HostProcesses({}, Path(os.environ["XDG_STATE_HOME"]).with_name("locks"))
    run = replace(context.run, host=machine, command=command)
    return replace(context, via=HostRef(prefix), host=host, run=run)


def journal_file(context: EngineContext) -> Path:
    return Path(create_journal(context, CLUSTER, RECORDS).store.name)


def test_the_file_is_private_and_has_no_password(state: Path) -> None:
    file = journal_file(run_with("env", "PGPASSWORD=s3cret"))

    assert file.parent == state / "hasteward/journals"
    assert (stat.S_IMODE(file.stat().st_mode), stat.S_IMODE(file.parent.stat().st_mode)) == (0o600, 0o700)
    assert json.loads(file.read_text())["via"] == ["env", "PGPASSWORD=***"]
    assert "s3cret" not in file.read_text()
    assert load_journal(run_with("env", "PGPASSWORD=changed"), CLUSTER) is not None


def test_looking_for_a_journal_and_checking_a_plan_create_nothing(state: Path) -> None:
    assert load_journal(run_with(), CLUSTER) is None
    SITE.require_admission(run_with(), CLUSTER, PLAN)

    assert not state.exists()


@pytest.mark.parametrize("verb", ["repair", "undo"])
@pytest.mark.parametrize(
    ("prefix", "flag"),
    [
        ((), "''"),
        (("env", "TOKEN=abc"), "'env TOKEN=***'"),
        (("docker", "exec", "a b"), "'docker exec '\"'\"'a b'\"'\"''"),
    ],
)
def test_another_prefix_is_refused_with_the_recorded_one(
    verb: str, prefix: tuple[str, ...], flag: str
) -> None:
    file = journal_file(run_with(*prefix))

    with pytest.raises(Refused) as caught:
        load_journal(run_with("ssh", "db2", command=verb), CLUSTER)

    assert caught.value.code == "journal.other_via"
    assert caught.value.hint == f"hasteward {verb} -e toy -c box -n db --via {flag}\n{GIVE_UP}{file}"


@pytest.mark.parametrize(
    ("is_damaged", "cause"), [(False, "another --via"), (True, "cannot read the journal")]
)
def test_triage_names_a_journal_that_it_cannot_use(cause: str, *, is_damaged: bool) -> None:
    file = journal_file(run_with())
    if is_damaged:
        file.write_text("{")
    world = ToyWorld()
    fence = Diagnosis("fenced", Severity.WARNING, "box-2 is fenced", (), "lift the fence")
    report = replace(world.triage(world.engine), maintenance="box-2 is fenced", diagnoses=(fence,))

    first, second = with_unfinished_repair(run_with("ssh", "db2"), report).diagnoses

    assert (first.id, second.remedy) == ("repair-unfinished", "")
    assert cause in first.evidence[0]
    assert first.remedy.endswith(f"{GIVE_UP}{file}")


def test_a_machine_that_shares_the_home_continues_only_through_ssh() -> None:
    local = journal_file(run_with())
    with pytest.raises(Refused, match="was begun on the machine office"):
        load_journal(run_with(machine="laptop"), CLUSTER)
    local.unlink()

    journal_file(run_with("ssh", "db1"))

    assert load_journal(run_with("ssh", "db1", machine="laptop"), CLUSTER) is not None


@pytest.mark.parametrize("damage", [b"", b"\xff", b"[]", b'{"via": [], "journal": 1}'])
def test_a_damaged_file_is_refused_and_stays(damage: bytes) -> None:
    file = journal_file(run_with())
    file.write_bytes(damage)

    with pytest.raises(Refused) as caught:
        load_journal(run_with(), CLUSTER)

    assert (caught.value.code, caught.value.hint) == ("journal.unreadable", f"cat {file}\n{GIVE_UP}{file}")
    assert file.read_bytes() == damage


def test_a_file_that_cannot_be_read_is_not_taken_for_none() -> None:
    file = journal_file(run_with())
    file.unlink()
    file.mkdir()

    with pytest.raises(DependencyError, match="cannot tell whether a repair is unfinished"):
        load_journal(run_with(), CLUSTER)


@pytest.mark.parametrize("has_home", [True, False])
def test_without_a_state_folder_the_plan_is_refused(
    state: Path, monkeypatch: pytest.MonkeyPatch, *, has_home: bool
) -> None:
    context = run_with()
    state.write_text("not a folder")
    if not has_home:
        monkeypatch.delenv("XDG_STATE_HOME")
        monkeypatch.delenv("HOME")

    with pytest.raises(DependencyError) as planned:
        SITE.require_admission(context, CLUSTER, PLAN)
    with pytest.raises(DependencyError) as created:
        create_journal(context, CLUSTER, RECORDS)

    assert planned.value.code == created.value.code == "state.unwritable"
    assert load_journal(context, CLUSTER) is None


def test_a_write_that_an_interruption_has_hidden_is_no_conflict(monkeypatch: pytest.MonkeyPatch) -> None:
    context = run_with()
    store = SITE.journal(context, CLUSTER)
    store.create(context, JournalContent("1"))
    rename = os.replace

    def interrupted(source: Path, target: Path) -> None:
        rename(source, target)
        raise KeyboardInterrupt

    with monkeypatch.context() as patched:
        patched.setattr(os, "replace", interrupted)
        with pytest.raises(KeyboardInterrupt):
            store.replace(context, JournalContent("2"))
    assert SITE.journal(context, CLUSTER).read(context) == JournalContent("2")

    store.replace(context, JournalContent("3"))

    assert SITE.journal(context, CLUSTER).read(context) == JournalContent("3")


def test_a_repair_is_interrupted_only_if_it_has_a_journal_and_has_lost_its_lock() -> None:
    repairing = run_with("env", "PGPASSWORD=old")
    looking = run_with("env", "PGPASSWORD=new")
    assert not SITE.is_repair_interrupted(looking, CLUSTER)

    with SITE.lock(repairing, CLUSTER):
        journal_file(repairing)
        assert not SITE.is_repair_interrupted(looking, CLUSTER)
        with pytest.raises(Refused, match=r"working on env PGPASSWORD=\*\*\*: "), SITE.lock(looking, CLUSTER):
            pass

    assert SITE.is_repair_interrupted(looking, CLUSTER)


def test_a_backup_does_not_hide_an_interrupted_repair() -> None:
    context = run_with()
    journal_file(context)

    with SITE.lock(replace(context, via=HostRef(reader="a backup")), CLUSTER):
        assert SITE.is_repair_interrupted(context, CLUSTER)


def test_a_repair_that_has_only_postponed_acts_was_not_interrupted() -> None:
    entries = (Entry(ACT, ActState.DONE), Entry(ACT, ActState.POSTPONED))
    create_journal(run_with(), CLUSTER, (replace(RECORDS[0], entries=entries),))

    assert not SITE.is_repair_interrupted(run_with(), CLUSTER)
