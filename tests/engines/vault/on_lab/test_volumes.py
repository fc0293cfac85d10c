"""Every state of a member's volume has a way out, on real servers. The cases share one cluster."""

from __future__ import annotations

import base64
import io
import shlex
import tarfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import pytest

from hasteward.domain.report import TriageReport
from hasteward_lab.conformance.commandline import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.walker import Patient

from tests.engines.vault.support.vault_real import Bao
from tests.engines.vault.support.vault_way import VaultWay, follow

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1200)]

WHERE = ("-e", "vault", "-c", "bao", "-n", "vault")
#: what is done in the data folder before the server is killed
HARMS = {
    "empty": "rm -r vault.db raft",
    "only configuration": "rm -r vault.db raft; echo $HOSTNAME >node-id",
    "store deleted": "rm vault.db",
    "log deleted": "rm -r raft",
    "half copied": "head -c 16384 vault.db >part; mv part vault.db",
    "overwritten": "head -c 65536 /dev/urandom >part; mv part raft/raft.db",
    "unreadable": "chmod 0 vault.db",
}
CRASHING = {"half copied", "overwritten", "unreadable"}
DELETED = "deleted while it runs"
STATES = (*HARMS, DELETED, "full")


@dataclass
class Site:
    """A cluster that a person unseals by hand, with a repository."""

    bao: Bao
    tool: Hasteward

    def __post_init__(self) -> None:
        self.lab = self.bao.lab
        secret = self.lab.client.call("GET", "/api/v1/namespaces/vault/secrets/bao-unseal")["data"]
        self._key = base64.b64decode(secret["unseal-key"]).decode()

    def members(self) -> list[str]:
        """The leader, and then the followers, once all have a vote."""
        report = self.bao.until(lambda found: all(one.details.get("voter") for one in found.assessments), 120)
        leader = report.details["leader"]
        return [leader, *(one.member for one in report.assessments if one.member != leader)]

    def harm(self, states: Mapping[str, str]) -> None:
        for name, state in states.items():
            if state == "full":
                self.lab.fill(name, 0)
            else:
                script = HARMS["empty" if state == DELETED else state]
                assert self.lab.exec(name, ["sh", "-ec", f"cd /openbao/data; {script}"]).returncode == 0
        restarted = [name for name, state in states.items() if state != DELETED]
        for name in restarted:
            self.lab.kill(name)

        def has_settled(report: TriageReport) -> bool:
            crashing = {finding.member for finding in report.diagnoses if "--previous" in finding.remedy}
            waiting = {one.member for one in report.assessments if one.details.get("sealed")}
            has_leader = bool(report.details["leader"])
            expected = (crashing if states[name] in CRASHING else crashing | waiting for name in restarted)
            all_stopped = all(name in names for name, names in zip(restarted, expected, strict=True))
            is_led = has_leader if len(restarted) < 2 else not report.primaries
            return all_stopped and is_led

        self.bao.until(has_settled, 180)

    def walk(self) -> VaultWay:
        patient = Patient(
            self.tool,
            WHERE,
            acknowledged={"yes"},
            held=lambda: {f"bao-{n}": {self.bao.get("before", f"bao-{n}") or ""} for n in range(3)},
            captured=lambda _ordinal: set(),
            by_hand={
                "operator unseal$": self._unseal,
                "operator step-down$": self._step_down,
            },
            patience=10,
        )
        return follow(patient)

    def _unseal(self, command: str) -> None:
        done = self.lab.exec(shlex.split(command)[3], ["bao", "operator", "unseal", self._key])
        assert done.returncode == 0, done.stderr

    def _step_down(self, command: str) -> None:
        leader = shlex.split(command)[3]
        self.bao.call("POST", "sys/step-down", {}, leader)
        self.bao.until(lambda found: found.details["leader"] not in {leader, None})

    def captured(self, name: str) -> dict[str, int]:
        """The sizes of the files in the member's latest capture."""
        path = self.tool.folder / "capture.tar"
        self.tool.told("export", *WHERE, "-i", name[-1], "--raw", "-o", str(path), "--force")
        with tarfile.open(fileobj=io.BytesIO(path.read_bytes())) as tar:
            return {file.name: file.size for file in tar}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with (
        Lab.up(part="openbao", cluster="bao", namespace="vault", volume_size="256Mi") as lab,
        Hasteward.on(lab, tmp_path_factory.mktemp("tool")) as tool,
    ):
        bao = Bao(lab)
        cheap_repository(tool.repository)
        tool.environment["HASTEWARD_HEAL_TIMEOUT"] = "15"  # a repair waits this long for the unseal key
        bao.put("before", "yes", bao.leader())
        lab.operator_down()
        yield Site(bao, tool)


def test_a_survivor_goes_on_beside_an_empty_and_a_half_copied_member_and_both_return(site: Site) -> None:
    damaged, wiped, _survivor = site.members()
    site.harm({damaged: "half copied", wiped: "empty"})
    assert "Captured 3 of 3 members" in site.tool("capture", *WHERE).stdout

    way = site.walk()

    assert (way.stop, len(way.decision)) == ("", 1)
    assert site.captured(damaged)["vault.db"] == 16384


def test_capture_saves_the_leader_and_the_files_of_its_standbys(site: Site) -> None:
    leader, standby, _other = site.members()

    done = site.tool("capture", *WHERE)

    assert (done.returncode, f"{leader}: a dump" in done.stdout) == (0, True), done.stdout + done.stderr
    assert {"vault.db", "raft/raft.db"} <= set(site.captured(standby))


@pytest.mark.long
@pytest.mark.parametrize("role", [2, 0], ids=["follower", "leader"])
@pytest.mark.parametrize("state", STATES)
def test_with_a_quorum_the_advice_leads_to_health(site: Site, state: str, role: int) -> None:
    site.harm({site.members()[role]: state})

    way = site.walk()

    assert (way.stop, bool(way.commands)) == ("", True)
    assert bool(way.decision) == (state in {*CRASHING, "store deleted", DELETED})


@pytest.mark.long
@pytest.mark.parametrize("state", ["empty", "store deleted", "log deleted", "overwritten", "full"])
def test_without_a_quorum_the_advice_leads_to_health(site: Site, state: str) -> None:
    leader, follower, _survivor = site.members()
    site.harm({leader: state, follower: "empty"})

    assert site.walk().stop == ""


@pytest.mark.long
def test_without_a_quorum_unreadable_files_are_a_hard_stop_until_their_pvc_is_deleted(site: Site) -> None:
    leader, follower, _survivor = site.members()
    site.harm({leader: "unreadable", follower: "empty"})

    stopped = site.walk()

    assert "Permission denied" in stopped.transcript[-1]
    assert "delete its PVC and pod, which gives up whatever only it has" in stopped.stop
    site.lab.client.call("DELETE", f"/api/v1/namespaces/vault/persistentvolumeclaims/data-{leader}")
    site.lab.delete_pod(leader)
    site.bao.until(lambda found: any(finding.id == "vault-majority-lost" for finding in found.diagnoses), 120)
    assert site.walk().stop == ""
