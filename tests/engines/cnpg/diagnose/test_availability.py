"""Servers that run but do not serve are reported first, with a fix, and never as healthy."""

from __future__ import annotations

import shlex
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward.domain.reading import Known, Unread
from hasteward.domain.report import Diagnosis, TriageReport
from hasteward_cnpg.diagnose.report import report
from hasteward_cnpg.evidence.cluster import ClusterFacts, Evidence, MemberEvidence, ServerFacts, Slot, Trouble
from hasteward_cnpg.evidence.directory import NeedsDeepTriage
from hasteward_cnpg.evidence.lsn import Lsn
from hasteward_cnpg.evidence.sessions import Connections, Synchronous
from hasteward_cnpg.evidence.volumes import VolumeFacts
from hasteward_cnpg.facts.capacity import parse_volume_facts
from hasteward_cnpg.facts.connections import out_of_connections, parse_process_titles

from tests.engines.cnpg.support.cnpg_kit import CLUSTER
from tests.engines.cnpg.support.evidence_kit import UP, cluster_of, primary_at

SIZES = (("storage", "200Mi"), ("walStorage", "1.5Gi"), ("tablespaces fast", "10G"), ("tablespaces slow", ""))
FACTS = replace(cluster_of("pg-1"), sizes=SIZES)
PRIMARY = primary_at(Lsn(0x100))


def triage(member: MemberEvidence, facts: ClusterFacts = FACTS) -> TriageReport:
    return report(CLUSTER, Evidence(Known(facts, "api"), Known(1, "api"), (member,)))


def first(server: ServerFacts = PRIMARY) -> MemberEvidence:
    return MemberEvidence("pg-1", named=True, pod=Known(UP, "pods"), server=Known(server, "psql"))


def said_first(found: TriageReport) -> Diagnosis:
    assert not found.healthy
    for one in found.diagnoses:
        for command in one.remedy.splitlines():
            assert shlex.split(command)[0] in {"kubectl", "hasteward"}
    return found.diagnoses[0]


def test_a_server_that_serves_is_healthy() -> None:
    assert triage(first()).healthy


@pytest.mark.parametrize(
    ("field", "change"),
    [
        ("storage", '--type merge -p \'{"spec":{"storage":{"size":"400Mi"}}}\''),
        ("walStorage", '--type merge -p \'{"spec":{"walStorage":{"size":"3Gi"}}}\''),
        (
            "tablespaces fast",
            '--type json -p \'[{"op":"replace","path":"/spec/tablespaces/0/storage/size","value":"20G"}]\'',
        ),
    ],
)
def test_a_full_volume_is_named_with_the_command_that_enlarges_it(field: str, change: str) -> None:
    full = replace(first(), troubles=frozenset({Trouble.DISK_FULL}), full=(field,))
    finding = said_first(triage(full))

    assert (finding.id, finding.summary) == ("cnpg-disk-full", "a volume of pg-1 is full: writes fail")
    own, declared = finding.remedy.splitlines()
    assert own.startswith("kubectl patch pvc pg-1")
    assert declared == f"kubectl patch clusters.postgresql.cnpg.io pg -n db {change}"


def test_the_volume_of_a_stopped_server_is_enlarged_by_its_claim_because_the_operator_does_not() -> None:
    """After an exit with code 4 the operator stops reconciling, so it does not resize volumes."""
    full = replace(
        first(), server=Unread("down"), troubles=frozenset({Trouble.DISK_FULL}), full=("walStorage",)
    )
    finding = next(one for one in triage(full).diagnoses if one.id == "cnpg-disk-full")

    claim, declared_size = finding.remedy.splitlines()
    assert claim == (
        "kubectl patch pvc pg-1-wal -n db --type merge"
        """ -p '{"spec":{"resources":{"requests":{"storage":"3Gi"}}}}'"""
    )
    assert declared_size.startswith("kubectl patch clusters.postgresql.cnpg.io pg -n db")


@pytest.mark.parametrize("sizes", [SIZES, SIZES[:1]], ids=["several", "one"])
def test_no_volume_is_enlarged_by_a_guess_if_only_the_log_says_that_one_is_full(
    sizes: tuple[tuple[str, str], ...],
) -> None:
    """The full volume may be the WAL volume, or have space again."""
    full = replace(
        first(),
        server=Unread("down"),
        files=NeedsDeepTriage("--deep reads its files through a helper pod"),
        troubles=frozenset({Trouble.DISK_FULL}),
    )

    remedy = said_first(triage(full, replace(FACTS, sizes=sizes))).remedy

    assert remedy == "hasteward triage -e cnpg -c pg -n db --deep"


def test_a_slot_that_fills_the_volume_is_reported_with_its_owner_and_never_dropped_automatically() -> None:
    gone = Slot("dbz", "logical", active=False, restart=Lsn(0x100), database="app", wal_status="extended")
    server = replace(PRIMARY, current=Lsn(0x50000000), slots=(gone,))
    full = replace(first(server), troubles=frozenset({Trouble.DISK_FULL}), full=("storage",))

    (finding,) = [one for one in triage(full).diagnoses if one.id == "cnpg-slot-fills-volume"]

    assert finding.summary == "slot dbz retains 1.2 GiB of WAL on pg-1, whose volume is full"
    assert finding.evidence[0] == "logical slot, inactive: it belongs to a consumer of database app"
    assert shlex.split(finding.remedy)[-1] == "SELECT pg_drop_replication_slot('dbz')"


