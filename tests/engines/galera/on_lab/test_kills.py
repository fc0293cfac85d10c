"""A repair on real servers is killed at each step in turn, and the same command finishes it."""

from __future__ import annotations

import signal
import time
from pathlib import Path

import pytest

from hasteward_lab.conformance.ledger import Ledger
from hasteward_lab.scenarios import load
from hasteward_lab.scenarios.galera import member

from tests.engines.galera.support.galera_site import MEMBERS, Site, broken

pytestmark = [pytest.mark.servers, pytest.mark.sweep(1), pytest.mark.timeout(1500)]

#: A repair can be refused while servers restart after an undone stop.
_REFUSALS = 10
NO_RECOVERY = {"galera": {"recovery": {"enabled": False}}}
LAYOUTS = {
    "two-volumes": {},
    # the data is in a folder of the volume: changes at its root would have no effect
    "reuseStorageVolume": {"galera": {"config": {"reuseStorageVolume": True}}},
    # rsync preserves a different directory than mariabackup, and with TLS it would need stunnel
    "rsync": {"galera": {"sst": "rsync"}, "tls": {"enabled": False}},
}


def killed_at_each_step(site: Site, *flags: str) -> list[str]:
    """Resume the repair repeatedly, killing each run at the first step not yet reached."""
    assert site.tool is not None
    steps: list[str] = []
    refusals = 0
    while True:
        process, said = site.tool.start("repair", *site.where, "--yes", *flags), ""
        assert process.stderr is not None
        for line in process.stderr:
            said += line
            step = line.partition(" (")[0].strip()
            begins = step.startswith("heal: ") and not step.startswith("heal: done") and " s: " not in line
            if begins and step not in steps:
                steps.append(step)
                time.sleep(0.02 * (len(steps) % 3))
                process.kill()
                break
        said += process.communicate()[0]
        print(said)
        if process.returncode == 0:
            return steps
        if process.returncode != -signal.SIGKILL:
            refusals += 1
            assert process.returncode in {20, 21}, said
            assert refusals < _REFUSALS, said
            time.sleep(5)


@pytest.mark.parametrize(
    "layout",
    [pytest.param(layout, marks=() if layout == "two-volumes" else pytest.mark.long) for layout in LAYOUTS],
)
def test_a_member_gets_new_data_wherever_its_repair_is_killed(layout: str, tmp_path: Path) -> None:
    with broken(
        load.scenario("galera-killed-one-rejoined").model_copy(update={"spec": LAYOUTS[layout]}), tmp_path
    ) as site:
        declared = site.declared()
        site.sql("db-2", "SET wsrep_on = OFF; UPDATE other.t SET n = 9")

        with Ledger(site) as ledger:
            steps = killed_at_each_step(site, "-i", "2", "--force", "--no-escrow")

        assert len(steps) >= 12, steps
        assert ledger.acknowledged
        site.is_well(ledger)
        assert site.declared() == declared


def test_a_dead_cluster_starts_wherever_its_repair_is_killed(tmp_path: Path) -> None:
    with broken(
        load.scenario("galera-stale-safe-flag").model_copy(update={"spec": NO_RECOVERY}), tmp_path
    ) as site:
        # Each undone stop starts the servers. If both that were killed had their last view, they would at
        # times form it again under the zero UUID, where only a person can decide.
        site.lab.chaos.lose("db-1", "gvwstate.dat")
        site.lab.operator_up()
        declared = site.declared()

        with Ledger(site) as ledger:
            steps = killed_at_each_step(site)

        assert len(steps) >= 12, steps
        site.is_well(ledger)
        assert site.declared() == declared
        assert [member(site.lab, pod).marks for pod in MEMBERS] == [{"before", "after"}] * 3


def test_a_signal_before_the_point_of_no_return_undoes_everything(tmp_path: Path) -> None:
    """If the cleanup were cancelled too, the MariaDB would stay suspended and without a StatefulSet."""
    with broken(load.scenario("galera-killed-one-rejoined"), tmp_path) as site:
        assert site.tool is not None
        declared = site.declared()

        with Ledger(site) as ledger:
            process = site.tool.start("repair", *site.where, "--yes", "-i", "2", "--force", "--no-escrow")
            next(line for line in process.stderr or () if line.startswith("heal: read the position"))
            process.send_signal(signal.SIGTERM)
            said = "".join(process.communicate(timeout=120))

        assert process.returncode == 130, said
        site.is_well(ledger)
        assert site.declared() == declared
