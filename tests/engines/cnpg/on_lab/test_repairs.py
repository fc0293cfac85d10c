"""Repairs of the lab's broken clusters on real PostgreSQL, by command line and under write load.

Afterwards all members stream on one timeline, a new write reaches them all, no acknowledged commit is lost,
and no annotation, pod, journal or file of ours is left.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.lab import Lab
from hasteward_lab.scenarios import load, run

from tests.engines.cnpg.support.real_kit import (
    CLUSTER,
    Writer,
    everything_is_well,
    kill_at,
    of,
    operator_returns,
    picture,
    returning,
    settle,
    tool,
)

pytestmark = [pytest.mark.servers, pytest.mark.sweep(1), pytest.mark.timeout(400)]


@pytest.mark.always
def test_a_diverged_replica_is_captured_and_rewound(tmp_path: Path) -> None:
    scenario, flags = load.scenario("diverged-replica-ready"), ("-i", "3", "--force")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        before = picture(lab)
        hasteward = tool(lab, tmp_path)
        writer = Writer(lab)
        with writer.at_work(), operator_returns(lab, late=True):
            settle(hasteward, *flags)
            code, answer = hasteward("repair", *CLUSTER, "--yes", "--heal-timeout", "90", *flags)
        assert code == 0, answer["said"]
        assert {one["member"]: one["remediation"] for one in answer["data"]["treated"]} == {"pg-3": "rewind"}
        everything_is_well(lab, writer.acknowledged)
        assert len(writer.acknowledged) > 10
        assert picture(lab) == before
        listed = hasteward("get", "backups")[1]["data"]["backups"]
        assert "db/pg/3-pgdata.tar" in {one["path"] for one in listed if one["proven"]}


@pytest.mark.long
def test_a_replica_that_the_operator_lists_as_diverged_during_its_rewind_gets_new_volumes(
    tmp_path: Path,
) -> None:
    update = {"level": "1.31", "time_scale": 0.4, "spec": {"walStorage": {"size": "384Mi"}}}
    scenario = load.scenario("diverged-replica-ready").model_copy(update=update)
    repair = ("repair", *CLUSTER, "--yes")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        claims, hasteward = _claim_uids(lab), tool(lab, tmp_path)
        lab.psql("pg-1", "CREATE TABLE acknowledged (n int)")
        with returning(lab):
            kill_at(hasteward, (*repair, "-i", "3", "--force"), of("delete the helper pod"))
        status = {"divergedInstances": {"pg-3": {"parked": True, "pvcUID": claims["pg-3"]}}}
        lab.client.call("PATCH", f"{lab.cluster_path}/status", {"status": status})

        code, answer = hasteward(*repair)

        assert code == 0, answer["said"]
        everything_is_well(lab, [])
        assert {name for name, uid in _claim_uids(lab).items() if uid != claims[name]} == {"pg-3", "pg-3-wal"}


def _claim_uids(lab: Lab) -> dict[str, str]:
    return {
        claim["metadata"]["name"]: claim["metadata"]["uid"] for claim in lab.get("persistentvolumeclaims")
    }


@pytest.mark.parametrize(
    "spaces", [("fast",), pytest.param((), marks=pytest.mark.long)], ids=["tablespace", "room"]
)
def test_wal_volumes_and_tablespaces_are_cloned_with_the_member(
    spaces: tuple[str, ...], tmp_path: Path
) -> None:
    """Without tablespaces there is room to keep the old data and WAL during the clone."""
    declared = [{"name": name, "storage": {"size": "128Mi"}, "owner": {"name": "app"}} for name in spaces]
    spec = {"walStorage": {"size": "384Mi"}, "tablespaces": declared}
    with Lab.up(volume_size="512Mi", time_scale=0.2, spec=spec) as lab:
        where = "TABLESPACE fast" if spaces else ""
        lab.psql("pg-1", f"CREATE TABLE spread {where} AS SELECT generate_series(1, 1000) AS n")
        before = picture(lab)
        hasteward, writer = tool(lab, tmp_path), Writer(lab)
        with writer.at_work():
            code, answer = hasteward("repair", *CLUSTER, "--yes", "--no-escrow", "-i", "3", "--force")
        assert code == 0, answer["said"]
        assert ("the old data is kept until it streams" in answer["said"]) is not bool(spaces)
        everything_is_well(lab, writer.acknowledged)
        assert picture(lab) == before
        log = lab.exec("pg-3", ["readlink", "/var/lib/postgresql/data/pgdata/pg_wal"]).stdout.decode()
        assert log.strip() == "/var/lib/postgresql/wal/pg_wal"
        assert lab.psql("pg-3", "SELECT count(*) FROM spread") == "1000"


@pytest.mark.long
def test_after_a_failed_restart_a_member_is_not_restarted_again_but_reseeded_if_named(
    tmp_path: Path,
) -> None:
    """Its server crashes at every start, for a reason that triage does not recognize."""
    with Lab.up(volume_size="512Mi", time_scale=0.2) as lab:
        lab.exec("pg-3", ["rmdir", "/var/lib/postgresql/data/pgdata/pg_twophase"])
        lab.kill("pg-3")
        lab.wait(lambda: not lab.pod("pg-3")["status"]["containerStatuses"][0]["ready"], 30)
        before, hasteward, writer = picture(lab), tool(lab, tmp_path), Writer(lab)
        repair = ("repair", *CLUSTER, "--yes", "--no-escrow", "--heal-timeout")
        with writer.at_work():
            done: list[str] = []
            while len(set(done) - {"wait"}) < 2:
                code, answer = hasteward(*repair, "15")
                assert code == 20, answer["said"]
                done.append(_what_was_done(answer))
                assert len(done) < 20, done
                time.sleep(2)
            assert [one for one in done if one != "wait"] == ["restart", "nothing"]
            (skipped,) = (line for line in answer["data"]["skipped"] if line.startswith("pg-3"))
            assert skipped.endswith("another restart would not help, but repair -i 3 reseeds it")
            code, answer = hasteward(*repair, "120", "-i", "3")
        assert code == 0, answer["said"]
        assert [one["remediation"] for one in answer["data"]["treated"]] == ["reseed"]
        everything_is_well(lab, writer.acknowledged)
        assert picture(lab) == before


def _what_was_done(answer: dict[str, Any]) -> str:
    treated = [str(one["remediation"]) for one in answer["data"]["treated"]]
    return treated[0] if treated else "wait" if answer["data"]["waiting"] else "nothing"
