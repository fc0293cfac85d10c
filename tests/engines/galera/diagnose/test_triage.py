"""Triage of an in-memory cluster: its evidence, findings and suggested commands."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.report import Authority, Health, Remediation, TriageReport
from hasteward.ports.context import Depth
from hasteward_galera.facts import shell
from hasteward_galera.plugin import plugin
from hasteward_testing.faults import away

from tests.engines.galera.support.galera_kit import (
    CLUSTER,
    OTHER,
    PASSWORD,
    ZERO,
    Server,
    Stage,
    U,
    found,
    grastate,
    gvwstate,
    ids,
    node,
)


def healths(report: TriageReport) -> list[str]:
    return [one.health.value for one in report.assessments]


def test_three_synced_members_are_well(stage: Stage) -> None:
    report = stage.triage()

    assert report.healthy
    assert report.authority_reason == (
        "db-0, db-1, db-2 (3 members, at 67a44ea9:100) is the only Primary component"
        " and has the data of all members"
    )
    assert (report.newest, report.primaries, report.donors) == (
        ("db-0", "db-1", "db-2"),
        ("db-0",),
        ("db-0", "db-1", "db-2"),
    )
    assert report.diagnoses == ()
    assert stage.api.writes == []


def test_one_exec_per_member_and_no_secret_in_its_arguments(stage: Stage) -> None:
    """The password goes by standard input, and nothing of it is in arguments or in the report."""
    report = stage.triage()

    assert len(stage.world.argvs) == 3
    assert "pass" not in " ".join(" ".join(argv) for argv in stage.world.argvs).replace("password", "")
    assert all(b"[client]\npassword=" in fed for fed in stage.world.fed)
    assert PASSWORD not in repr(report)


def test_statements_arrive_as_one_argument(stage: Stage) -> None:
    """Flattened into shell text, the quotes and parentheses of SQL would break."""
    stage.triage()

    (statements,) = (word for word in stage.world.argvs[0] if "VARIABLE_NAME LIKE 'wsrep%'" in word)
    assert statements == shell.STATUS_SQL


@pytest.mark.parametrize("upper", [True, False])
def test_names_are_read_in_capitals_or_not(stage: Stage, upper: bool) -> None:
    for server in stage.world.servers.values():
        server.upper = upper

    assert stage.triage().healthy


def test_an_answer_that_is_there_and_not_understood_is_unread(stage: Stage) -> None:
    stage.world.servers["db-1"].seqno = "many"  # type: ignore[assignment]

    report = stage.triage()

    assert report.assessments[1].health is Health.UNDETERMINABLE
    assert "not understood" in report.assessments[1].missing[0]


def test_the_server_is_found_by_name_although_the_agent_comes_first(stage: Stage) -> None:
    stage.world.among("db-0", "db-1")
    stage.world.stop("db-2", restarts=4)

    report = stage.triage()

    assert healths(report) == ["healthy", "healthy", "down"]
    assert report.assessments[2].evidence[0] == (
        "pod Running, server not running (CrashLoopBackOff), 4 restarts"
    )


def test_a_synced_member_is_a_donor_whatever_kubernetes_says(stage: Stage) -> None:
    stage.world.latch = "False"

    assert stage.triage().donors == ("db-0", "db-1", "db-2")


def test_an_unread_member_that_is_in_the_component_is_no_split(stage: Stage) -> None:
    """The others list it in their component, and a component has all the data of its members."""
    stage.world.servers["db-2"].answers = False

    report = stage.triage()

    assert report.authority is Authority.PROVABLE
    assert healths(report) == ["healthy", "healthy", "undeterminable"]
    assert report.assessments[2].remediation is Remediation.WAIT


def test_a_member_that_crashed_out_of_the_component_holds_nothing_else(stage: Stage) -> None:
    """Its position is not needed: members that stayed in the component have everything it had."""
    world = stage.world
    world.among("db-0", "db-1")
    world.stop("db-2", gvwstate=gvwstate(*(node(n) for n in range(3))), recovered=None, restarts=9)

    plain, deep = stage.triage(), stage.triage(deep=True)

    assert plain.authority is Authority.UNDETERMINABLE
    assert "--deep reads them through a helper pod" in plain.authority_reason
    assert deep.authority is Authority.PROVABLE
    assert (deep.assessments[2].remediation, deep.assessments[2].branch) == (Remediation.RESEED, None)


def test_a_member_that_was_asked_while_the_component_changed_is_asked_again(stage: Stage) -> None:
    """A momentary wsrep state is no reason to reseed a member."""
    world = stage.world

    def blip(server: Server) -> None:
        server.primary = server.number != 2 or len(world.argvs) > 3

    world.on_ask = blip

    assert stage.triage().healthy
    assert len(world.argvs) == 6


def test_a_cluster_that_reforms_is_no_split_brain(stage: Stage) -> None:
    """Two views that share a process are one component at two moments."""
    world = stage.world
    world.among("db-0", "db-1")
    nodes = tuple(node(n) for n in range(3))
    world.servers["db-2"].view, world.servers["db-2"].view_names = nodes, ("db-0", "db-1", "db-2")

    report = stage.triage()

    assert report.authority is Authority.UNDETERMINABLE
    assert "the component changed while" in report.authority_reason


def test_a_split_with_one_uuid_and_the_same_seqno_is_seen(stage: Stage) -> None:
    world = stage.world
    world.among("db-0", "db-1")
    world.among("db-2")

    report = stage.triage()

    assert report.authority is Authority.DIVERGED
    assert report.authority_reason == (
        "2 Primary components accept writes independently: db-0, db-1 (2 members, at 67a44ea9:100)"
        " and db-2 (1 member, at 67a44ea9:100)"
    )
    assert ids(report) == ["galera-two-components", "galera-member-apart"]
    assert {one.remedy for one in report.diagnoses} == {"hasteward repair -e galera -c db -n db"}
    assert "Galera overwrites the data of db-2 when it restarts" in report.diagnoses[0].evidence[-1]
    assert (report.primaries, report.donors) == (("db-0",), ("db-0", "db-1"))
    branch = report.assessments[2].branch
    assert branch is not None
    assert (branch.text, branch.empty) == ("its data at 67a44ea9:100, last with db-2", False)


def test_another_history_is_recognized_from_servers_and_files(stage: Stage) -> None:
    world = stage.world
    world.among("db-0", "db-1")
    world.stop("db-2", view=(node(2),), view_names=("db-2",), recovered=(OTHER, 5), gvwstate="")

    report = stage.triage(deep=True)

    assert report.authority is Authority.DIVERGED
    assert ids(report)[0] == "galera-other-history"
    remedy = found(report, "galera-other-history").remedy
    assert remedy == "hasteward repair -e galera -c db -n db"


@pytest.mark.parametrize("key", ["state", "recovered"])
def test_the_operators_recorded_positions_never_count(stage: Stage, key: str) -> None:
    """The status field galeraRecovery can be far out of date, or name a UUID that no member has."""
    stage.world.recovery = {key: {"db-1": {"uuid": OTHER, "seqno": 999999, "safeToBootstrap": True}}}

    report = stage.triage()

    assert report.healthy
    assert report.assessments[1].evidence[-2] == (
        f"not authoritative: status.galeraRecovery.{key} is 99999999:999999"
    )


def test_a_dead_cluster_is_recovered_and_the_member_to_start_from_named(stage: Stage) -> None:
    stage.world.kill(350450, 350454, 350451)

    plain, deep = stage.triage(), stage.triage(deep=True)

    assert plain.authority is Authority.UNDETERMINABLE
    assert {one.reason for one in plain.assessments} == {""}
    assert (deep.authority, deep.newest) == (Authority.PROVABLE, ("db-1",))
    assert deep.details["startFrom"] == "db-1"
    assert ids(deep)[0] == "galera-all-down"
    assert found(deep, "galera-all-down").remedy == "hasteward repair -e galera -c db -n db"
    assert sorted(write.split(" ")[0] for write in stage.api.writes) == ["create"] * 3 + ["delete"] * 3


def test_a_cluster_that_was_scaled_to_zero_is_not_begun_anew(stage: Stage) -> None:
    for name in tuple(stage.world.servers):
        stage.world.stop(name, pod=False)
    stage.world.replicas = 0

    asleep = found(stage.triage(), "galera-scaled-to-zero")

    assert asleep.remedy.endswith("""-p '{"spec":{"replicas":3}}'""")
    assert "forceClusterBootstrap" not in str(stage.triage())


def test_the_recovery_names_galera_and_row_and_never_writes_to_the_volume(stage: Stage) -> None:
    stage.world.kill(1, 2, 3)
    stage.triage(deep=True)

    script = next(argv[4] for argv in stage.world.argvs if "wsrep-recover" in argv[4])

    for word in ("--binlog-format=ROW", "--wsrep-on=ON", '--wsrep-provider="$l"', '--datadir="$w"'):
        assert word in script
    assert '--datadir="$1"' not in script


def test_the_member_that_could_not_be_recovered_may_be_the_newest(stage: Stage) -> None:
    """Choosing seqno 50522 would lose the data of the member at 54784, whose recovery failed."""
    stage.world.kill(50522, 50522, 54784)
    stage.world.servers["db-2"].recovered = None
    stage.world.recovery = {"recovered": {"db-2": {"uuid": U, "seqno": 3}}}

    report = stage.triage(deep=True)

    assert report.authority is Authority.UNDETERMINABLE
    assert "db-2 was not shut down cleanly, and its position was not recovered" in report.authority_reason
    assert (report.illegible, report.details["startFrom"]) == (("db-2",), None)


def test_op1701_an_empty_member_with_the_safe_flag_is_not_started_from(stage: Stage) -> None:
    stage.world.kill(100, 101, 0)
    stage.world.stop("db-2", recovered=(ZERO, -1), grastate=grastate(ZERO, -1, 1), gvwstate="", view=())

    report = stage.triage(deep=True)

    assert (report.newest, report.details["startFrom"]) == (("db-1",), None)
    assert (
        "db-1 is the most advanced (67a44ea9:101), but db-2 may have data that it lacks"
        in (report.details["startReason"])
    )
    assert "galera-no-history" in ids(report)


@pytest.mark.parametrize("running", [True, False])
def test_the_verdict_claims_nothing_about_data_without_a_history(stage: Stage, running: bool) -> None:
    if running:
        stage.world.among("db-0", "db-1")
    else:
        stage.world.kill(100, 101, 0)
    stage.world.stop("db-2", recovered=(ZERO, -1), grastate=grastate(ZERO, -1, 1), gvwstate="", view=())

    reason = stage.triage(deep=True).authority_reason

    assert "has the data of all members except db-2 (data without a history cannot be compared)" in reason


def test_op1701_a_new_data_directory_without_a_schema_holds_nothing(stage: Stage) -> None:
    """A lost volume was recreated and initialized, and its grastate.dat has safe_to_bootstrap."""
    stage.world.kill(100, 101, 0)
    stage.world.stop(
        "db-2", recovered=(ZERO, -1), grastate=grastate(ZERO, -1, 1), gvwstate="", view=(), schemas=()
    )

    report = stage.triage(deep=True)

    assert (report.newest, report.details["startFrom"]) == (("db-1",), "db-1")
    assert report.assessments[2].branch is None


def test_a_damaged_state_file_does_not_hide_what_innodb_knows(stage: Stage) -> None:
    stage.world.kill(100, 101, 99)
    stage.world.servers["db-1"].grastate = "\0\0\0garbage"

    report = stage.triage(deep=True)

    assert (report.authority, report.newest) == (Authority.PROVABLE, ("db-1",))


def test_op1108_a_transfer_that_was_broken_off_is_no_data_set(stage: Stage) -> None:
    """It looks like a new member, which the operator may bootstrap from."""
    stage.world.among("db-0", "db-1")
    stage.world.stop(
        "db-2", transfer=True, grastate=grastate(ZERO, -1), gvwstate="", recovered=(U, 999), restarts=7
    )

    report = stage.triage(deep=True)

    assert report.authority is Authority.PROVABLE
    assert report.assessments[2].remediation is Remediation.RESEED
    assert "galera-aborted-transfer" in ids(report)


def test_every_member_has_its_number(stage: Stage) -> None:
    """The ordinal selects the repair target and names the capture."""
    assert [one.ordinal for one in stage.triage().assessments] == [0, 1, 2]


def test_files_are_not_read_while_a_recovery_job_has_them_open(stage: Stage) -> None:
    """The operator's Jobs carry none of the cluster's labels, so they are recognized by their volume."""
    world = stage.world
    world.among("db-0", "db-1")
    world.stop("db-2")
    claim = {"persistentVolumeClaim": {"claimName": "storage-db-2"}}
    world.extra.append(
        {
            "metadata": {"name": "db-2-recovery-x7k2p", "namespace": "db", "labels": {"job-name": "x"}},
            "spec": {"containers": [{"name": "mariadb"}], "volumes": [{"name": "s", **claim}]},
            "status": {"phase": "Running"},
        }
    )

    report = stage.triage(deep=True)

    assert report.authority is Authority.UNDETERMINABLE
    assert "its volume is in use by db-2-recovery-x7k2p" in report.authority_reason
    assert "galera-volume-in-use" in ids(report)
    assert stage.api.writes == []


@pytest.mark.parametrize(
    ("config", "folder"), [({}, "/data"), ({"reuseStorageVolume": True}, "/data/storage")]
)
def test_a_shared_volume_is_looked_at_where_the_data_is(
    stage: Stage, config: dict[str, Any], folder: str
) -> None:
    stage.world.galera = {"config": config}
    stage.world.among("db-0", "db-1")
    stage.world.stop("db-2")

    stage.triage(deep=True)

    assert set(stage.world.folders) == {folder}


def test_files_do_not_count_when_a_server_was_started_while_they_were_read(stage: Stage) -> None:
    world = stage.world
    world.among("db-0", "db-1")
    world.stop("db-2")
    context = stage.context(Depth.DEEP)
    api = stage.api

    def restarted(call: str) -> None:
        body = api.objects["pods", "db", "db-2"]
        if call == "create pods":
            body["status"]["containerStatuses"][1]["restartCount"] += 1

    api.on_call = restarted

    report = plugin.triage(context, CLUSTER)

    assert report.authority is Authority.UNDETERMINABLE
    assert "was started while its files were read" in report.authority_reason


def test_in_an_outage_a_volume_past_the_end_of_the_set_is_a_member_too(stage: Stage) -> None:
    """A scale-down leaves its data, which may be the latest."""
    stage.world.replicas = 2
    for name in ("db-0", "db-1", "db-2"):
        stage.world.stop(name, pod=name != "db-2")

    assert [one.member for one in stage.triage().assessments] == ["db-0", "db-1", "db-2"]


def test_a_pod_of_an_application_with_the_same_label_is_no_member(stage: Stage) -> None:
    stage.world.extra.append(
        {
            "metadata": {"name": "db-7", "namespace": "db", "labels": {"app.kubernetes.io/instance": "db"}},
            "spec": {"containers": [{"name": "web"}]},
            "status": {"phase": "Running"},
        }
    )

    assert stage.triage().healthy


def test_a_mariadb_without_galera_is_bad_input(stage: Stage) -> None:
    stage.world.galera = {"enabled": False}

    with pytest.raises(InvalidInput, match="neither Galera nor replication"):
        stage.triage()


def test_a_wrong_name_is_answered_with_those_that_there_are(stage: Stage) -> None:
    with pytest.raises(InvalidInput) as caught:
        plugin.triage(stage.context(), ClusterRef("galera", "db", "bd"))

    assert caught.value.hint == "existing: db"


@pytest.mark.parametrize(
    "what", ["get statefulsets", "list pods", "list persistentvolumeclaims", "get secrets"]
)
def test_a_list_that_fails_is_never_a_fact(stage: Stage, what: str) -> None:
    context = stage.context()

    def fail(call: str) -> None:
        if call == what:
            raise away(call)

    stage.api.on_call = fail

    report = plugin.triage(context, CLUSTER)

    # The servers report the components; the StatefulSet is only read to predict a scale-down.
    assert report.healthy is (what == "get statefulsets")


def test_servers_that_could_not_be_asked_are_not_down(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.answers, server.said = False, "ERROR 1040 (08004): Too many connections"

    report = stage.triage()

    assert not report.healthy
    finding = found(report, "galera-unasked")
    assert finding.summary == "servers run but none answered: it is unknown whether the cluster works"
    assert "Too many connections" in finding.evidence[0]


def test_servers_that_wait_for_a_primary_component_have_no_socket(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.answers = server.ready = False

    finding = found(stage.triage(), "galera-not-primary")

    assert finding.summary.startswith("servers wait for a Primary component")
    assert finding.remedy == "hasteward repair -e galera -c db -n db"


def test_servers_under_the_zero_uuid_still_serve(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.uuid = ZERO

    named = ids(stage.triage())

    assert "galera-zero-history" in named
    assert not {"galera-not-primary", "galera-all-down", "galera-unasked"} & set(named)


@pytest.mark.parametrize(
    ("version", "statement"),
    [
        ("10.11.11-MariaDB-log", "SET GLOBAL wsrep_provider_options='pc.bootstrap=YES'"),
        ("11.8.2-MariaDB-log", "SET GLOBAL wsrep_provider_pc_bootstrap=ON"),
    ],
)
def test_the_way_to_make_a_server_primary_is_that_of_its_version(
    stage: Stage, version: str, statement: str
) -> None:
    for server in stage.world.servers.values():
        server.primary, server.version = False, version

    assert statement in found(stage.triage(), "galera-not-primary").remedy


def test_of_two_histories_that_take_writes_neither_is_called_healthy(stage: Stage) -> None:
    """Otherwise an empty member that bootstrapped alone could be called healthy, and those with the
    data not.
    """
    stage.world.among("db-1", "db-2")
    stage.world.among("db-0")
    stage.world.servers["db-0"].uuid = OTHER

    report = stage.triage()

    assert report.authority is Authority.DIVERGED
    assert Health.HEALTHY.value not in healths(report)


def test_a_suspended_mariadb_is_somebodys_maintenance(stage: Stage) -> None:
    before = stage.triage().maintenance
    stage.world.spec = {"suspend": True}

    assert (before, stage.triage().maintenance) == ("", "the MariaDB is suspended (spec.suspend)")
