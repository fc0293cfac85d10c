"""CloudNativePG, Galera and OpenBao with three members in the lab, against pipes through `kubectl exec`."""

from __future__ import annotations

import base64
import json
import subprocess
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

import mariadb_server
import postgresql_server
from machine import metered
from measure import Taken, hasteward, pipe
from repositories import repositories
from round_trip import PIPE, Server, by_hand, ours, round_trip, the_pipe
from shapes import MARIADB, POSTGRESQL, application
from trial import OURS, Comparison, Trial

from hasteward_lab.lab import Lab
from hasteward_operator.policies.kinds import GROUP, VERSION

DEPLOY = Path(__file__).parents[2] / "deploy"
PATIENCE_SECONDS = 900
#: Asking more often would take the cores from what is measured.
POLL_SECONDS = 0.2


def triage(trial: Trial, server: Server, lab: Lab, question: str) -> Iterator[Comparison]:
    """By hand, the pods are listed and each is asked one question."""
    ask = f"kubectl exec -n {lab.namespace} $pod -- {question}"
    line = f"for pod in $(kubectl get pods -n {lab.namespace} -o name); do {ask} || exit; done"
    work = f"`triage`, {server.where[1]}"
    return trial.against(work, ours(server, "triage", *server.where), "`kubectl`", by_hand(server, line))


def install_operator(lab: Lab) -> None:
    """The operator runs only what an object asks for."""

    def kubectl(*argv: str, stdin: str = "") -> None:
        command = ["kubectl", f"--kubeconfig={lab.kubeconfig}", *argv]
        subprocess.run(command, input=stdin, text=True, check=True, capture_output=True)

    kubectl("apply", "--server-side", "-k", str(DEPLOY / "operator"))
    kubectl("create", "secret", "generic", "restic-password", "-n", "hasteward", "--from-literal=password=x")
    kubectl("apply", "--server-side", "-k", str(DEPLOY / "repository"))
    never = dict.fromkeys(("backupSchedule", "triageSchedule", "pruneSchedule"), "never")
    policy = {"apiVersion": f"{GROUP}/{VERSION}", "kind": "BackupPolicy", "metadata": {"name": "default"}}
    kubectl(
        "create", "-f", "-", stdin=json.dumps(policy | {"spec": {"repositories": ["local-backups"]} | never})
    )
    kubectl(
        "annotate", "clusters.postgresql.cnpg.io", lab.cluster, "-n", lab.namespace, f"{GROUP}/policy=default"
    )


def by_object(lab: Lab, kind: str, **spec: object) -> Taken:
    """Create a DatabaseBackup or a DatabaseRestore, confirm its plan if it has one, and wait for its end."""
    collection = f"/apis/{GROUP}/{VERSION}/namespaces/{lab.namespace}/{kind.lower()}s"
    body = {"apiVersion": f"{GROUP}/{VERSION}", "kind": kind, "metadata": {"generateName": "bench-"}}

    def reached(*phases: str) -> dict[str, Any]:
        ends = {*phases, "Succeeded", "Failed"}
        deadline = time.monotonic() + PATIENCE_SECONDS
        while (found := lab.client.call("GET", path)).get("status", {}).get("phase") not in ends:
            assert time.monotonic() < deadline, found
            time.sleep(POLL_SECONDS)
        return dict(found)

    with metered() as usage:
        created = lab.client.call("POST", collection, body | {"spec": {"cluster": lab.cluster, **spec}})
        path = f"{collection}/{created['metadata']['name']}"
        found = reached("AwaitingConfirmation")
        if found["status"]["phase"] == "AwaitingConfirmation":
            found["spec"]["confirm"] = found["status"]["token"]
            lab.client.call("PUT", path, found)
            found = reached()
    assert found["status"]["phase"] == "Succeeded", found["status"]
    return Taken(usage.wall, usage.cpu, usage.processes)


def operator(trial: Trial, server: Server, lab: Lab, data: str) -> Iterator[Comparison]:
    plain, environment = the_pipe(server), server.stored.at(PIPE) | server.variables
    install_operator(lab)
    backup = partial(by_object, lab, "DatabaseBackup")
    backup()
    yield from trial.against(
        f"next backup by the operator, {data}", backup, PIPE, partial(plain.back_up, **environment)
    )
    restore = partial(by_object, lab, "DatabaseRestore", databases=server.databases)
    pipe_restore = partial(plain.restore, **environment)
    yield from trial.against(f"restore by the operator, {data}", restore, PIPE, pipe_restore, server.drop)


def cloudnativepg(trial: Trial) -> Iterator[Comparison]:
    megabytes = trial.amount(small=1, usual=100)
    with postgresql_server.started("lab", megabytes) as server:
        assert server.lab
        server.fill(application(trial.random(), POSTGRESQL, megabytes))
        yield from round_trip(trial, server, f"cnpg, {megabytes:,} MB")
        yield from triage(trial, server, server.lab, "psql -U postgres -c 'SELECT pg_is_in_recovery()'")
        yield from operator(trial, server, server.lab, f"cnpg, {megabytes:,} MB")


def galera(trial: Trial) -> Iterator[Comparison]:
    megabytes = trial.amount(small=1, usual=30)
    with mariadb_server.started("lab", megabytes) as server:
        assert server.lab
        server.fill(application(trial.random(), MARIADB, megabytes))
        yield from round_trip(trial, server, f"galera, {megabytes} MB")
        yield from triage(
            trial, server, server.lab, f"sh -c '{mariadb_server.CLIENT}' mariadb -e 'SHOW STATUS'"
        )


def openbao(trial: Trial) -> Iterator[Comparison]:
    random, count = trial.random(), trial.amount(small=10, usual=200)
    with repositories() as stored, Lab.up(part="openbao", cluster="bao", namespace="vault") as lab:
        for number in range(count):
            secret = {"value": random.randbytes(random.randrange(50_000)).hex()}
            lab.client.lab(
                "POST", "openbao", {"pod": "bao-0", "method": "POST", "path": f"kv/{number}", "body": secret}
            )
        token = lab.client.call("GET", "/api/v1/namespaces/vault/secrets/bao-unseal")["data"]["root-token"]
        reach = {"KUBECONFIG": str(lab.kubeconfig)}
        plain = stored.fresh(PIPE) | reach | {"TOKEN": base64.b64decode(token).decode()}
        bao = "kubectl exec -i -n vault bao-0 -- sh -c 'read -r BAO_TOKEN; export BAO_TOKEN; {}'"
        snapshot = "bao operator raft snapshot"
        save = bao.format(f"{snapshot} save /tmp/s && cat /tmp/s")
        load = bao.format(f"cat >/tmp/s && {snapshot} restore /tmp/s")
        where, environment = ("-e", "vault", "-c", "bao", "-n", "vault"), stored.fresh(OURS) | reach
        yield from trial.against(
            f"backup, vault, {count:,} secrets",
            partial(hasteward, "backup", *where, **environment),
            PIPE,
            partial(pipe, f'echo "$TOKEN" | {save} | restic backup -q --stdin', **plain),
        )
        yield from trial.against(
            f"restore, vault, {count:,} secrets",
            partial(hasteward, "restore", *where, "--yes", **environment),
            PIPE,
            partial(pipe, f'{{ echo "$TOKEN"; restic dump latest /stdin; }} | {load}', **plain),
        )


def comparisons(trial: Trial) -> Iterator[Comparison]:
    for part in (cloudnativepg, galera, openbao):
        yield from part(trial)
