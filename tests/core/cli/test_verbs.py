from __future__ import annotations

import re
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from hasteward import hookimpl
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import RunFailed
from hasteward.domain.reading import Known
from hasteward.domain.report import Diagnosis, Remediation, Severity
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiUnavailable

ANSI = re.compile(r"\x1b\[")


def backed_up(cli: Any, there: tuple[str, ...], *more: str) -> str:
    snapshot: str = cli("backup", *there, *more, "--output", "json").data["snapshot"]
    return snapshot


def test_a_verbose_backup_shows_its_plan_and_steps(cli: Any, there: tuple[str, ...]) -> None:
    done = cli("backup", *there, "--verbose")

    assert done.code == 0
    assert not ANSI.search(done.out + done.err)
    snapshot = next(one for one in cli.repository.listed if one.tags.type == "backup")
    assert snapshot.short_id in done.out
    assert "db/box/toy.txt" in done.out
    assert "11.7 KiB" in done.out
    assert f"hasteward restore -e toy -c box -n db --snapshot {snapshot.short_id}" in done.out
    assert "Plan: back up toy/db/box" in done.err
    assert "warning: the toy is worn" in done.err
    assert "repository: ffffffffff at " in done.err, "the word is not said twice"
    assert "2 sections, each proven" in done.out


def test_the_answer_alone_is_on_standard_output(cli: Any, there: tuple[str, ...]) -> None:
    done = cli("backup", *there)

    assert "Plan" not in done.out
    assert "warning" not in done.out
    assert "repository:" not in done.out


def test_backup_data(cli: Any, there: tuple[str, ...], dump_bytes: bytes) -> None:
    data = cli("backup", *there, "--output", "json").data

    assert data["cluster"] == {"engine": "toy", "namespace": "db", "name": "box"}
    assert data["path"] == "db/box/toy.txt"
    assert data["size"] == len(dump_bytes)
    assert data["sections"] == 2
    assert data["dryRun"] is False
    assert data["plan"]["steps"] == [{"text": "dump db/box-1", "reversal": "read-only"}]


def test_backup_of_one_member_is_a_diverged_capture(cli: Any, there: tuple[str, ...]) -> None:
    data = cli("backup", *there, "-i", "2", "--output", "json").data

    assert (data["type"], data["path"]) == ("diverged", "db/box/2-toy.txt")
    assert cli.toy.given[0].instance == 2


@pytest.mark.parametrize("verb", ["backup", "restore"])
def test_a_dry_run_prints_the_plan_and_changes_nothing(verb: str, cli: Any, there: tuple[str, ...]) -> None:
    backed_up(cli, there)
    before = list(cli.repository.listed)
    writes = list(cli.kubernetes.writes)

    done = cli(verb, *there, "--dry-run")

    assert done.code == 0
    assert "Plan: " in done.out
    assert "nothing was changed" in done.out
    assert "Plan" not in done.err
    assert cli.repository.listed == before
    assert cli.kubernetes.writes == writes


def test_a_dry_run_has_its_plan_in_json_too(cli: Any, there: tuple[str, ...]) -> None:
    done = cli("backup", *there, "--dry-run", "--output", "json")

    assert done.data["dryRun"] is True
    assert done.data["plan"]["title"] == "back up toy/db/box"
    assert done.data["plan"]["notes"] == ["the server stays online"]
    assert "Plan" not in done.err


def test_restore_must_be_confirmed_if_it_replaces_data(cli: Any, there: tuple[str, ...]) -> None:
    backed_up(cli, there)
    cli.toy.gives_up = ("what is live in box (2 toys)",)

    done = cli("restore", *there, "--output", "json")

    assert done.code == 21
    assert done.envelope["errors"][0]["code"] == "gate.yes"
    error = done.envelope["errors"][0]
    assert error["message"] == "confirmation required: this restore replaces what is live in box"
    assert error["hint"] == "add --yes"
    assert "replaces: what is live in box (2 toys)" in done.err


