"""Full volumes, flow control stalls and endless state transfers are reported, and repaired if possible."""

from __future__ import annotations

import pytest

from hasteward import Remediation, TriageReport

from tests.engines.galera.support import galera_heal
from tests.engines.galera.support.galera_kit import ZERO, Server, Stage, found, grastate, gvwstate, ids, node

REPAIR = "hasteward repair -e galera -c db -n db"
GIB = 1024 * 1024
IST = "WSREP: State transfer required:\nWSREP: Receiving IST...  3.1% ( 1600/51613 events) complete.\n"


def remedies(report: TriageReport) -> list[str]:
    return [one.remediation.value for one in report.assessments]


@pytest.mark.parametrize(
    ("stalled", "wanted", "command"),
    [
        (["db-2"], ["none", "none", "restart"], REPAIR),
        (["db-1", "db-2"], ["none", "wait", "wait"], "SHOW FULL PROCESSLIST"),
    ],
)
def test_a_stall_is_told_first_and_only_a_member_that_causes_it_alone_is_restarted(
    stage: Stage, stalled: list[str], wanted: list[str], command: str
) -> None:
    """Thirty queued write-sets stall a cluster, while the paused fraction stays near 0 after weeks
    of uptime.
    """
    for name in stalled:
        galera_heal.stalls(stage.world, name)

    report = stage.triage()

    assert (report.healthy, ids(report), remedies(report)) == (False, ["galera-commits-hang"], wanted)
    assert report.diagnoses[0].summary.endswith(f"waits for {', '.join(stalled)}")
    assert command in report.diagnoses[0].remedy
    assert not set(stalled) & set(report.donors)


def test_flow_control_that_makes_progress_is_no_stall(stage: Stage) -> None:
    def applies(server: Server) -> None:
        server.seqno += 1

    galera_heal.stalls(stage.world, "db-2")
    stage.world.on_ask = applies

    assert stage.triage().healthy


def test_one_of_two_members_is_not_restarted_because_the_other_would_lose_its_majority(stage: Stage) -> None:
    stage.world.among("db-0", "db-1")
    stage.world.stop("db-2")
    galera_heal.stalls(stage.world, "db-1")

    assert remedies(stage.triage(deep=True)) == ["none", "wait", "wait"]


@pytest.mark.parametrize("runs", [False, True])
@pytest.mark.parametrize("restarts", [1, 4])
def test_a_member_that_loops_in_ist_receives_all_data(stage: Stage, runs: bool, restarts: int) -> None:
    """After a long absence, its probe kills it during every attempt to catch up."""
    server = stage.world.servers["db-2"]
    server.restarts, server.log, server.answers, server.ready = restarts, IST, False, False
    if not runs:
        stage.world.among("db-0", "db-1")
        stage.world.stop("db-2")

    report = stage.triage(deep=True)

    loops = restarts > 1
    assert ("galera-transfer-loop" in ids(report)) is loops
    assert remedies(report) == ["none", "none", "reseed" if loops else "wait"]


def test_the_transfer_after_an_ordinary_crash_is_waited_for_however_often_it_crashed(stage: Stage) -> None:
    server = stage.world.servers["db-2"]
    server.log = f"{IST}WSREP: Synchronized with group, ready for connections\n"
    server.restarts, server.answers, server.ready = 9, False, False

    assert remedies(stage.triage()) == ["none", "none", "wait"]


def fill(stage: Stage, *, others_free: int, **more: object) -> None:
    stage.world.spec = {"storage": {"size": "1Gi"}}
    for server in stage.world.servers.values():
        server.capacity, server.free = GIB, others_free
    stage.world.among("db-0", "db-1")
    stage.world.stop("db-2", **{"free": 40, "restarts": 5, **more})