def test_volumes_are_identified_by_their_spec_field() -> None:
    rows = [
        "Filesystem 1024-blocks Used Available Capacity Mounted on",
        "/dev/a 100 90 10 90% /var/lib/postgresql/data",
        "/dev/b 100 80 20 80% /var/lib/postgresql/wal",
        "/dev/c 100 70 30 70% /var/lib/postgresql/tablespaces/fast",
    ]
    assert parse_volume_facts("\n".join([*rows, "@@", "@@", "it is read-only", "@@"])) == (
        VolumeFacts("storage", 102400, 10240),
        VolumeFacts("walStorage", 102400, 20480, "it is read-only"),
        VolumeFacts("tablespaces fast", 102400, 30720),
    )
    assert parse_volume_facts("\n".join([*rows[:2], rows[1]])) == (VolumeFacts("storage", 102400, 10240),)


def test_exhausted_connections_are_reported_with_their_holder() -> None:
    """hasteward gets a reserved superuser connection, while clients are rejected."""
    taken = Connections(limit=100, reserved=3, used=97, holder="it's", held=90, idle=80)
    finding = said_first(triage(first(replace(PRIMARY, connections=taken))))

    assert finding.id == "cnpg-connections-exhausted"
    assert finding.evidence[0] == "97 connections taken, 90 of them by it's"
    assert shlex.split(finding.remedy)[-1] == (
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'it''s' AND state = 'idle'"
    )
    assert triage(first(replace(PRIMARY, connections=replace(taken, used=96)))).healthy


def test_a_server_that_rejects_the_superuser_is_inspected_through_its_processes() -> None:
    titles = [
        "postgres: pg: checkpointer ",
        "postgres: pg: walsender streaming_replica 10.0.0.2(4711) streaming 0/5000000",
        *["postgres: pg: app shop 10.0.0.9(4712) idle"] * 3,
        "postgres: pg: postgres postgres [local] SELECT",
    ]
    connections = parse_process_titles(titles)
    assert connections == Connections(limit=0, reserved=0, used=4, holder="app", held=3, idle=3)
    refused = "psql exited with 2: FATAL: sorry, too many clients already"
    assert out_of_connections(refused)
    member = replace(first(), server=Unread(refused), connections=connections)
    finding = said_first(triage(member))

    assert finding.id == "cnpg-connections-exhausted"
    assert " -- sh -c 'kill $(grep " in finding.remedy


TITLES = (
    "postgres: pg: walsender streaming_replica 10.0.0.2(4711) streaming 0/5000000",
    "postgres: pg: other shop 10.0.0.9(4712) idle",
    "postgres: pg: appXuser shop 10.0.0.9(4713) idle",
    "postgres: pg: {} shop 10.0.0.9(4714) idle",
    "postgres: {} shop [local] idle  ",
    "postgres: pg: {} shop 10.0.0.9(4715) idle in transaction",
    "postgres: pg: {} idle 10.0.0.9(4716) SELECT",
)


def advice(connections: Connections) -> str:
    refused = Unread("FATAL: sorry, too many clients already")
    return said_first(triage(replace(first(), server=refused, connections=connections))).remedy


@pytest.mark.parametrize("role", ["app", "app.user", "a@b", "it's$HOME|(x)+[\\"])
@pytest.mark.parametrize(("idle", "ended"), [(2, ["3", "4"]), (0, ["3", "4", "5", "6"])])
def test_the_signal_reaches_only_sessions_of_that_role_and_spares_open_transactions_if_some_are_idle(
    tmp_path: Path, role: str, idle: int, ended: list[str]
) -> None:
    for number, title in enumerate(TITLES):
        (tmp_path / "proc" / str(number)).mkdir(parents=True)
        (tmp_path / "proc" / str(number) / "cmdline").write_text(title.format(role) + "\0" * 9)
    words = shlex.split(advice(Connections(limit=0, reserved=0, used=6, holder=role, held=4, idle=idle)))
    shell, flag, script, *more = words[words.index("--") + 1 :]
    harmless = script.replace("kill ", "echo ").replace("/proc/", "./proc/")

    done = subprocess.run([shell, flag, harmless, *more], cwd=tmp_path, capture_output=True, check=True)

    assert (done.stdout.decode().split(), done.stderr) == (ended, b"")


def test_if_it_is_unknown_who_has_the_connections_they_are_listed_and_none_is_ended() -> None:
    assert shlex.split(advice(Connections(limit=0, reserved=0, used=0)))[-1] == (
        r"cat /proc/[0-9]*/cmdline 2>/dev/null | tr -s '\0' '\n' | grep '^postgres: '"
    )


@pytest.mark.parametrize(
    ("names", "needed"),
    [("", 0), ("*", 1), ("a, b", 1), ('ANY 2 ("pg-2","pg-3")', 2), ("first 1 (a)", 1), ("3 (a,b,c)", 3)],
)
def test_how_many_must_confirm_a_commit(names: str, needed: int) -> None:
    known = Synchronous(names, "on", confirming=0, waiting=0, longest=0.0)

    assert (known.needed, known.lacking) == (needed, needed)
    assert replace(known, commit="local").lacking == 0


def test_commits_that_wait_for_a_synchronous_standby_are_reported_with_a_fix() -> None:
    hang = Synchronous('ANY 2 ("pg-2","pg-3")', "on", confirming=1, waiting=7, longest=63.0)
    finding = said_first(triage(first(replace(PRIMARY, synchronous=hang))))

    assert finding.id == "cnpg-commits-hang"
    assert "7 sessions waiting, the longest for 63 s" in finding.evidence
    assert finding.remedy.endswith(
        '-p \'{"spec":{"postgresql":{"synchronous":{"dataDurability":"preferred"}}}}\''
    )
    older = triage(first(replace(PRIMARY, synchronous=hang)), replace(FACTS, legacy_synchronous=True))
    assert said_first(older).remedy.endswith('-p \'{"spec":{"minSyncReplicas":0}}\'')
    assert triage(first(replace(PRIMARY, synchronous=replace(hang, confirming=2, longest=0.1)))).healthy
