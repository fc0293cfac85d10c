"""What triage advises where no repair is allowed: a volume cannot be read, or none has data."""

from __future__ import annotations

from hasteward import Authority
from hasteward_galera.diagnose.report import report

from tests.engines.galera.support.galera_evidence import empty, seen
from tests.engines.galera.support.galera_kit import CLUSTER, Stage, U, found, grastate, ids

UNREADABLE = "galera-files-unreadable"


def test_in_an_outage_the_cluster_is_fenced_before_a_volume_is_deleted(stage: Stage) -> None:
    stage.world.kill(100, 101, 102)
    stage.world.servers["db-2"].denied = True

    _, deletion = found(stage.triage(deep=True), UNREADABLE).remedy.splitlines()

    assert deletion.index('"suspend":true') < deletion.index("schedulingGates") < deletion.index("delete pvc")


def test_no_volume_is_offered_for_deletion_if_none_can_be_read(stage: Stage) -> None:
    stage.world.kill(100, 101, 102)
    for server in stage.world.servers.values():
        server.denied = True

    assert "delete" not in found(stage.triage(deep=True), UNREADABLE).remedy


def test_a_failed_read_of_the_most_advanced_member_cannot_be_forced(stage: Stage) -> None:
    """Its grastate.dat gives a position, but the others cannot be compared with it."""
    stage.world.kill(100, 101, 102)
    stage.world.stop("db-2", grastate=grastate(U, 102), gvwstate="", denied=True)

    triaged = stage.triage(deep=True)

    assert (triaged.authority, triaged.illegible) == (Authority.UNDETERMINABLE, ())
    assert found(triaged, UNREADABLE).member == "db-2"


def test_a_recovery_that_was_killed_is_no_reason_to_delete_a_volume(stage: Stage) -> None:
    stage.world.kill(100, 101, 102)
    stage.world.stop("db-2", recovered=None, recover_status=137)

    triaged = stage.triage(deep=True)

    assert UNREADABLE not in ids(triaged)
    assert found(triaged, "galera-all-down").remedy == "kubectl describe pvc storage-db-2 -n db"


def test_without_any_data_the_way_leads_to_a_backup() -> None:
    members = [empty(number) for number in range(3)]

    unheld, held = (report(CLUSTER, seen(*members, held=held)).hard_stop_remedy for held in (False, True))

    assert "delete the MariaDB and its PVCs, and create it again" in unheld.splitlines()[0]
    assert unheld.endswith("hasteward get backups -e galera -c db -n db")
    assert held.splitlines()[0].endswith("hasteward undo -e galera -c db -n db --force")


def test_a_table_that_is_missing_on_every_member_with_data_is_no_damage(stage: Stage) -> None:
    stage.world.kill(100, 101, 102)
    stage.world.stop("db-0", empty=True)
    stage.world.stop("db-2", recovered=(U, 102), missing_tables=("shop/discarded",))
    assert stage.triage(deep=True).illegible == ("db-2",)

    stage.world.servers["db-1"].missing_tables = ("shop/discarded",)

    assert stage.triage(deep=True).newest == ("db-2",)
