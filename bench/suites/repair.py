"""Time to healthy: `hasteward repair` of one member in each way, and where the time goes.

Each way has a scenario in which it is the least that helps. Every act of the repair is
timed from the moment it is announced to the moment it is done, and counts as one of three: data movement
(pg_rewind, pg_basebackup, IST, SST), waiting (for the operator, the kubelet, the server: a repair by hand
would wait as long), and the rest, which is ours: starting up, triage, gates, journal, and the acts between.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import mariadb_server
from measure import Taken
from shapes import MARIADB, application
from trial import Comparison, Trial

from hasteward_cnpg.analyse.grace import SETTLE_SECONDS
from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand
from hasteward_lab.scenarios import load
from hasteward_lab.scenarios.run import reach, start

#: a row of some 420 bytes that compresses to a half, as business data does
ONE_TABLE = """CREATE TABLE big AS
SELECT i, md5(i::text) a, md5((-i)::text) || repeat(md5((i % 997)::text), 10) b
FROM generate_series(1, {rows}) i"""
ROW_BYTES = 420
#: at most so much at a time, for some scenarios allow a slot little log
STEP_MEGABYTES = 8
#: the steps that move data, and those that wait, by their words; any other step counts as ours
DATA = re.compile(r"rewind |clone |capture |wait until \S+ is Synced")
WAITS = re.compile(
    "fence |delete pod |start a helper pod |wait until |delete the helper pod |resume reconciliation"
    "|remove our fence |suspend the MariaDB"
)


@dataclass(frozen=True)
class Way:
    """A remedy, the scenario that needs it, and when the operator comes back: at once, or when it may."""

    remedy: str
    scenario: str
    late: bool = True


WAYS = (
    Way("restart", "receiver-certificate-rejected", late=False),
    Way("rewind", "stale-restore-highest-timeline"),
    Way("reseed", "slot-lost"),
)


@dataclass
class Split:
    """Seconds of one repair."""

    total: float = 0.0
    data: float = 0.0
    waits: float = 0.0

    def compared(self, work: str) -> Comparison:
        by_hand = Taken(self.data + self.waits, cpu=0, processes=0)
        return Comparison(work, "its data movement and waits", by_hand, Taken(self.total, cpu=0, processes=0))


def repaired(lab: Lab, flags: tuple[str, ...], meanwhile: Callable[[], None]) -> Split:
    """One repair, as a person runs it."""
    argv = ["repair", "-c", lab.cluster, "-n", lab.namespace, "--yes", "--no-escrow", *flags]
    back = threading.Thread(target=meanwhile, daemon=True)
    split, begun = Split(), time.perf_counter()
    process = subprocess.Popen(
        [sys.executable, "-m", "hasteward.cli.main", *argv, "--output", "jsonl"],
        env={"PATH": "/usr/bin:/bin", "KUBECONFIG": str(lab.kubeconfig), "HOME": str(lab.kubeconfig.parent)},
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )
    back.start()
    assert process.stdout is not None
    assert process.stderr is not None
    since, line = begun, ""
    for line in process.stdout:
        now, event = time.perf_counter(), json.loads(line)
        if event.get("phase") == "heal" and event["type"] == "phase":
            since = now
        elif event.get("phase") == "heal" and event["type"] == "step":
            if DATA.match(event["message"]):
                split.data += now - since
            elif WAITS.match(event["message"]):
                split.waits += now - since
    status = process.wait()
    split.total = time.perf_counter() - begun
    if status or not split.waits:
        sys.exit(f"{' '.join(argv)}: exit status {status}\n{line}{process.stderr.read()}")
    back.join()
    return split


def operator_returns(lab: Lab, *, late: bool) -> None:
    """The network heals and the operator comes back; one that may not help by itself, once it is paused."""
    deadline = time.monotonic() + 300
    while late and time.monotonic() < deadline:
        annotations: dict[str, Any] = lab.cluster_object()["metadata"].get("annotations") or {}
        if annotations.get("cnpg.io/reconciliationLoop"):
            break
        time.sleep(0.05)
    lab.chaos.heal()
    lab.operator_up()


def fill(lab: Lab, megabytes: int) -> None:
    """Write so much, and let both replicas have it before there is more."""
    lab.psql("pg-1", ONE_TABLE.format(rows=1), "app")
    # it would write the table once more, and the repaired member would lag behind that
    lab.psql("pg-1", "ALTER TABLE big SET (autovacuum_enabled = false)", "app")
    lag = "SELECT count(*) FROM pg_stat_replication WHERE replay_lsn >= pg_current_wal_lsn()"
    insert = ONE_TABLE.replace("CREATE TABLE big AS", "INSERT INTO big")
    for _ in range(max(1, megabytes // STEP_MEGABYTES)):
        lab.psql("pg-1", insert.format(rows=STEP_MEGABYTES * 1_000_000 // ROW_BYTES), "app")
        lab.wait(lambda: lab.psql("pg-1", lag) == "2", 120)
    lab.psql("pg-1", "CHECKPOINT")


def measured(way: Way, megabytes: int) -> Split:
    """One lab, filled, broken and repaired."""
    found = load.scenario(way.scenario)
    # the new data beside the old, and log
    room = {"volume_size": f"{megabytes * 3 + 1024}Mi"}
    with start(found.model_copy(update=room), None, keep=False, say=lambda _message: None) as lab:
        fill(lab, megabytes)
        reach(lab, found)
        time.sleep(SETTLE_SECONDS)  # A member that has just started is not repaired.
        return repaired(lab, ("-e", "cnpg", "-i", "3"), lambda: operator_returns(lab, late=way.late))


def of_galera(trial: Trial, megabytes: int) -> dict[str, Split]:
    """A member that was cut off catches up, and then gets all data anew."""
    found = load.scenario("galera-partition-one-of-three")
    room = {"volume_size": f"{megabytes * 4 + 1024}Mi", "time_scale": 0.5}
    with start(found.model_copy(update=room), None, keep=False, say=lambda _message: None) as lab:
        tables = application(trial.random(), MARIADB, megabytes)
        lab.mariadb("db-0", f"CREATE DATABASE app; USE app; SET foreign_key_checks = 0; {tables}")
        mariadb_server.settle(lab)
        reach(lab, found)
        lab.operator_up()
        cut_off = lab.pod("db-2")["metadata"]["uid"]

        def network_returns() -> None:
            lab.wait(lambda: all(pod["metadata"]["uid"] != cut_off for pod in lab.get("pods")), 300)
            lab.chaos.heal()

        by_ist = repaired(lab, ("-e", "galera"), network_returns)
        assert "Running IST" in lab.chaos.log("db-2")
        hand.healthy(lab)
        by_sst = repaired(lab, ("-e", "galera", "-i", "2", "--force"), lambda: None)
    return {"Galera, IST": by_ist, "Galera, SST": by_sst}


def comparisons(trial: Trial) -> Iterator[Comparison]:
    """Each repair needs a lab of its own, so it is measured once."""
    megabytes = trial.amount(small=8, usual=50)
    for way in WAYS:
        yield measured(way, megabytes).compared(f"PostgreSQL, {way.remedy}, {megabytes} MB")
    for name, split in of_galera(trial, megabytes).items():
        yield split.compared(f"{name}, {megabytes} MB")