def test_a_volume_that_is_full_of_something_else_than_the_data_is_emptied(stage: Stage) -> None:
    fill(stage, others_free=GIB // 2)

    report = stage.triage(deep=True)

    assert (report.diagnoses[0].summary, report.diagnoses[0].remedy) == ("the volume of db-2 is full", REPAIR)
    assert report.assessments[2].remediation is Remediation.RESEED


def test_a_local_volume_that_others_have_filled_is_not_emptied(stage: Stage) -> None:
    fill(stage, others_free=GIB // 2, foreign=GIB // 2)

    assert stage.triage(deep=True).assessments[2].remediation is Remediation.WAIT


def test_a_full_volume_with_commits_of_its_own_is_not_emptied(stage: Stage) -> None:
    alone = node(2, 9)
    fill(stage, others_free=GIB // 2, view=(alone,), view_names=("db-2",), gvwstate=gvwstate(alone))

    assert stage.triage(deep=True).assessments[2].remediation is Remediation.WAIT


def larger(stage: Stage) -> str:
    return found(stage.triage(deep=True), "galera-disk").remedy


def patch(whom: str, change: str) -> str:
    return f"kubectl patch {whom} -n db --type merge -p '{{\"spec\":{change}}}'"


@pytest.mark.parametrize(
    ("latch", "whom", "change"),
    [
        ("True", "mariadb db", '{"storage":{"size":"8Gi"}}'),
        ("False", "pvc storage-db-2", '{"resources":{"requests":{"storage":"8Gi"}}}'),
    ],
)
def test_where_only_a_larger_volume_helps_the_size_is_larger_than_the_claim_has(
    stage: Stage, latch: str, whom: str, change: str
) -> None:
    """The claim was enlarged before, and the MariaDB still says 1Gi."""
    fill(stage, others_free=GIB // 8, claim_size=("4Gi", "4Gi"))
    stage.world.latch, stage.world.grows = latch, True

    assert larger(stage) == patch(whom, change)
    assert stage.triage(deep=True).assessments[2].remediation is Remediation.WAIT


@pytest.mark.parametrize(("grows", "sizes"), [(False, ("1Gi", "1Gi")), (True, ("2Gi", "1Gi"))])
def test_a_claim_that_cannot_grow_is_replaced_once_new_ones_are_larger(
    stage: Stage, grows: bool, sizes: tuple[str, str]
) -> None:
    """The storage class forbids expansion, or accepted a request that is never carried out."""
    fill(stage, others_free=GIB // 8, claim_size=sizes)
    stage.world.grows, size = grows, "4Gi" if grows else "2Gi"

    first = larger(stage)
    stage.world.new_claims = size

    assert first.endswith(
        patch("mariadb db", f'{{"storage":{{"size":"{size}","resizeInUseVolumes":false}}}}')
    )
    assert larger(stage).endswith(
        ": kubectl delete pvc storage-db-2 galera-db-2 -n db --wait=false && kubectl delete pod db-2 -n db"
    )


def test_without_the_right_to_read_the_class_both_ways_are_named(stage: Stage) -> None:
    fill(stage, others_free=GIB // 8)

    either, other = larger(stage).splitlines()

    assert either.endswith(patch("pvc storage-db-2", '{"resources":{"requests":{"storage":"2Gi"}}}'))
    assert other.startswith("or, if its storage class does not allow that, raise the size of new PVCs")


@pytest.mark.parametrize("own", [{"recovered": None, "gvwstate": ""}, {"gvwstate": gvwstate(node(2, 9))}])
def test_no_claim_is_deleted_that_may_have_data_of_its_own(stage: Stage, own: dict[str, object]) -> None:
    fill(stage, others_free=GIB // 8, **own)
    stage.world.grows, stage.world.new_claims = False, "2Gi"

    assert larger(stage).endswith(f"(captured first): {REPAIR} -i 2 --force")


def test_of_volumes_that_are_all_full_one_is_replaced_at_a_time(stage: Stage) -> None:
    stage.world.spec, stage.world.grows, stage.world.new_claims = {"storage": {"size": "1Gi"}}, False, "2Gi"
    for server in stage.world.servers.values():
        server.capacity, server.free = GIB, 40

    report = stage.triage()

    assert [one.member for one in report.diagnoses if "kubectl delete" in one.remedy] == ["db-1"]


@pytest.mark.parametrize(
    ("state", "finding"),
    [
        ({"free": 1536}, "galera-disk"),
        ({"free": 50 * 1024, "running_log": "[ERROR] mariadbd: The table 'item' is full"}, "galera-disk"),
        ({"faults": "no-inodes"}, "galera-disk"),
        ({"faults": "read-only"}, "galera-disk-read-only"),
    ],
)
def test_a_synced_member_on_whose_volume_writes_fail_is_not_healthy(
    stage: Stage, state: dict[str, object], finding: str
) -> None:
    for what, value in {"capacity": GIB, "free": GIB // 2, **state}.items():
        setattr(stage.world.servers["db-1"], what, value)

    report = stage.triage()

    assert (report.healthy, ids(report), report.diagnoses[0].member) == (False, [finding], "db-1")


@pytest.mark.parametrize(
    ("emptied", "advice"),
    [(["db-1"], f"{REPAIR} -i 1 --force"), (["db-1", "db-2"], "restart no member")],
)
def test_a_synced_member_whose_files_were_deleted_is_not_healthy(
    stage: Stage, emptied: list[str], advice: str
) -> None:
    for name in emptied:
        stage.world.servers[name].faults = "emptied"

    report = stage.triage()

    assert (report.healthy, [finding.member for finding in report.diagnoses]) == (False, emptied)
    assert advice in found(report, "galera-files-deleted").remedy


@pytest.mark.parametrize(("others_free", "wanted"), [(GIB // 2, "reseed"), (GIB // 8, "wait")])
def test_a_server_that_hangs_on_a_full_volume_is_down_and_its_files_are_read(
    stage: Stage, others_free: int, wanted: str
) -> None:
    """It has no socket, as during a state transfer, and its probe restarts it before any back-off."""
    said = "Disk is full writing './ddl_recovery.log' (Errcode: 28). Waiting for someone to free space"
    hung = {"runs": True, "answers": False, "ready": False, "restarts": 1, "running_log": f"[Warning] {said}"}
    fill(stage, others_free=others_free, **hung)

    report = stage.triage(deep=True)

    assert (report.authority.value, remedies(report)) == ("provable", ["none", "none", wanted])
    assert found(report, "galera-member-down").summary == f"db-2 is down; its log says: {said}"


@pytest.mark.parametrize("runs", [False, True])
@pytest.mark.parametrize(
    ("error", "others_free"),
    [
        (
            "WSREP: Requested size 629145600 for gcache.page.000000 exceeds available storage space 5",
            GIB // 2,
        ),
        ("mbstream: Error writing file (errno: 28)", GIB // 16),
    ],
)
def test_a_transfer_that_ran_out_of_space_is_not_repeated_until_the_volume_is_larger(
    stage: Stage, error: str, others_free: int, runs: bool
) -> None:
    """The transfer has wiped the volume, so it is not full, and a backtrace follows the error."""
    log = f"State transfer required\n[ERROR] {error}\n[ERROR] mariadbd got signal 11\n" + "frame\n" * 80
    state = {"runs": runs, "answers": False, "ready": False, "transfer": True, "grastate": grastate(ZERO)}
    fill(stage, others_free=others_free, free=GIB // 2, log=log, **state)
    stage.world.grows = True

    enlarge = patch("mariadb db", '{"storage":{"size":"2Gi"}}')
    for report, remedy in (
        (stage.triage(), enlarge if runs else "--deep"),
        (stage.triage(deep=True), enlarge),
    ):
        first = next(one for one in report.diagnoses if one.member == "db-2")
        assert first.remedy.endswith(remedy)
        assert remedies(report) == ["none", "none", "wait"]

    stage.world.stop("db-2", capacity=2 * GIB, free=3 * GIB // 2)
    assert [one.id for one in stage.triage(deep=True).diagnoses if one.member == "db-2"] == [
        "galera-aborted-transfer"
    ]


def test_a_volume_that_was_enlarged_is_not_called_full_for_its_old_log(stage: Stage) -> None:
    fill(stage, others_free=GIB // 2, free=GIB // 2, log="No space left on device\n")

    assert ids(stage.triage(deep=True)) == ["galera-member-down"]


def test_servers_that_no_probe_can_log_in_to_are_an_outage(stage: Stage) -> None:
    for server in stage.world.servers.values():
        server.unprobed = True

    assert "root@'%'" in found(stage.triage(), "galera-none-ready").evidence[0]
    stage.world.servers["db-1"].unprobed = False
    assert stage.triage().healthy
