"""The lab reproduces behaviour observed on real mariadb-operator 26.6 clusters.

Two more observations are scenarios: `galera-zero-uuid` (killed members re-form a Primary Component with an
all-zero UUID) and `galera-second-cluster` (a member is recreated with a stale 1-bootstrap.cnf).
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any

import pytest

from hasteward_lab.api.store import now
from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import config, hand
from hasteward_lab.mariadb.files import GaleraState
from hasteward_lab.scenarios import load, run
from hasteward_lab.state import LabError

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.sweep(1), pytest.mark.timeout(300)]

PODS = ["db-0", "db-1", "db-2"]
CONFIG = "/etc/mysql/mariadb.conf.d"
BEGIN = f"printf '[galera]\\nwsrep_new_cluster=\"ON\"\\n' > {CONFIG}/1-bootstrap.cnf"
#: The donor's log message for an incremental state transfer.
BYPASSED = "Bypassing the SST for IST"


def uids(lab: Lab) -> dict[str, str]:
    return {row["metadata"]["name"]: row["metadata"]["uid"] for row in lab.get("pods")}


def ready(lab: Lab, pod: str) -> bool:
    return bool(is_ready(lab.pod(pod)))


def suspended(lab: Lab) -> None:
    hand.suspend(lab)
    lab.wait(lambda: hand.condition(lab, "Ready", "reason") == "Suspended", 60)


def recovered(lab: Lab, **fields: Any) -> None:
    """Write the status that a recovery leaves after it has restarted all pods."""
    done = {"bootstrap": {"pod": "db-2", "time": now()}, "podsRestarted": True, **fields}
    lab.client.call("PATCH", f"{lab.cluster_path}/status", {"status": {"galeraRecovery": done}})


def transfers(lab: Lab) -> list[int]:
    """How many incremental state transfers each member has served."""
    return [lab.chaos.log(pod).count(BYPASSED) for pod in PODS]


def test_any_one_pod_can_be_taken_out_while_its_set_is_away_and_the_new_set_adopts_the_others(
    site: Any,
) -> None:
    """`--cascade=orphan`; the member that was away comes back by IST."""
    lab = site.lab
    before, sent = uids(lab), sum(transfers(lab))
    suspended(lab)
    assert site.kubectl("delete", "statefulset", "db", "-n", "db", "--cascade=orphan").returncode == 0
    lab.delete_pod("db-1")
    lab.wait(lambda: "db-1" not in lab.pods)
    lab.wait(lambda: hand.told(lab, "db-0") == "Synced 2")
    assert sorted(lab.pods) == ["db-0", "db-2"]
    hand.suspend(lab, on=False)
    hand.healthy(lab)
    assert [pod for pod in PODS if uids(lab)[pod] == before[pod]] == ["db-0", "db-2"]
    assert sum(transfers(lab)) > sent


def test_the_bootstrap_file_is_removed_only_when_the_operator_sets_galera_ready(site: Any) -> None:
    """Resumed with `podsRestarted` and a recent `bootstrap.time`, it sets GaleraReady and restarts
    nothing.
    """
    lab, before = site.lab, uids(site.lab)
    site.shell("db-1", BEGIN)
    suspended(lab)
    hand.latch(lab)
    hand.latch(lab, on=False)
    hand.suspend(lab, on=False)
    lab.wait(lambda: hand.condition(lab, "Ready") == "True")

    suspended(lab)  # wait for that pass to end
    assert hand.state(lab, "db-1")["bootstrap"] is True
    hand.latch(lab)
    recovered(lab)
    hand.suspend(lab, on=False)
    lab.wait(lambda: hand.condition(lab, "GaleraReady") == "True")
    assert hand.state(lab, "db-1")["bootstrap"] is False
    assert uids(lab) == before


def test_an_agent_asks_the_api_whose_token_it_is_shown(site: Any) -> None:
    """The default for a cluster-wide operator; the agents have their own binding for TokenReviews."""

    def asked(shown: str) -> int:
        status: int = site.http(
            "db-0", "db-1.db-internal.db.svc", 5555, "GET /api/galera/state", shown=shown
        )[0]
        return status

    tokens = [site.token("mariadb-operator", "mariadb-operator"), site.token("db", "default")]
    assert [asked(shown) for shown in (*tokens, f"{tokens[0]}x", "")] == [200, 403, 401, 401]
    bindings = site.lab.client.call("GET", "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings")["items"]
    (own,) = [row["metadata"]["name"] for row in bindings if row["metadata"]["name"].startswith("db-db-")]
    site.lab.operator_down()
    site.lab.client.call("DELETE", f"/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/{own}")
    assert asked(tokens[0]) == 401
    site.lab.operator_up()
    site.lab.wait(lambda: asked(tokens[0]) == 200)


def test_the_donor_is_chosen_by_a_file_that_survives_restarts(site: Any) -> None:
    """`0-galera.cnf` is written anew at each start, and nothing else there is touched."""
    lab = site.lab
    site.shell("db-1", f"printf '[mariadb]\\nwsrep_sst_donor=db-2,\\n' > {CONFIG}/9-donor.cnf")
    lab.chaos.lose_pvc("db-1")
    hand.healthy(lab)
    assert "requested state transfer from 'db-2,'" in lab.chaos.log("db-1")
    site.shell("db-1", f"rm {CONFIG}/9-donor.cnf")


@pytest.mark.parametrize("lost", ["", "grastate.dat", "./"])
def test_a_member_that_was_killed_or_lost_its_files_takes_a_whole_transfer_by_itself(
    site: Any, lost: str
) -> None:
    """The server starts without `--wsrep-recover`, so after a kill it does not know its position."""
    lab = site.lab
    lab.stop("db-1")
    if lost:
        lab.chaos.lose("db-1", lost)
    sent = transfers(lab)
    lab.start("db-1")
    hand.healthy(lab, 90)
    assert "SST completed on joiner" in lab.chaos.log("db-1")
    assert transfers(lab)[::2] == sent[::2]


@pytest.fixture
def lab() -> Iterator[Lab]:
    with hand.well() as running:
        yield running


def test_servers_that_wait_for_a_primary_component_have_no_socket_and_ignore_sigterm(lab: Lab) -> None:
    """GaleraReady stays True without any ready pod until the monitor times out."""
    lab.operator_down()
    for pod in PODS:
        lab.stop(pod)
    lab.start("db-2")
    lab.wait(lambda: "listening at tcp" in lab.chaos.log("db-2"))
    assert lab.exec("db-2", ["sh", "-c", "ls /run/mysqld; kill -TERM 1"]).stdout == b""
    time.sleep(1)
    assert lab.chaos.server("db-2")["runs"]
    assert hand.condition(lab, "GaleraReady") == "True"


def test_the_survivor_is_killed_by_its_probe_before_the_recovery_begins(lab: Lab) -> None:
    """With two of three killed, the survivor is non-Primary, which fails its liveness probe."""
    assert restarts(lab, "db-0") == 0
    for pod in PODS[1:]:
        lab.stop(pod)
    lab.wait(lambda: restarts(lab, "db-0") > 0, 60)
    assert hand.condition(lab, "GaleraReady") == "True"
    lab.wait(lambda: hand.condition(lab, "GaleraReady") == "False", 60)


def restarts(lab: Lab, pod: str) -> int:
    rows = lab.pod(pod)["status"]["containerStatuses"]
    return next(int(row["restartCount"]) for row in rows if row["name"] == "mariadb")


def test_a_dead_cluster_is_begun_again_by_hand_while_the_operator_is_suspended(lab: Lab) -> None:
    """Once resumed with GaleraReady set and the bootstrap file removed, the operator leaves it alone."""
    suspended(lab)
    hand.scale(lab, 0)
    lab.wait(lambda: hand.condition(lab, "GaleraReady") == "False")
    found = {pod: hand.position(lab, pod) for pod in PODS}
    assert len({uuid for uuid, _ in found.values()}) == 1
    first = max(PODS, key=lambda pod: found[pod][1])
    lab.chaos.put(first, f"{CONFIG}/1-bootstrap.cnf", '[galera]\nwsrep_new_cluster="ON"\n')
    lab.chaos.put(first, "grastate.dat", GaleraState("2.1", *found[first], safe_to_bootstrap=True).render())
    hand.scale(lab, 3)
    lab.wait(lambda: [hand.told(lab, pod) for pod in PODS] == ["Synced 3"] * 3, 90)
    assert lab.exec(first, ["rm", f"{CONFIG}/1-bootstrap.cnf"]).returncode == 0
    before = uids(lab)
    hand.latch(lab, on=False)
    hand.suspend(lab, on=False)
    hand.healthy(lab)
    assert uids(lab) == before


@pytest.mark.timeout(600)
def test_after_all_pods_are_deleted_the_rows_and_gtids_go_on_under_a_new_uuid() -> None:
    """The seqno counts from 0, and the members that follow by a full transfer lose their binary logs."""
    settings = "log_bin\nlog_slave_updates=ON\nwsrep_gtid_mode=ON\ngtid_domain_id=1\n"
    with hand.well(spec={"myCnf": config.MY_CNF + settings}) as lab:
        lab.mariadb("db-1", "CREATE DATABASE d; CREATE TABLE d.t (n SERIAL);" + "INSERT d.t VALUE ();" * 50)
        before = hand.wsrep(lab, "db-1")
        hand.delete_all_pods(lab, ["db-0", "db-2", "db-1"])
        lab.operator_up()
        hand.healthy(lab, 400)
        after = hand.wsrep(lab, "db-1")
        lab.mariadb("db-0", "INSERT d.t VALUE ()")

        assert after["cluster_state_uuid"] != before["cluster_state_uuid"]
        assert int(after["last_committed"]) < int(before["last_committed"])
        query = "SET wsrep_sync_wait = 1; SELECT COUNT(*) FROM d.t; SELECT @@gtid_binlog_pos"
        assert [lab.mariadb(pod, query).split() for pod in PODS] == [["51", "0-1-53"]] * 3
        logs = [lab.mariadb(pod, "SHOW BINLOG EVENTS") for pod in ("db-0", "db-2")]
        assert ["CREATE DATABASE d" in log for log in logs] == [False, False]


def test_a_suspension_is_told_when_the_recovery_that_is_under_way_has_ended(lab: Lab) -> None:
    """Until then it still scales, runs Jobs and deletes pods. Wait for `Ready.reason`."""
    for pod in PODS:
        lab.stop(pod)
    lab.wait(lambda: hand.condition(lab, "GaleraReady") == "False")
    lab.wait(lambda: not [pod for pod in lab.pods if pod in PODS], 60)
    hand.suspend(lab)
    lab.wait(lambda: hand.condition(lab, "Ready", "reason") == "Suspended", 150)
    done = lab.cluster_object()["status"]["galeraRecovery"]
    assert (set(done["recovered"]), done["podsRestarted"]) == (set(PODS), True)
    assert [hand.told(lab, pod) for pod in PODS] == ["Synced 3"] * 3


def test_a_recovery_can_lose_its_quorum_by_its_own_deletions() -> None:
    """A pod that is not Synced in time is deleted, whether it is the joiner or the donor of a slow transfer.

    In a cluster of two, either deletion loses the quorum.
    """
    with hand.well(members=2, spec={"galera": {"recovery": {"podSyncTimeout": "100s"}}}) as lab:
        lab.stop("db-0")
        lab.stop("db-1")
        lab.chaos.lose("db-0", "./")
        lab.wait(lambda: transfer_stopped(lab, "db-0"), 120)
        lab.wait(lambda: hand.told(lab, "db-1") == "Donor/Desynced 2")
        before = uids(lab)
        lab.wait(lambda: uids(lab) != before, 90)
        lab.wait(lambda: not hand.told(lab, "db-1").startswith(("Synced", "Donor")), 30)
        assert not lab.cluster_object()["status"]["galeraRecovery"].get("podsRestarted")


def transfer_stopped(lab: Lab, joiner: str) -> bool:
    """Stop a running state transfer; returns whether there was one."""
    try:
        return bool(lab.exec(joiner, ["pkill", "-STOP", "mbstream"]).returncode == 0)
    except LabError:  # its container does not run yet
        return False


def test_a_change_of_the_template_before_the_cluster_was_whole_ends_in_a_crash_loop(lab: Lab) -> None:
    """The first member restarts with its bootstrap file still present, and refuses to bootstrap again."""
    lab.operator_down()
    found = lab.cluster_object()["status"]["conditions"]
    young = [row for row in found if row["type"] not in {"GaleraReady", "GaleraConfigured"}]
    lab.client.call("PATCH", f"{lab.cluster_path}/status", {"status": {"conditions": young}})
    assert lab.exec("db-0", ["sh", "-c", BEGIN]).returncode == 0
    lab.client.call("PATCH", lab.cluster_path, {"spec": {"env": [{"name": "CHANGED", "value": "yes"}]}})
    lab.stop("db-2")
    lab.wait(lambda: not ready(lab, "db-2"))
    lab.operator_up()
    lab.wait(lambda: hand.condition(lab, "Updated") == "False")
    lab.start("db-2")
    lab.wait(lambda: "It may not be safe to bootstrap" in lab.chaos.log("db-0", previous=True), 120)
    assert hand.condition(lab, "GaleraReady") == ""


def test_with_tls_servers_and_agents_ask_each_other_for_certificates() -> None:
    """TLS is the operator's default; state transfers use it only if enabled."""
    secure = {"tls": {"enabled": True, "galeraSSTEnabled": True}}
    with hand.well(spec=secure) as lab:
        assert lab.mariadb("db-1", "SELECT @@ssl_cert, @@have_ssl") == "/etc/pki/server.crt\tYES"
        assert "socket.ssl_cert = /etc/pki/server.crt" in lab.mariadb(
            "db-1", "SELECT @@wsrep_provider_options"
        )
        ask = "exec 3<>/dev/tcp/127.0.0.1/{}; printf 'GET /health HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3"
        said = [lab.exec("db-1", ["bash", "-c", ask.format(port)]).stdout[:15] for port in (5555, 5566)]
        assert said == [b"", b"HTTP/1.0 200 OK"]
        lab.chaos.lose_pvc("db-2")
        hand.healthy(lab, 120)
        assert "Decrypting with cert='/etc/pki/client.crt'" in lab.chaos.log("db-2")