@pytest.mark.parametrize("way", ["--yes", "-y", "HASTEWARD_YES"])
def test_there_are_three_ways_to_confirm(
    way: str, cli: Any, there: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    backed_up(cli, there)
    if way.startswith("-"):
        done = cli("restore", *there, way)
    else:
        monkeypatch.setenv(way, "1")
        done = cli("restore", *there)

    assert done.code == 0, done.err
    assert "live now: box" in done.out
    assert "kept:     kept." in done.out


def test_a_matching_checksum_is_printed_only_with_verbose(cli: Any, there: tuple[str, ...]) -> None:
    backed_up(cli, there)

    assert "checked:" not in cli("restore", *there, "--yes").out
    assert "checked:  the digest was compared" in cli("restore", *there, "--yes", "--verbose").out


def test_restore_needs_no_confirmation_if_it_replaces_nothing(cli: Any, there: tuple[str, ...]) -> None:
    backed_up(cli, there)
    cli.toy.gives_up = ()

    assert cli("restore", *there).code == 0


def test_restore_passes_its_options_to_the_engine(cli: Any, there: tuple[str, ...]) -> None:
    snapshot = backed_up(cli, there, "-i", "3")

    argv = (
        "--snapshot",
        snapshot,
        "-i",
        "3",
        "--database",
        "box",
        "--no-keep-old",
        "-f",
        "-y",
    )
    done = cli("restore", *there, *argv)

    assert done.code == 0, done.err
    options = cli.toy.given[-1]
    assert (options.instance, options.databases) == (3, ("box",))
    assert (options.keep_old, options.force) == (False, True)


def test_timeouts_reach_the_engine(cli: Any, there: tuple[str, ...]) -> None:
    cli("backup", *there, "--stall-timeout", "12.5")

    assert [one.tuning.stall_seconds for one in cli.toy.contexts] == [12.5]


def test_flags_may_precede_the_command(cli: Any, there: tuple[str, ...]) -> None:
    assert cli(*there, "--dry-run", "backup").out.startswith("Plan: ")
    assert cli(*there, "-n", "wrong", "backup", "-n", "db", "--output", "json").data["path"].startswith("db/")


def test_triage_shows_verdict_members_and_findings(cli: Any, where: tuple[str, ...]) -> None:
    cli.machine.harm("stopped", "box-3")

    lines = cli("triage", *where).out.splitlines()

    assert lines[0] == "db/box (toy): not healthy: its server is stopped; box-1 has the latest data"
    assert lines[1] == "  because box-1 holds all there is"
    assert "MEMBER  ROLE     HEALTH   EVIDENCE" in lines
    assert "box-3   replica  down     it holds 3001 lines" in lines
    assert "critical box-3: its server is stopped [toy.down]" in lines
    assert "  - it lacks 0 lines" in lines
    assert "  hint: repair it" in lines
    assert "  - it holds 3001 lines" not in lines, "the table has said it"


def test_triage_shows_what_it_does_not_know(cli: Any, where: tuple[str, ...]) -> None:
    cli.machine.harm("hanging", "box-3")

    lines = cli("triage", *where).out.splitlines()

    assert [line.split() for line in lines if "not known:" in line] == [
        ["box-3", "replica", "undeterminable", "not", "known:", "it", "does", "not", "answer"]
    ]


def test_the_worst_finding_comes_first_whatever_the_order_of_the_engine(
    cli: Any, where: tuple[str, ...]
) -> None:
    told = [
        Diagnosis(f"toy.{grave}", grave, f"it is {grave}", (), "wait")
        for grave in (Severity.INFO, Severity.WARNING)
    ]
    cli.machine.harm("stopped", "box-3")
    cli.toy.diagnoses = tuple(told)

    lines = cli("triage", *where).out.splitlines()

    assert "its server is stopped" in lines[0]
    assert [line.split()[0] for line in lines if "[toy." in line] == ["critical", "warning", "info"]


def test_triage_warns_once_of_missing_rights_and_continues(cli: Any, where: tuple[str, ...]) -> None:
    cli.kubernetes.denied = {("get", "boxes"), ("update", "leases")}

    done = cli("triage", *where, "--output", "json")

    assert done.code == 0
    (warning,) = done.envelope["warnings"]
    assert warning["code"] == "permission.missing"
    assert "in namespace db: get boxes.toys.example.com; " in warning["message"], "triage takes no Lease"


def test_triage_data(cli: Any, where: tuple[str, ...]) -> None:
    done = cli("triage", *where, "--output", "json")

    assert done.data["healthy"] is True
    assert done.data["authorityReason"] == "box-1 holds all there is"
    assert done.data["members"][0]["missing"] == []
    cli.machine.harm("hanging", "box-3")
    members = cli("triage", *where, "--output", "json").data["members"]
    assert members[2]["missing"] == ["it does not answer"]


def test_triage_needs_no_repository(
    cli: Any, where: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("RESTIC_PASSWORD")

    assert cli("triage", *where).code == 0
    assert cli.secrets == []


def foreign(name: str) -> Snapshot:
    tags = SnapshotTags(engine="other", cluster="old", namespace="attic", type="backup")
    return Snapshot(name * 64, datetime(2020, 1, 1, tzinfo=UTC), "attic/old/x.sql", tags, "t", None)


def test_get_backups_lists_without_engine_or_cluster(
    cli: Any, there: tuple[str, ...], store: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("TZ", "Asia/Tokyo")
    backed_up(cli, there)
    cli.repository.listed.append(foreign("e"))

    done = cli("get", "backups", *store)

    header, newest, oldest = done.out.splitlines()
    assert header.split() == [
        "ID",
        "TIME",
        "TYPE",
        "NAMESPACE",
        "CLUSTER",
        "ENGINE",
        "SIZE",
        "PROOF",
        "VERIFIED",
    ]
    assert newest.split()[-4:] == ["11.7", "KiB", "proven", "-"]
    assert oldest.split()[-3:] == ["?", "unproven", "-"]
    assert oldest.split()[1:4] == ["2020-01-01", "00:00:00", "UTC"]
    assert cli.connected == 1, "listing needs no API"


@pytest.mark.parametrize(
    ("flags", "count"),
    [
        ((), 3),
        (("-t", "backup"), 2),
        (("-t", "diverged"), 1),
        (("-t", "all"), 3),
        (("-n", "attic"), 1),
        (("-n", "db"), 2),
        (("-c", "box"), 2),
        (("-e", "other"), 1),
        (("-A",), 3),
        (("-n", "elsewhere"), 0),
    ],
)
def test_get_backups_filters(
    flags: tuple[str, ...], count: int, cli: Any, there: tuple[str, ...], store: tuple[str, ...]
) -> None:
    backed_up(cli, there)
    backed_up(cli, there, "-i", "1")
    cli.repository.listed.append(foreign("e"))

    assert len(cli("get", "backups", *store, *flags, "--output", "json").data["backups"]) == count


def test_all_namespaces_overrides_the_environment_but_not_a_flag(
    cli: Any, store: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    cli.repository.listed.append(foreign("e"))
    monkeypatch.setenv("HASTEWARD_NAMESPACE", "db")

    assert cli("get", "backups", *store, "--output", "json").data["backups"] == []
    assert len(cli("get", "backups", *store, "-A", "--output", "json").data["backups"]) == 1
    assert cli("get", "backups", *store, "-A", "-n", "db").code == 3


def test_get_backups_shows_the_member_and_the_kind_of_a_capture(
    cli: Any, there: tuple[str, ...], store: tuple[str, ...]
) -> None:
    cli("backup", *there, "-i", "2")

    assert "diverged 2-toy.txt" in cli("get", "backups", *store).out


def test_get_backups_says_when_there_is_none(cli: Any, store: tuple[str, ...]) -> None:
    assert cli("get", "backups", *store).out == "No snapshot matches.\n"


def test_init_creates_once(cli: Any, store: tuple[str, ...]) -> None:
    cli.repository.exists = False

    planned = cli("init", *store, "--dry-run")
    assert planned.code == 0
    assert "Plan: create a repository" in planned.out
    assert cli.repository.exists is False

    done = cli("init", *store)
    assert done.code == 0
    assert "f" * 64 in done.out
    assert cli("init", *store).code == 3
    assert cli("init", *store, "--dry-run").code == 3


def test_init_by_force_says_that_it_accepts_what_is_there(cli: Any, store: tuple[str, ...]) -> None:
    assert "Plan: accept the repository that is there" in cli("init", *store, "--force", "--dry-run").out
    assert cli("init", *store, "--force").out.startswith("Repository accepted at")


def test_engines_lists_what_each_can_do(cli: Any) -> None:
    cli.entries.append(type(cli.entries[0])("sick", cli.entries[0].group, ImportError("no module")))

    cli.toy.lacks = (Capability.PLAN, Capability.HEAL)

    done = cli("engines")

    assert done.code == 0
    assert re.search(r"^toy( +yes){5} +no +a toy$", done.out, re.MULTILINE)
    assert "toy: no repair: not written yet" in done.out
    assert "broken sick (sick_module): ImportError: no module" in done.out


def test_doctor_names_what_is_wrong(cli: Any, store: tuple[str, ...], tmp_path: Path) -> None:
    restic = tmp_path / "bin" / "restic"
    restic.parent.mkdir()
    restic.write_text('#!/bin/sh\necho \'{"message_type":"version","version":"0.19.0"}\'\n')
    restic.chmod(0o755)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(restic.parent), prepend=":")

        done = cli("doctor", *store, "-n", "db", "--output", "json")
        assert done.code == 0, done.out
        states = {check["name"]: check["state"] for check in done.data["checks"]}
        assert states == dict.fromkeys(
            ("system", "python", "restic", "repository", "kubernetes", "rights", "engines"), "ok"
        )

        cli.kubernetes.denied = {("create", "pods/exec")}
        assert cli("doctor", "-n", "db").code == 0, "no cluster is there that would need it"
        cli.toy.clusters = Known((FoundCluster(ClusterRef("toy", "db", "box")),), "the shelf")
        done = cli("doctor", "-n", "db")
        assert done.code == 4
        assert "toy: missing in namespace db: create pods/exec" in done.out

        cli.server = "v1.29.9"
        done = cli("doctor")
        assert "1.30 or newer is needed" in done.out
        skipped = "repository (none is configured), rights (they are given per namespace)"
        assert done.out.splitlines()[-1] == f"1 problem found; not checked: {skipped}."


def test_doctor_says_which_commands_a_role_allows(cli: Any) -> None:
    """A backup role is not a problem merely because it cannot repair."""
    cli.kubernetes.denied = {("create", "configmaps"), ("delete", "configmaps")}

    done = cli("doctor", "-n", "db", "--output", "json")

    (found,) = (check for check in done.data["checks"] if check["name"] == "rights")
    assert found["state"] == "ok"
    assert found["text"].startswith("toy: enough for triage, backup, restore")
    assert "repair would also need create configmaps, delete configmaps" in found["text"]


def test_doctor_reports_an_api_that_cannot_be_reached(cli: Any) -> None:
    def away(_call: str) -> None:
        raise ApiUnavailable("nobody answers", hint="is it up?")

    cli.kubernetes.on_call = away
    done = cli("doctor")

    assert done.code == 4
    assert "nobody answers" in done.out
    assert "hint: is it up?" in done.out
    assert "rights (the API server cannot be reached)." in done.out.splitlines()[-1]


def test_version(cli: Any) -> None:
    assert cli("version").out.startswith("hasteward 0.")
    assert cli("--version").out.startswith("hasteward 0.")
    assert set(cli("version", "--output", "json").data) == {"version", "python", "system"}


def test_repair_repairs_a_member_and_shows_the_cluster_afterwards(cli: Any, there: tuple[str, ...]) -> None:
    cli.machine.harm("stopped", "box-3")

    planned = cli("repair", *there, "--dry-run")
    assert planned.code == 0
    assert "1. start box-3" in planned.out + planned.err
    assert cli.machine.servers.stopped == {"box-3"}

    done = cli("repair", *there)
    assert done.code == 0
    assert "Repaired box-3 by restart" in done.out
    assert "db/box (toy): healthy" in done.out

    again = cli("repair", *there)
    assert again.code == 0
    assert "Nothing to repair." in again.out


def test_repair_says_whose_data_each_snapshot_holds(cli: Any, there: tuple[str, ...]) -> None:
    cli.machine.harm("diverged", "box-3")

    done = cli("repair", *there, "-i", "3", "--force", "--yes")

    listed = cli("get", "backups", *there, "--output", "json").envelope["data"]["backups"]
    whose = {"backup": "the cluster", "diverged": "what box-3 had"}
    expected = {f"  saved first: {whose[one['type']]}, as snapshot {one['id'][:8]}" for one in listed}
    assert {one["type"] for one in listed} == set(whose)
    assert {line for line in done.out.splitlines() if "saved first" in line} == expected


def test_a_member_is_called_repaired_only_if_it_is_healthy_afterwards(
    cli: Any, there: tuple[str, ...]
) -> None:
    cli.machine.harm("stopped", "box-3")
    cli.machine.servers.stubborn.add("box-3")

    done = cli("repair", *there)

    assert done.code == 20
    assert "Treated box-3 by restart, but it is not healthy yet" in done.out
    assert "Repaired" not in done.out


@pytest.mark.parametrize("remediation", [Remediation.NONE, Remediation.WAIT])
def test_if_a_repair_can_do_nothing_it_says_what_is_wrong_and_what_helps(
    cli: Any, there: tuple[str, ...], remediation: Remediation
) -> None:
    cli.machine.harm("stopped", "box-3")
    triage = cli.toy.triage

    @hookimpl
    def left_alone(context: Any, cluster: ClusterRef) -> Any:
        report = triage(context=context, cluster=cluster)
        members = (replace(one, remediation=remediation) for one in report.assessments)
        return replace(report, assessments=tuple(members))

    cli.toy.triage = left_alone

    done = cli("repair", *there)

    assert done.code == 20
    assert "its server is stopped" in done.out
    assert "There is nothing that a repair can do now." in done.out
    assert "hint: repair it" in done.out


def test_a_repair_that_fails_is_undone_and_undo_has_nothing_left(cli: Any, there: tuple[str, ...]) -> None:
    cli.machine.harm("stopped", "box-3")

    def breaks(program: str) -> None:
        if program == "toystart":
            raise RunFailed("the key broke")

    cli.machine.servers.on_run = breaks

    done = cli("repair", *there)
    assert done.code == 1
    assert "the key broke" in done.err

    undone = cli("undo", *there[:6])
    assert undone.code == 0
    assert "There is nothing to undo" in undone.out


def test_repair_without_escrow_needs_no_repository(cli: Any, there: tuple[str, ...]) -> None:
    cli.machine.harm("stopped", "box-3")

    done = cli("repair", *there[:6], "--no-escrow")

    assert done.code == 0
    assert "Repaired box-3 by restart" in done.out


def test_an_unknown_member_is_invalid_input_with_a_hint(cli: Any, there: tuple[str, ...]) -> None:
    done = cli("repair", *there, "-i", "9", "--output", "json")
    assert done.code == 3
    assert done.envelope["errors"][0]["code"] == "gate.unknown_member"
    assert done.envelope["errors"][0]["hint"].startswith("hasteward triage")


def test_a_native_backup_needs_no_repository_and_shows_the_operators_backup(
    cli: Any, where: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("RESTIC_PASSWORD")

    done = cli("backup", *where, "-m", "native")
    data = cli("backup", *where, "-m", "native", "--output", "json").data

    assert done.code == 0
    assert re.search(
        r"^Backup box-\w+ is completed \(reported by the operator, not verified\)$", done.out, re.MULTILINE
    )
    assert "the upper one" in done.out
    assert data["native"] == {
        "name": data["native"]["name"],
        "method": "shelf",
        "started": "2026-01-02T03:04:05Z",
        "stopped": "2026-01-02T03:04:12Z",
        "details": {"shelf": "the upper one"},
    }
    assert (data["member"], data["snapshot"], data["size"]) == ("box-1", "", 0)
    assert cli.secrets == []
    assert cli.repository.listed == []


def test_a_native_backup_holds_the_lease_and_a_dry_run_does_not(cli: Any, where: tuple[str, ...]) -> None:
    dry = cli("backup", *where, "-m", "native", "--dry-run")
    assert cli.kubernetes.writes == []
    cli("backup", *where, "-m", "native")

    assert (dry.code, "Dry run: nothing was changed." in dry.out) == (0, True)
    assert cli.kubernetes.writes[0] == "create leases hasteward-toy-box"
