"""From every broken state, what ``next:`` prints leads to a healthy cluster, on real servers."""

from __future__ import annotations

import base64
import contextlib
import shlex
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest
import sweeps
from worst_moment import Case, points, sweep

from hasteward.domain.report import Authority, TriageReport
from hasteward_lab.conformance.commandline import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.walker import Patient, every_choice

from tests.engines.vault.support.vault_real import Bao

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]


def has(finding: str) -> Callable[[TriageReport], bool]:
    return lambda report: any(one.id == finding for one in report.diagnoses)


def standbys(bao: Bao) -> list[str]:
    return sorted(set(bao.lab.pods) - {bao.leader()})


def sealed(bao: Bao) -> None:
    bao.lab.operator_down()
    bao.lab.kill(standbys(bao)[0])
    bao.until(has("vault-sealed"))


def all_sealed(bao: Bao) -> None:
    bao.lab.operator_down()
    for pod in bao.lab.pods:
        bao.lab.kill(pod)
    bao.until(lambda report: sum(one.id == "vault-sealed" for one in report.diagnoses) == 3)


def taken_out(bao: Bao) -> None:
    bao.take_out(standbys(bao)[0])


def dead_peer(bao: Bao) -> None:
    path = "/apis/apps/v1/namespaces/vault/statefulsets/bao"
    bao.lab.client.call("PATCH", path, {"spec": {"replicas": 4}})
    bao.until(lambda report: report.details.get("quorum", {}).get("voters") == 4, seconds=120)
    bao.lab.client.call("PATCH", path, {"spec": {"replicas": 3}})
    bao.until(has("vault-dead-peer"), seconds=120)


def majority_lost(bao: Bao) -> None:
    for name in bao.stop_standbys():
        bao.lose(name)
    bao.until(lambda report: report.authority is Authority.MAJORITY_LOST, seconds=120)


def damaged(bao: Bao) -> None:
    victim = standbys(bao)[0]
    bao.lab.exec(
        victim, ["sh", "-c", "head -c 65536 /dev/urandom | dd of=/openbao/data/raft/raft.db conv=notrunc"]
    )
    bao.lab.kill(victim)
    bao.until(lambda report: any("--deep" in finding.remedy for finding in report.diagnoses), seconds=180)


def full(bao: Bao) -> None:
    bao.lab.fill(standbys(bao)[0], 0)
    bao.until(lambda report: not report.healthy and has("vault-disk")(report))


@contextlib.contextmanager
def harmed(harm: Callable[[Bao], None], folder: Path) -> Iterator[tuple[Bao, Patient]]:
    with (
        Lab.up(part="openbao", cluster="bao", namespace="vault", volume_size="256Mi") as lab,
        Hasteward.on(lab, folder) as tool,
    ):
        bao = Bao(lab)
        cheap_repository(tool.repository)
        bao.put("before", "yes", bao.leader())
        key = lab.client.call("GET", "/api/v1/namespaces/vault/secrets/bao-unseal")["data"]["unseal-key"]

        def types_the_key(command: str) -> None:
            words = shlex.split(command)
            typed = [*words[words.index("--") + 1 :], base64.b64decode(key).decode()]
            assert lab.exec(words[3], typed).returncode == 0

        harm(bao)
        sick = Patient(
            tool,
            ("-e", "vault", "-c", "bao", "-n", "vault"),
            acknowledged={"yes"},
            held=lambda: {pod: {bao.get("before", pod) or ""} for pod in lab.pods},
            captured=lambda _ordinal: set(),
            by_hand={"operator unseal$": types_the_key},
        )
        yield bao, sick


@contextlib.contextmanager
def patient(harm: Callable[[Bao], None], folder: Path) -> Iterator[Patient]:
    with harmed(harm, folder) as (_, sick):
        yield sick


@pytest.mark.sweep(3)
@pytest.mark.parametrize(
    "harm",
    [
        pytest.param(harm, marks=() if harm is sealed else pytest.mark.long)
        for harm in (taken_out, sealed, all_sealed, dead_peer, majority_lost, damaged, full)
    ],
)
def test_the_advice_leads_to_health(harm: Callable[[Bao], None], tmp_path: Path) -> None:
    (walk,) = every_choice(lambda: patient(harm, tmp_path))

    assert walk.commands


@contextlib.contextmanager
def busy(harm: Callable[[Bao], None], folders: pytest.TempPathFactory) -> Iterator[Case]:
    with harmed(harm, folders.mktemp("tool")) as (bao, sick):
        lab, report = bao.lab, bao.triage()

        def evict(name: str) -> bool:
            if name not in lab.pods:
                return False
            uid = lab.pod(name)["metadata"]["uid"]
            lab.delete_pod(name, grace=1)
            lab.wait(lambda: all(pod["metadata"]["uid"] != uid for pod in lab.get("pods")), 60)
            return True

        def step_down() -> bool:
            if leader := bao.leader():
                bao.call("POST", "sys/step-down", {}, leader)
            return bool(leader)

        survivors = report.details.get("survivors")
        flags = ("-i", survivors[0]["member"][-1], "--force") if survivors else ()
        moves = {f"evict {name}": partial(evict, name) for name in lab.pods} | {"step down": step_down}
        yield Case(sick, ("--yes", *flags), moves, serving=lambda: {bao.leader()} - {""})


@pytest.mark.long
@pytest.mark.sweep(1)
@pytest.mark.timeout(sweeps.size(1800, 0))
@pytest.mark.parametrize("harm", [taken_out, majority_lost])
def test_every_move_at_every_moment_ends_healthy(
    harm: Callable[[Bao], None], tmp_path_factory: pytest.TempPathFactory
) -> None:
    case = partial(busy, harm, tmp_path_factory)
    found = points(case)
    sweep(case, sweeps.dice(harm.__name__).sample(found, sweeps.size(3, len(found))))