def test_a_recovery_that_an_unreadable_grastate_holds_up_goes_on_when_it_is_written_anew() -> None:
    """A grastate.dat with an unknown position and no safe_to_bootstrap flag suffices."""
    scenario = load.scenario("galera-corrupt-grastate")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        broken = next(pod for pod in PODS if hand.state(lab, pod)["grastate"] == "corrupt")
        lab.operator_up()
        lab.wait(lambda: hand.condition(lab, "GaleraReady") == "False")
        lab.wait(lambda: len(known(lab)) == len(PODS) - 1, 60)
        row = next(iter(known(lab).values()))
        written = GaleraState("2.1", row["uuid"], -1, safe_to_bootstrap=False)
        lab.chaos.put(broken, "grastate.dat", written.render())
        lab.wait(lambda: len(known(lab)) == len(PODS), 10)


def known(lab: Lab) -> dict[str, Any]:
    """What the operator has read of grastate.dat so far."""
    found: dict[str, Any] = (lab.cluster_object()["status"].get("galeraRecovery") or {}).get("state") or {}
    return found


def test_a_forced_bootstrap_does_not_help_while_a_pod_finds_no_node() -> None:
    """All other pods must remove their bootstrap file first, which an unscheduled pod cannot do."""
    scenario = load.scenario("galera-recovery-deadlock")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        recovery = {"forceClusterBootstrapInPod": "db-0", "podSyncTimeout": "100s"}
        lab.client.call("PATCH", lab.cluster_path, {"spec": {"galera": {"recovery": recovery}}})
        lab.operator_up()
        told = "error disabling bootstrap in Pod 'db-2': context deadline exceeded"
        lab.wait(lambda: told in hand.condition(lab, "Ready", "message"), 90)


def test_a_probe_ends_a_transfer_that_takes_long_unless_galera_ready_is_false() -> None:
    """The startup probe allows 50 s by default, and each restart begins a new transfer, so it never ends."""
    with hand.well(spec={"startupProbe": {"failureThreshold": 10}}) as lab:
        lab.chaos.lose_pvc("db-2")
        lab.wait(lambda: transfer_stopped(lab, "db-2"), 60)
        lab.wait(lambda: restarts(lab, "db-2") > 0, 60)
        suspended(lab)
        hand.latch(lab)
        lab.wait(lambda: transfer_stopped(lab, "db-2"), 60)
        lab.wait(lambda: started(lab, "db-2"), 60)
        assert hand.told(lab, "db-2") == ""


def started(lab: Lab, pod: str) -> bool:
    """Whether the startup probe of its server has succeeded."""
    rows = lab.pod(pod)["status"]["containerStatuses"]
    return next(bool(row.get("started")) for row in rows if row["name"] == "mariadb")
